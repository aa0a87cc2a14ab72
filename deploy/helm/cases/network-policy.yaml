# Only the application's pods can connect, and only Prometheus can read metrics.
existingSecret: demo-passwords
tls: {from: secret, secretName: demo-tls}
networkPolicy:
  enabled: true
  clients: [{podSelector: {matchLabels: {app: shop}}}]
  monitoring: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
