# Metrics and alerts for the Prometheus operator, with a postgres_exporter sidecar for PostgreSQL's own metrics.
existingSecret: demo-passwords
tls: {from: secret, secretName: demo-tls}
monitoring: {podMonitor: true, rules: true, exporterPort: exporter, interval: 30s, labels: {release: prometheus}, lagBytes: 1073741824}
extraContainers:
- name: exporter
  image: quay.io/prometheuscommunity/postgres-exporter:v0.16.0
  # The exporter uses TCP, because pg_hba has no rule for the Unix socket.
  env:
  - {name: DATA_SOURCE_URI, value: 'localhost:5432/postgres?sslmode=require'}
  - {name: DATA_SOURCE_USER, value: postgres}
  - {name: DATA_SOURCE_PASS, valueFrom: {secretKeyRef: {name: demo-passwords, key: superuser-password}}}
  ports: [{name: exporter, containerPort: 9187, protocol: TCP}]
  securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
