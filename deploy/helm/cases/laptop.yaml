# For development: one member, whose data is deleted with its pod.
replicas: 1
storage: {persistent: false}
tls: {from: none}
passwords: {superuser: postgres, replication: postgres, restapi: postgres}
podDisruptionBudget: {enabled: false}
applyDcs: false
