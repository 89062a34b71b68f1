rule_files: [alerts.yml]
scrape_configs:
  - job_name: queuecore # QueuecoreScrapeFails matches this job name
    scrape_interval: 15s
    static_configs:
      - targets: ['localhost:9464']
        labels: {group: production}
    # Rename the target's `group` label. Otherwise Prometheus renames the exporter's to `exported_group`.
    relabel_configs:
      - {source_labels: [group], target_label: target_group}
      - {action: labeldrop, regex: group}
