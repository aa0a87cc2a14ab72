apiVersion: v2
name: patroni
description: Highly available PostgreSQL with automatic failover, using the Kubernetes API as the DCS
type: application
version: 4.0.0
appVersion: 4.1.6
# The chart supports Kubernetes 1.20 to 1.36.
kubeVersion: '>=1.20.0-0'
