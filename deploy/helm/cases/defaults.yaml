# The defaults, with fixed values for the passwords and the certificate, which would otherwise be random.
passwords: {superuser: s, replication: r, restapi: a}
tls: {from: secret, secretName: demo-tls}
