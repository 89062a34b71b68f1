# Usage: worker.rb PORT JOBS RESULTS. Answers one job with its body and its `path` header, using default settings.
require "stomp"

port, jobs, results = ARGV
client = Stomp::Client.new("guest", "guest", "127.0.0.1", port.to_i)
messages = Queue.new
client.subscribe(jobs, ack: "client") { |message| messages << message }
job = messages.pop
client.publish(results, job.body, path: job.headers["path"]) { |receipt| messages << receipt }
messages.pop
client.acknowledge(job) { |receipt| messages << receipt }
messages.pop
client.unsubscribe(jobs)
client.close
