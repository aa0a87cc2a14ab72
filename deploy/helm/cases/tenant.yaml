# One of many clusters in a namespace, which share a ServiceAccount and a Secret.
scope: tenant-a
existingSecret: tenants
tls: {from: secret, secretName: tenants-tls}
serviceAccount: {create: false, name: databases}
resources: {requests: {cpu: 50m, memory: 128Mi}}
storage: {size: 1Gi}
