# What belongs into Prometheus' own configuration.
rule_files: [rules.yml]
scrape_configs:
- job_name: patroni
  scrape_interval: 10s
  # A cluster that `patroni init` has set up uses HTTPS. Copy /etc/patroni/tls/ca.crt from any node, and add:
  # scheme: https
  # tls_config: {ca_file: /etc/prometheus/patroni-ca.crt}
  static_configs:
  - targets: ['10.0.0.1:8008', '10.0.0.2:8008', '10.0.0.3:8008']
