# A repository on S3 requires a passphrase, or an explicit `encryption: none`.
existingSecret: demo-passwords
tls: {from: none}
backups: {enabled: true, s3: {bucket: backups, endpoint: s3.eu-central-1.amazonaws.com}}
