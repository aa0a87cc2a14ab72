apiVersion: v2
name: patroni
description: PostgreSQL that elects its primary by itself, on Kubernetes' own API
type: application
version: 3.2.0
appVersion: 4.1.5
# Nothing here that 1.20 does not know, and nothing that 1.36 has dropped.
kubeVersion: '>=1.20.0-0'
