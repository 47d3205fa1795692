global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: grapevine
    scheme: https
    tls_config: {ca_file: api.crt}
    authorization: {credentials_file: prometheus.token}
    static_configs:
      - targets: ["peer-0:9700", "peer-1:9700", "peer-2:9700", "peer-3:9700"]
