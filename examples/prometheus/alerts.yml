# Alert rules for the metrics that exporter.hpp writes. Scrape at least once a minute.
# When an alert fires, look up its name in docs/troubleshooting.md.
groups:
  - name: queuecore
    rules:
      # Store reads average fewer than 5 messages, at more than 10 successful reads per second. Occasional short reads
      # are normal, because every backlog ends with one. Lower the 10 if your store cannot reach that rate.
      # The `unless` clauses apply both thresholds again without catch-up reads, which load the whole backlog of a
      # subscriber that has just connected. They have no effect if you do not export those counters.
      # False alarms: messages over 200 KiB (raise `page_bytes`), or thousands of consumers that poll infrequently while
      # memory usage is above 70 % (raise the 10 if your store copes).
      # The `cause` label of queuecore_group_completed_reads_total shows why pages are short.
      - alert: QueuecoreShortPages
        expr: |
          rate(queuecore_group_loaded_messages_total[5m])
            / (rate(queuecore_group_reads_total[5m]) - rate(queuecore_group_failed_reads_total[5m]) > 10)
            < 5
          unless
            rate(queuecore_group_reads_total[5m]) - rate(queuecore_group_failed_reads_total[5m])
              - rate(queuecore_group_catch_up_reads_total[5m])
            <= 10
          unless
            (rate(queuecore_group_loaded_messages_total[5m]) - rate(queuecore_group_catch_up_messages_total[5m]))
              / (rate(queuecore_group_reads_total[5m]) - rate(queuecore_group_failed_reads_total[5m])
                - rate(queuecore_group_catch_up_reads_total[5m]))
            >= 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Group {{ $labels.group }} loads only {{ $value | printf "%.1f" }} messages per store read'

      # More than 1 % of store reads fail, or more than one per second. The second condition detects a single queue that
      # retries a corrupt message every two ticks. The read pool's backoff can keep a queue below that rate, in which
      # case QueuecoreQueueStandsStill reports it.
      - alert: QueuecoreReadsFail
        expr: |
          rate(queuecore_group_failed_reads_total[3m]) / rate(queuecore_group_reads_total[3m]) > 0.01
            or rate(queuecore_group_failed_reads_total[3m]) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Store reads in group {{ $labels.group }} keep failing'

      # A queue delivers nothing further, because its store's reads leave out committed messages. It resumes when the rows
      # reappear, or when your broker calls `remove_message` or `skip_missing`. The `for` clause allows for a store that
      # recovers by itself.
      # If no message was lost, the store expires rows by itself (set `store_expires_rows`), your broker reports its
      # deletes too late, or the count for `open_counted` was too high. The queue has stopped all the same.
      - alert: QueuecoreMessagesMissing
        expr: queuecore_queue_missing_messages > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Queue {{ $labels.queue | printf "%q" }} of group {{ $labels.group }} has stopped at committed messages that its store does not return (at least {{ $value | humanize }})'

      # A request has been blocked for over 10 seconds. Keep this threshold well below your producers' timeout, or they
      # will time out before the alert can fire.
      # False alarm: the total prefetch exceeds the memory limit, so store reads wait for slow consumers.
      - alert: QueuecoreProducerWaitsLong
        expr: max_over_time(queuecore_tracker_oldest_request_seconds[3m]) > 10
        labels:
          severity: warning
        annotations:
          summary: 'A producer or store read has been blocked for {{ $value | humanizeDuration }} at tracker {{ $labels.tracker }}'

      # The thread that runs the group's loop is hung or overloaded. The alert fires after about four minutes. For
      # faster detection, scrape every 10 seconds and replace [3m] with [30s].
      - alert: QueuecoreDispatcherStandsStill
        expr: rate(queuecore_group_ticks_total[3m]) < 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The dispatcher of group {{ $labels.group }} is stalled or overloaded (less than one tick per second)'

      # A write has been reported as neither stored nor rejected for five minutes, so its producer and all retries of its
      # message wait. Either the store is down, or the broker has lost track of the write. Raise the 300 if longer write
      # outages are acceptable.
      - alert: QueuecoreWriteStaysPending
        expr: queuecore_dedup_oldest_write_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: 'A write at deduplicator {{ $labels.dedup }} has been pending for {{ $value | humanizeDuration }}'

      # A deduplicator has reached `max_ids`, or a million copies are waiting for pending writes. The first condition
      # detects a broker that pauses its producers, and so refuses nothing. It covers five minutes, because expiring IDs
      # keep making a little room.
      # False alarm: you use `max_ids` as a rate limit. In that case exclude the deduplicator from both conditions.
      - alert: QueuecoreDeduplicatorFull
        expr: min_over_time(queuecore_dedup_room_ids[5m]) == 0 or rate(queuecore_dedup_refusals_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Deduplicator {{ $labels.dedup }} is full, so publishes are refused or their producers are paused'

      # A deduplicator could not allocate memory for an ID, or a raw history has reached `max_remembered`.
      - alert: QueuecoreIdsForgottenEarly
        expr: rate(queuecore_dedup_forgotten_total[5m]) > 0 or rate(queuecore_history_forgotten_early_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ if $labels.dedup }}Deduplicator {{ $labels.dedup }}{{ else }}Deduplication history {{ $labels.history }}{{ end }} is dropping IDs before they expire, so duplicates may be accepted'

      # An ID in a raw history has been neither erased nor forgotten for five minutes, so the retries of its message wait
      # indefinitely. Either the broker has leaked it, or its write is still pending. Raise the 300 if longer write outages
      # are acceptable.
      # False alarm: you keep IDs live until the acknowledgement. In that case exclude the history, as in
      # queuecore_history_oldest_live_seconds{history!="jobs"}.
      - alert: QueuecoreIdStaysLive
        expr: queuecore_history_oldest_live_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: 'An ID in deduplication history {{ $labels.history }} has been live for at least {{ $value | humanizeDuration }}'

      # The broker has released bytes that it had not counted. That is a bug, which lets the usage exceed the limit during
      # each backlog, so the alert keeps firing until the broker restarts.
      - alert: QueuecoreBytesReleasedTwice
        expr: queuecore_tracker_excess_releases_total > 0
        labels:
          severity: warning
        annotations:
          summary: 'Tracker {{ $labels.tracker }} has released more bytes than it has counted'

      # For five minutes, a queue's read has been hanging or failing (with retries at most two minutes apart), or one
      # of its writes has been uncommitted. Raise the 300 if your transactions can take longer.
      - alert: QueuecoreQueueStandsStill
        expr: queuecore_group_longest_stall_seconds{cause!="memory"} > 300
        labels:
          severity: critical
        annotations:
          summary: 'Queue {{ $labels.queue | printf "%q" }} of group {{ $labels.group }} has been stalled for {{ $value | humanizeDuration }} on a store {{ $labels.cause }}'

      # A queue has no memory for further messages and its consumers acknowledge none, as when a batch does not fit.
      # False alarm: jobs that take over five minutes, with a prefetch that does not fit in memory. Raise the 300 for
      # those.
      - alert: QueuecoreQueueWaitsForMemory
        expr: queuecore_group_longest_stall_seconds{cause="memory"} > 300
        labels:
          severity: warning
        annotations:
          summary: 'Queue {{ $labels.queue | printf "%q" }} of group {{ $labels.group }} has been stalled for {{ $value | humanizeDuration }} waiting for memory'

      # A queue's consumers have acknowledged nothing for five minutes: they hang, reject everything or keep crashing.
      # Do not add `for`: its timer would restart whenever another queue becomes the longest stall, which would hide a
      # widespread incident.
      # False alarms: jobs or batches that take over five minutes, or a subscriber that loses several connections in a
      # row. Raise the 300 for those.
      - alert: QueuecoreConsumerStalled
        expr: queuecore_group_longest_consumer_stall_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: 'Queue {{ $labels.queue | printf "%q" }} of group {{ $labels.group }} has had no acknowledgement for at least {{ $value | humanizeDuration }}'

      # Detects backpressure even if producers time out, are rejected or pause instead of waiting. The threshold is 96 %
      # because store reads alone stop at 95 %. A full write budget means that the store is down or cannot keep up.
      # False alarm: constant backpressure is normal for your workload. In that case exclude the tracker, as in
      # queuecore_tracker_used_bytes{tracker!="write-budget"}.
      - alert: QueuecoreMemoryStaysFull
        expr: (queuecore_tracker_used_bytes - queuecore_tracker_borrowed_bytes) / (queuecore_tracker_limit_bytes > 0) > 0.96
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Tracker {{ $labels.tracker }} has been above 96 % of its limit for five minutes'

      # Cache thrashing: the group loads over 100 messages per second, and evicts more than half as many as it loads.
      - alert: QueuecoreReadsWasted
        expr: rate(queuecore_group_evicted_messages_total[5m]) / (rate(queuecore_group_loaded_messages_total[5m]) > 100) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Group {{ $labels.group }} evicts most of the messages that it reads from the store'

      # No other rule can fire while scrapes fail. Change the job name if yours differs from the one in scrape.yml.
      - alert: QueuecoreScrapeFails
        expr: up{job="queuecore"} == 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: 'Prometheus cannot scrape the broker at {{ $labels.instance }}'
