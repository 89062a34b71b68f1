# Alert rules for the metrics of prometheus.cpp. They need a scrape at least once a minute. docs/monitoring.md has the remedies.
groups:
  - name: queuecore
    rules:
      # Fewer than 5 messages per read, at more than 10 good reads a second. A few short reads are normal: each backlog ends with one.
      # Lower the 10 if your store cannot read so often. A whole page has 1 MiB, so raise `page_bytes` for messages over 200 KiB.
      - alert: QueuecoreShortPages
        expr: |
          rate(queuecore_group_loaded_messages_total[5m])
            / (rate(queuecore_group_reads_total[5m]) - rate(queuecore_group_failed_reads_total[5m]) > 10)
            < 5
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
      - alert: QueuecoreProducerWaitsLong
        expr: max_over_time(queuecore_tracker_oldest_request_seconds[3m]) > 10
        labels:
          severity: warning
        annotations:
          summary: 'A producer or a read has waited {{ $value | humanizeDuration }} for memory at {{ $labels.tracker }}'

      # It fires after about four minutes. To hear sooner, scrape every 10 seconds and replace [3m] with [30s].
      - alert: QueuecoreDispatcherStandsStill
        expr: rate(queuecore_group_ticks_total[3m]) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The dispatcher of group {{ $labels.group }} does not tick'

      - alert: QueuecoreIdsForgottenEarly
        expr: rate(queuecore_history_forgotten_early_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: 'History {{ $labels.history }} forgets IDs within their window, so duplicates can get through'
