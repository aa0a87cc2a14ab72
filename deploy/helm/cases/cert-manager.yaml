# Certificates that cert-manager renews, from an Issuer in the same namespace.
existingSecret: demo-passwords
tls: {from: cert-manager, issuer: {name: databases-ca}}
