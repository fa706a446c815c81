# A scrape job for one server or cluster: see docs/operating/monitoring.md. The job's name must begin with "orrery".
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: orrery
    metrics_path: /api/v1/metrics
    authorization:
      credentials_file: orrery.token
    static_configs:
      - targets: ["127.0.0.1:8080"]
