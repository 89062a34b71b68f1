rule_files: [alerts.yml]
scrape_configs:
  - job_name: queuecore # the alert for a failed scrape needs this name
    scrape_interval: 15s
    static_configs:
      - targets: ['localhost:9464']
        labels: {group: production}
    # A target's label `group` would replace ours, which would become `exported_group`. So the target's gets another name.
    relabel_configs:
      - {source_labels: [group], target_label: target_group}
      - {action: labeldrop, regex: group}
