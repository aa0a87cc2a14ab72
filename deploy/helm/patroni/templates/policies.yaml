{{- include "patroni.complete" . -}}
{{- $scope := include "patroni.scope" . }}
{{- if .Values.podDisruptionBudget.enabled }}
# policy/v1 exists since Kubernetes 1.21, and policy/v1beta1 until 1.24.
apiVersion: {{ .Capabilities.APIVersions.Has "policy/v1" | ternary "policy/v1" "policy/v1beta1" | quote }}
kind: PodDisruptionBudget
metadata:
  name: {{ $scope | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "patroni.selector" . | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $scope | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "patroni.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  # Members connect to each other for replication and for failsafe mode. The Job for `databases` and the pooler connect too.
  - from:
    - podSelector:
        matchLabels: {{- include "patroni.clientLabel" . | nindent 10 }}
    - podSelector:
        matchLabels: {{- include "patroni.selector" . | nindent 10 }}
    ports:
    - {port: 5432, protocol: TCP}
    - {port: 8008, protocol: TCP}
    {{- if .Values.pgbouncer.enabled }}
    - {port: 8009, protocol: TCP}
    {{- end }}
  - ports:
    - {port: 5432, protocol: TCP}
    {{- if .Values.pgbouncer.enabled }}
    - {port: 6432, protocol: TCP}
    {{- end }}
    {{- with .Values.networkPolicy.clients }}
    from: {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.networkPolicy.monitoring }}
  - ports:
    - {port: 8008, protocol: TCP}
    {{- with $.Values.monitoring.exporterPort }}
    - {port: {{ . | quote }}, protocol: TCP}
    {{- end }}
    from: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
