# Usage: producer.rb PORT QUEUE. Publishes one message with default settings, and prints the reply.
require "stomp"

connection = Stomp::Connection.new("guest", "guest", "127.0.0.1", ARGV[0].to_i)
connection.publish(ARGV[1], "0 ".ljust(2000), receipt: "stored")
puts "sent"
$stdout.flush
puts connection.receive.command
