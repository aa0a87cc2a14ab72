{{- include "patroni.complete" . -}}
{{- $account := include "patroni.serviceAccount" . }}
{{- /* The Role is called like the cluster: several clusters may share a ServiceAccount, and each has its own rights. */}}
{{- $name := include "patroni.scope" . }}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
{{- end }}
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
rules:
- apiGroups: ['']
  resources: [{{ include "patroni.store" . | quote }}]
  # Only `patronictl remove` requires delete and deletecollection.
  verbs: [create, get, list, patch, update, watch, delete, deletecollection]
- apiGroups: ['']
  resources: [pods]
  verbs: [get, list, patch, update, watch]
# The agents take the values of the role label from the Services. A Job and `patronictl kubernetes migrate-labels` change the selectors.
- apiGroups: ['']
  resources: [services]
  verbs: [list, watch, patch]
{{- with include "patroni.roles" . | fromJsonArray }}
# The Job for `roles` writes the passwords and URIs.
- apiGroups: ['']
  resources: [secrets]
  resourceNames:
  {{- range . }}
  - {{ .secretName | quote }}
  {{- end }}
  verbs: [get, patch]
{{- end }}
{{- if eq (include "patroni.store" .) "endpoints" }}
- apiGroups: ['']
  resources: [services]
  verbs: [create]
{{- if .Values.openshift }}
- apiGroups: ['']
  resources: [endpoints/restricted]
  verbs: [create]
{{- end }}
{{- end }}
{{- if ne (include "patroni.lock" .) "store" }}
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create, get, list, patch, watch, deletecollection]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [create, get, patch]
{{- if .Values.openshift }}
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices/restricted]
  verbs: [create]
{{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name | quote }}
subjects:
- kind: ServiceAccount
  name: {{ $account | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- if eq .Values.siteFromZone "node" }}
{{- $zone := printf "%s.%s.zone" .Release.Namespace $name }}
---
# The init container `site` reads the zone label of its Node. RBAC cannot restrict a pod to its own node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $zone | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
rules:
- apiGroups: ['']
  resources: [nodes]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $zone | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $zone | quote }}
subjects:
- kind: ServiceAccount
  name: {{ $account | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- if and (eq (include "patroni.bypass" .) "true") .Values.rbac.apiServers }}
{{- $there := printf "%s.%s.%s.api-servers" .Release.Namespace $account $name }}
---
# The API servers' addresses are in the namespace default. Without this permission, the agent disables bypass_api_service.
# A namespace cannot contain a dot, so these names are unique for each release.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $there | quote }}
  namespace: default
  labels: {{- include "patroni.labels" . | nindent 4 }}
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
  name: {{ $there | quote }}
  namespace: default
  labels: {{- include "patroni.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $there | quote }}
subjects:
- kind: ServiceAccount
  name: {{ $account | quote }}
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- end }}
