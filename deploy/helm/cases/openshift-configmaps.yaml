# OpenShift with the restricted-v2 SCC, ConfigMaps as the DCS, an admin role, and no persistent volumes.
openshift: true
adminUser: admin
passwords: {superuser: s, replication: r, restapi: p, admin: a}
tls: {from: secret, secretName: demo-tls}
storage: {persistent: false}
