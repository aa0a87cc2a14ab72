# A cluster named "no", which YAML reads as a boolean unless it is quoted.
scope: 'no'
existingSecret: passwords
tls: {from: secret, secretName: certificates}
backups: {enabled: true, claimName: 'on'}
pgbouncer: {enabled: true}
