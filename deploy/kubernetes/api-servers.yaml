# Allows every ServiceAccount to read the API servers' addresses, which `bypass_api_service` requires. A cluster administrator
# applies this file once. One binding covers all namespaces, so that uninstalling one cluster does not affect another.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: patroni-api-servers
  namespace: default
rules:
- apiGroups: ['']
  resources: [endpoints]
  resourceNames: [kubernetes]
  verbs: [get]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [kubernetes]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: patroni-api-servers
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: patroni-api-servers
subjects:
- kind: Group
  apiGroup: rbac.authorization.k8s.io
  name: system:serviceaccounts
