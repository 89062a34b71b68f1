# Alert rules for the metrics of prometheus.cpp. They need a scrape at least once a minute. docs/troubleshooting.md has the remedies.
groups:
  - name: queuecore
    rules:
      # Fewer than 5 messages per read, at more than 10 good reads a second. A few short reads are normal: each backlog ends with one.
      # Lower the 10 if your store cannot read so often.
      # The two `unless` clauses repeat both thresholds without the catch-up reads, which load the whole backlog of a subscriber
      # that has just connected. They have no effect if you do not export those counters.
      # Healthy loads that raise it: messages over 200 KiB, for which you can raise `page_bytes`; and thousands of consumers that
      # poll rarely, at a broker above 70 %.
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
          summary: 'Group {{ $labels.group }} loads only {{ $value | printf "%.1f" }} messages per read'

      # Over 1 % of the reads, or one a second: a queue that is stuck at a damaged message tries again every two ticks.
      - alert: QueuecoreReadsFail
        expr: |
          rate(queuecore_group_failed_reads_total[3m]) / rate(queuecore_group_reads_total[3m]) > 0.01
            or rate(queuecore_group_failed_reads_total[3m]) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Reads of group {{ $labels.group }} keep failing'

      # No request gets older than its timeout, so keep the 10 seconds well below that of your producers.
      # A healthy load that raises it: prefetch windows that exceed the limit together, so that reads wait for slow consumers.
      - alert: QueuecoreProducerWaitsLong
        expr: max_over_time(queuecore_tracker_oldest_request_seconds[3m]) > 10
        labels:
          severity: warning
        annotations:
          summary: 'A producer or a read has waited {{ $value | humanizeDuration }} for memory at {{ $labels.tracker }}'

      # Less than one tick a second. It fires after about four minutes. To hear sooner, scrape every 10 seconds and replace [3m]
      # with [30s].
      - alert: QueuecoreDispatcherStandsStill
        expr: rate(queuecore_group_ticks_total[3m]) < 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The dispatcher of group {{ $labels.group }} hardly ticks'

      - alert: QueuecoreIdsForgottenEarly
        expr: rate(queuecore_history_forgotten_early_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: 'History {{ $labels.history }} forgets IDs within their window, so duplicates can get through'

      # A queue has had no good read for five minutes, although it tries at least every two. Or a write that consumers have reached
      # has stayed uncommitted so long: raise the 300 if a transaction may take longer.
      - alert: QueuecoreQueueStandsStill
        expr: queuecore_group_longest_stall_seconds{cause!="memory"} > 300
        labels:
          severity: critical
        annotations:
          summary: 'Queue {{ $labels.queue }} of group {{ $labels.group }} has waited {{ $value | humanizeDuration }} for a {{ $labels.cause }}'

      # Its consumers want more messages, and acknowledge none, as with a batch that does not fit.
      # A healthy load that raises it: jobs of over five minutes, with a prefetch that does not fit. Raise the 300 for those.
      - alert: QueuecoreQueueWaitsForMemory
        expr: queuecore_group_longest_stall_seconds{cause="memory"} > 300
        labels:
          severity: warning
        annotations:
          summary: 'Queue {{ $labels.queue }} of group {{ $labels.group }} has waited {{ $value | humanizeDuration }} for memory'

      # A queue's consumers have acknowledged nothing in five minutes of trying: they hang, reject everything or keep crashing.
      # Do not add `for`: it would restart whenever another queue becomes the longest stall, and hide a widespread incident.
      # Healthy workloads that raise it: jobs or batches that take over five minutes, and a subscriber on an unreliable link that
      # loses several connections in a row. Raise the 300 for those.
      - alert: QueuecoreConsumerStalled
        expr: queuecore_group_longest_consumer_stall_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: 'Queue {{ $labels.queue }} of group {{ $labels.group }} has had no acknowledgement for at least {{ $value | humanizeDuration }}'

      # It also shows producers that time out, are refused or pause. Reads alone stop at 95 %.
      # At a write budget, it means that the store is down, or has not kept up with the producers for five minutes.
      # A healthy load that raises it: producers that the limit throttles all day. Exclude that tracker then, as in
      # queuecore_tracker_used_bytes{tracker!="write-budget"}.
      - alert: QueuecoreMemoryStaysFull
        expr: (queuecore_tracker_used_bytes - queuecore_tracker_borrowed_bytes) / (queuecore_tracker_limit_bytes > 0) > 0.96
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.tracker }} has been full for five minutes'

      # Over half as many evicted messages as loaded ones, at more than 100 loaded messages a second.
      - alert: QueuecoreReadsWasted
        expr: rate(queuecore_group_evicted_messages_total[5m]) / (rate(queuecore_group_loaded_messages_total[5m]) > 100) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Group {{ $labels.group }} evicts most of what it reads'

      # Without scrapes, all other rules are silent. The job is that of scrape.yml: put in the name of yours.
      - alert: QueuecoreScrapeFails
        expr: up{job="queuecore"} == 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: 'Prometheus cannot scrape the broker at {{ $labels.instance }}'
