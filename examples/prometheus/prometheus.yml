# The settings to add to /etc/prometheus/prometheus.yml.
# If the REST API uses TLS, as it does after `patroni init`, remove the prefix from the TLS lines below.
rule_files: [rules.yml]
scrape_configs:
# The alert PatroniSilent depends on this job name.
- job_name: patroni
  scrape_interval: 10s
  #TLS scheme: https
  #TLS tls_config: {ca_file: /etc/prometheus/patroni-ca.crt}
  static_configs:
  - targets: ['10.0.0.1:8008', '10.0.0.2:8008', '10.0.0.3:8008']
