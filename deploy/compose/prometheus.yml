global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: grapevine
    static_configs:
      - targets: ["peer-0:9700", "peer-1:9700", "peer-2:9700", "peer-3:9700"]
