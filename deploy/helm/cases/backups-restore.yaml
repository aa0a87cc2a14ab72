# Point-in-time recovery of `shop` into a new cluster, from a repository on a volume.
existingSecret: demo-passwords
tls: {from: none}
adminUser: owner
backups:
  enabled: true
  claimName: backups
  restore: {stanza: databases.shop, time: '2026-12-17 03:14:00+00'}
