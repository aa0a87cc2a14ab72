{{- include "patroni.complete" . -}}
{{- /* protocol is said everywhere: older API servers refuse a server-side apply without, as Helm 4 and Argo CD do it. */}}
{{- $scope := include "patroni.scope" . }}
{{- $labels := include "patroni.roleLabels" . | fromJson }}
{{- $hasSelector := eq (include "patroni.store" .) "configmaps" }}
# Routes clients to the primary.
apiVersion: v1
kind: Service
metadata:
  name: {{ $scope | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
  {{- with merge ($hasSelector | ternary (dict "patroni/role" .Values.leaderLabelValue) dict) (.Values.service.annotations | default dict) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type | quote }}
  {{- if $hasSelector }}
  {{- if .Values.service.publishNotReadyAddresses }}
  # Only the label decides. A pod on a NotReady node is marked as not ready, even if its primary is still accepting writes.
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- include "patroni.selector" . | nindent 4 }}
    {{- toYaml $labels.selectors.leader | nindent 4 }}
  {{- end }}
  ports:
  - port: {{ .Values.service.port }}
    targetPort: 5432
    protocol: TCP
---
# Routes clients to the replicas.
apiVersion: v1
kind: Service
metadata:
  name: '{{ $scope }}-repl'
  labels: {{- include "patroni.labels" . | nindent 4 }}
  annotations:
    {{- include "patroni.settingsAnnotation" . | nindent 4 }}
    patroni/role: {{ .Values.followerLabelValue | quote }}
spec:
  type: ClusterIP
  selector:
    {{- include "patroni.selector" . | nindent 4 }}
    {{- toYaml $labels.selectors.follower | nindent 4 }}
  ports:
  - port: {{ .Values.service.port }}
    targetPort: 5432
    protocol: TCP
---
# Gives every pod a DNS name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "patroni.podsService" . | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "patroni.selector" . | nindent 4 }}
  ports:
  - name: postgresql
    port: 5432
    targetPort: 5432
    protocol: TCP
  - name: patroni
    port: 8008
    targetPort: 8008
    protocol: TCP
{{- if eq (include "patroni.store" .) "endpoints" }}
---
# Prevents garbage collection of the Endpoints of this name, which hold the dynamic configuration.
apiVersion: v1
kind: Service
metadata:
  name: '{{ $scope }}-config'
  labels: {{- include "patroni.labels" . | nindent 4 }}
  annotations:
    # Kubernetes deletes the Endpoints together with the Service.
    helm.sh/resource-policy: keep
spec:
  clusterIP: None
{{- end }}
