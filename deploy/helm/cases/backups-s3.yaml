# Backups in a bucket that many clusters share, with keys and a passphrase from a Secret, and a CPU limit for the backup container.
existingSecret: demo-passwords
tls: {from: secret, secretName: demo-tls}
backups:
  enabled: true
  s3: {bucket: backups, endpoint: s3.eu-central-1.amazonaws.com, region: eu-central-1, uriStyle: host, encryption: passphrase}
  existingSecret: demo-backups
  settings: {process-max: 2}
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: '1', memory: 512Mi}}
