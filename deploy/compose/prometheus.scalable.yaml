global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: vivace
    static_configs:
      - targets: ["vivace-0:3200", "vivace-1:3200", "vivace-2:3200"]
