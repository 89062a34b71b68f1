# For `promtool test rules`. Each series has one value for each minute: `0+60x10` starts at 0, and rises ten times by 60.
rule_files: [../alerts.yml]
tests:
  - name: healthy brokers raise no alert at any time
    interval: 1m
    input_series:
      - {series: 'queuecore_group_reads_total{group="idle"}', values: 0x30}
      - {series: 'queuecore_group_failed_reads_total{group="idle"}', values: 0x30}
      - {series: 'queuecore_group_loaded_messages_total{group="idle"}', values: 0x30}
      - {series: 'queuecore_group_ticks_total{group="idle"}', values: 0+600x30}
      - {series: 'queuecore_tracker_oldest_request_seconds{tracker="idle"}', values: 0x30}
      - {series: 'queuecore_history_forgotten_early_total{history="idle"}', values: 0x30}
      # Whole pages, a failed read now and then, short waits, and a restart.
      - {series: 'queuecore_group_reads_total{group="busy"}', values: 0+30000x15 _ _ 0+30000x12}
      - {series: 'queuecore_group_failed_reads_total{group="busy"}', values: 0+3x15 _ _ 0x12}
      - {series: 'queuecore_group_loaded_messages_total{group="busy"}', values: 0+6000000x15 _ _ 0+6000000x12}
      - {series: 'queuecore_group_ticks_total{group="busy"}', values: 0+600x15 _ _ 0+600x12}
      - {series: 'queuecore_tracker_oldest_request_seconds{tracker="busy"}', values: 0.5x30}
      - {series: 'queuecore_history_forgotten_early_total{history="busy"}', values: 7x15 _ _ 0x12}
      - {series: 'queuecore_dedup_oldest_write_seconds{dedup="busy"}', values: 0.02x15 _ _ 0.02x12}
      - {series: 'queuecore_dedup_room_ids{dedup="busy"}', values: 1x15 _ _ 1000x12}
      - {series: 'queuecore_dedup_refusals_total{dedup="busy"}', values: 7x15 _ _ 0x12}
      - {series: 'queuecore_dedup_forgotten_total{dedup="busy"}', values: 7x15 _ _ 0x12}
      # Each second, a consumer comes for one stored message.
      - {series: 'queuecore_group_reads_total{group="calm"}', values: 0+60x30}
      - {series: 'queuecore_group_failed_reads_total{group="calm"}', values: 0x30}
      - {series: 'queuecore_group_loaded_messages_total{group="calm"}', values: 0+60x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 30m, exp_samples: []}

  - name: one of two groups loads one message at a time for a while
    interval: 1m
    input_series:
      - {series: 'queuecore_group_reads_total{group="1"}', values: 0+6000x30}
      - {series: 'queuecore_group_failed_reads_total{group="1"}', values: 0x30}
      - {series: 'queuecore_group_loaded_messages_total{group="1"}', values: 0+6000x14 90000+1200000x15}
      - {series: 'queuecore_group_reads_total{group="2"}', values: 0+6000x30}
      - {series: 'queuecore_group_failed_reads_total{group="2"}', values: 0x30}
      - {series: 'queuecore_group_loaded_messages_total{group="2"}', values: 0+1200000x30}
    alert_rule_test:
      - alertname: QueuecoreShortPages
        eval_time: 10m
        exp_alerts:
          - exp_labels: {group: '1', severity: warning}
            exp_annotations: {summary: Group 1 loads only 1.0 messages per store read}
      - {alertname: QueuecoreShortPages, eval_time: 20m, exp_alerts: []}

  - name: a store that is down is not taken for short pages
    interval: 1m
    input_series:
      - {series: 'queuecore_group_reads_total{group="1"}', values: 0+6000x30}
      - {series: 'queuecore_group_failed_reads_total{group="1"}', values: 0+6000x30}
      - {series: 'queuecore_group_loaded_messages_total{group="1"}', values: 0x30}
    alert_rule_test:
      - alertname: QueuecoreReadsFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: {group: '1', severity: warning}
            exp_annotations: {summary: Store reads in group 1 keep failing}
      - {alertname: QueuecoreShortPages, eval_time: 10m, exp_alerts: []}

  - name: one queue of a busy group is stuck at a damaged message, and each read of another group times out
    interval: 1m
    input_series:
      - {series: 'queuecore_group_reads_total{group="1"}', values: 0+120000x30}
      - {series: 'queuecore_group_failed_reads_total{group="1"}', values: 0+300x30}
      - {series: 'queuecore_group_reads_total{group="2"}', values: 0+2x30}
      - {series: 'queuecore_group_failed_reads_total{group="2"}', values: 0+2x30}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="QueuecoreReadsFail", alertstate="firing"})', eval_time: 10m, exp_samples: [{value: 2}]}

  - name: a producer times out and tries again, until it is served
    interval: 1m
    input_series:
      - {series: 'queuecore_tracker_oldest_request_seconds{tracker="broker"}', values: 0 25 3 28 6 0x10}
    alert_rule_test:
      - alertname: QueuecoreProducerWaitsLong
        eval_time: 4m
        exp_alerts:
          - exp_labels: {tracker: broker, severity: warning}
            exp_annotations: {summary: A producer or store read has been blocked for 28s at tracker broker}
      - {alertname: QueuecoreProducerWaitsLong, eval_time: 10m, exp_alerts: []}

  - name: one of two dispatchers hangs
    interval: 1m
    input_series:
      - {series: 'queuecore_group_ticks_total{group="1"}', values: 0+600x5 3000x10}
      - {series: 'queuecore_group_ticks_total{group="2"}', values: 0+600x16}
    alert_rule_test:
      - alertname: QueuecoreDispatcherStandsStill
        eval_time: 9m
        exp_alerts:
          - exp_labels: {group: '1', severity: critical}
            exp_annotations: {summary: The dispatcher of group 1 is stalled or overloaded (less than one tick per second)}

  - name: a write stays pending until the store recovers
    interval: 1m
    input_series:
      - {series: 'queuecore_dedup_oldest_write_seconds{dedup="broker"}', values: 0+60x10 0x5}
    alert_rule_test:
      - {alertname: QueuecoreWriteStaysPending, eval_time: 5m, exp_alerts: []}
      - alertname: QueuecoreWriteStaysPending
        eval_time: 6m
        exp_alerts:
          - exp_labels: {dedup: broker, severity: warning}
            exp_annotations: {summary: A write at deduplicator broker has been pending for 6m 0s}
      - {alertname: QueuecoreWriteStaysPending, eval_time: 11m, exp_alerts: []}

  - name: a full deduplicator raises one steady alert although expiring IDs keep making room, and so does one without a cap that refuses copies
    interval: 1m
    input_series:
      - {series: 'queuecore_dedup_room_ids{dedup="pauses"}', values: 900 0 3 0 2 0 4 900x10}
      - {series: 'queuecore_dedup_refusals_total{dedup="pauses"}', values: 0x17}
      - {series: 'queuecore_dedup_room_ids{dedup="refuses"}', values: 900 0x5 900x10}
      - {series: 'queuecore_dedup_refusals_total{dedup="refuses"}', values: 0+50x6 300x10}
      - {series: 'queuecore_dedup_refusals_total{dedup="uncapped"}', values: 0x4 50x12}
    alert_rule_test:
      - alertname: QueuecoreDeduplicatorFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: {dedup: pauses, severity: warning}
            exp_annotations: {summary: 'Deduplicator pauses is full, so publishes are refused or their producers are paused'}
          - exp_labels: {dedup: refuses, severity: warning}
            exp_annotations: {summary: 'Deduplicator refuses is full, so publishes are refused or their producers are paused'}
          - exp_labels: {dedup: uncapped, severity: warning}
            exp_annotations: {summary: 'Deduplicator uncapped is full, so publishes are refused or their producers are paused'}
      - {alertname: QueuecoreDeduplicatorFull, eval_time: 13m, exp_alerts: []}

  - name: a deduplicator briefly lacks memory
    interval: 1m
    input_series:
      - {series: 'queuecore_dedup_forgotten_total{dedup="broker"}', values: 0x5 40x10}
    alert_rule_test:
      - alertname: QueuecoreIdsForgottenEarly
        eval_time: 6m
        exp_alerts:
          - exp_labels: {dedup: broker, severity: warning}
            exp_annotations: {summary: 'Deduplicator broker is dropping IDs before they expire, so duplicates may be accepted'}
      - {alertname: QueuecoreIdsForgottenEarly, eval_time: 15m, exp_alerts: []}

  - name: one burst exceeds max_remembered
    interval: 1m
    input_series:
      - {series: 'queuecore_history_forgotten_early_total{history="orders"}', values: 0x5 40x10}
    alert_rule_test:
      - alertname: QueuecoreIdsForgottenEarly
        eval_time: 6m
        exp_alerts:
          - exp_labels: {history: orders, severity: warning}
            exp_annotations: {summary: 'Deduplication history orders is dropping IDs before they expire, so duplicates may be accepted'}
      - {alertname: QueuecoreIdsForgottenEarly, eval_time: 15m, exp_alerts: []}

  - name: an ID stays live and bytes have been released twice, until a restart
    interval: 1m
    input_series:
      - {series: 'queuecore_history_oldest_live_seconds{history="orders"}', values: 0+60x10 0x5}
      - {series: 'queuecore_tracker_excess_releases_total{tracker="budget"}', values: 1x10 0x5}
      - {series: 'queuecore_tracker_excess_releases_total{tracker="correct"}', values: 0x16}
    alert_rule_test:
      - alertname: QueuecoreIdStaysLive
        eval_time: 6m
        exp_alerts:
          - exp_labels: {history: orders, severity: warning}
            exp_annotations: {summary: An ID in deduplication history orders has been live for at least 6m 0s}
      - alertname: QueuecoreBytesReleasedTwice
        eval_time: 7m
        exp_alerts:
          - exp_labels: {tracker: budget, severity: warning}
            exp_annotations: {summary: Tracker budget has released more bytes than it has counted}
      - {alertname: QueuecoreIdStaysLive, eval_time: 11m, exp_alerts: []}
      - {alertname: QueuecoreBytesReleasedTwice, eval_time: 11m, exp_alerts: []}

  - name: one broker is down, and another restarts
    interval: 1m
    input_series:
      - {series: 'up{job="queuecore", instance="a"}', values: 1x4 0x10}
      - {series: 'up{job="queuecore", instance="b"}', values: 1x7 0 0 1x5}
      - {series: 'up{job="other", instance="c"}', values: 0x15}
    alert_rule_test:
      - alertname: QueuecoreScrapeFails
        eval_time: 9m
        exp_alerts:
          - exp_labels: {job: queuecore, instance: a, severity: critical}
            exp_annotations: {summary: Prometheus cannot scrape the broker at a}

  - name: the alert for a stall names the queue and the cause
    interval: 1m
    input_series:
      - {series: 'queuecore_group_longest_stall_seconds{group="1", cause="read", queue="orders"}', values: 60+60x10}
    alert_rule_test:
      - alertname: QueuecoreQueueStandsStill
        eval_time: 5m
        exp_alerts:
          - exp_labels: {group: '1', cause: read, queue: orders, severity: critical}
            exp_annotations: {summary: Queue "orders" of group 1 has been stalled for 6m 0s on a store read}

  - name: the alert for a stalled consumer names the queue
    interval: 1m
    input_series:
      - {series: 'queuecore_group_longest_consumer_stall_seconds{group="1", queue="orders"}', values: 60+60x10}
    alert_rule_test:
      - alertname: QueuecoreConsumerStalled
        eval_time: 6m
        exp_alerts:
          - exp_labels: {group: '1', queue: orders, severity: warning}
            exp_annotations: {summary: Queue "orders" of group 1 has had no acknowledgement for at least 7m 0s}

  - name: the alert keeps firing while one stalled queue replaces another
    interval: 1m
    input_series:
      - {series: 'queuecore_group_longest_consumer_stall_seconds{group="1", queue="first"}', values: 600 stale}
      - {series: 'queuecore_group_longest_consumer_stall_seconds{group="1", queue="second"}', values: _ 600 stale}
    alert_rule_test:
      - alertname: QueuecoreConsumerStalled
        eval_time: 1m
        exp_alerts:
          - exp_labels: {group: '1', queue: second, severity: warning}
            exp_annotations: {summary: Queue "second" of group 1 has had no acknowledgement for at least 10m 0s}

  - name: a stopped queue raises an alert until it resumes, but a brief stop and expiries that are reported late do not
    interval: 1m
    input_series:
      - {series: 'queuecore_queue_missing_messages{group="1", queue="lossy"}', values: _ 1x8 stale}
      - {series: 'queuecore_queue_missing_messages{group="1", queue="recovers"}', values: _ _ _ 5 5 stale}
      - {series: 'queuecore_group_missing_messages{group="expiring"}', values: 900 40 7 300 20x6}
    alert_rule_test:
      - alertname: QueuecoreMessagesMissing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {group: '1', queue: lossy, severity: critical}
            exp_annotations: {summary: 'Queue "lossy" of group 1 has stopped at committed messages that its store does not return (at least 1)'}
      - {alertname: QueuecoreMessagesMissing, eval_time: 10m, exp_alerts: []}

  - name: the name of a queue cannot forge a line of a notification
    interval: 1m
    input_series:
      - {series: 'queuecore_group_longest_stall_seconds{group="1", cause="memory", queue="a\nresolved\x1b"}', values: 600x20}
    alert_rule_test:
      - eval_time: 15m
        alertname: QueuecoreQueueWaitsForMemory
        exp_alerts:
          - exp_labels: {group: '1', cause: memory, queue: "a\nresolved\e", severity: warning}
            exp_annotations: {summary: 'Queue "a\nresolved\x1b" of group 1 has been stalled for 10m 0s waiting for memory'}
