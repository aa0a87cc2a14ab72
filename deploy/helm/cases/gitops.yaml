# For Argo CD or Flux: the chart is rendered without access to Kubernetes, so all Secrets must already exist.
existingSecret: demo-passwords
tls: {from: secret, secretName: demo-certificate}
dcs: {postgresql: {parameters: {log_min_duration_statement: 500}}}
