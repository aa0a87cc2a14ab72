{{- include "patroni.complete" . -}}
{{- if .Values.pgbouncer.enabled }}
{{- $scope := include "patroni.scope" . }}
{{- $isDeployment := eq .Values.pgbouncer.mode "deployment" }}
{{- $selector := printf "%s\napp.kubernetes.io/name: patroni-pooler" (include "patroni.clientLabel" .) }}
{{- $clusterLabel := printf "cluster-name: %q" $scope }}
# Every PgBouncer routes clients to the primary. Only readiness removes the PgBouncer of a failed node from this Service.
# The selector also matches the pods of the other mode, and the named port excludes those without PgBouncer. It differs between the
# modes because the pods of chart 3.4.0 have only one of the two labels.
apiVersion: v1
kind: Service
metadata:
  name: '{{ $scope }}-pooler'
  labels: {{- include "patroni.labels" . | nindent 4 }}
  {{- with .Values.pgbouncer.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.pgbouncer.service.type | quote }}
  selector: {{- $isDeployment | ternary (include "patroni.clientLabel" .) $clusterLabel | nindent 4 }}
  ports:
  - port: {{ .Values.service.port }}
    targetPort: pgbouncer
    protocol: TCP
{{- if not $isDeployment }}
---
# After a change of the mode, the pods of the deleted Deployment serve clients until this Service accepts a connection.
apiVersion: v1
kind: Service
metadata:
  name: '{{ $scope }}-sidecars'
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  selector: {{- include "patroni.selector" . | nindent 4 }}
  ports:
  - {port: 6432, targetPort: pgbouncer, protocol: TCP}
{{- else }}
{{- include "patroni.requirePoolerAccess" . }}
---
# A stopping primary resolves this name to pause every PgBouncer, including one that is starting or stopping.
apiVersion: v1
kind: Service
metadata:
  name: '{{ $scope }}-poolers'
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports:
  - {name: pause, port: 8009, protocol: TCP}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: '{{ $scope }}-pooler'
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.pgbouncer.replicas }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
        {{ $clusterLabel }}
      annotations:
        patroni/pgbouncer: {{ include "patroni.pgbouncerSettings" . | sha256sum | trunc 16 | quote }}
    spec:
      automountServiceAccountToken: false
      # This limits only the wait for a sidecar, which with OnDelete starts when an operator restarts a member.
      terminationGracePeriodSeconds: 604800
      {{- include "patroni.auxiliaryPod" . | trim | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {{- $selector | nindent 12 }}
      containers:
      {{- include "patroni.pgbouncerContainer" . | nindent 6 }}
      volumes:
      {{- include "patroni.pgbouncerVolumes" . | nindent 6 }}
      - name: settings
        secret:
          secretName: '{{ $scope }}-settings'
          items:
          - {key: pooler.ini, path: pooler.ini}
          - {key: pgbouncer.ini, path: pgbouncer.ini}
      {{- if ne (include "patroni.tls" .) "none" }}
      - name: certificates
        secret:
          secretName: {{ include "patroni.certificates" . | quote }}
          defaultMode: 0440
      {{- end }}
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: {{ .Capabilities.APIVersions.Has "policy/v1" | ternary "policy/v1" "policy/v1beta1" | quote }}
kind: PodDisruptionBudget
metadata:
  name: '{{ $scope }}-pooler'
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: '{{ $scope }}-pooler'
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector:
        matchLabels: {{- include "patroni.selector" . | nindent 10 }}
    ports:
    - {port: 8009, protocol: TCP}
  - ports:
    - {port: 6432, protocol: TCP}
    {{- with .Values.networkPolicy.clients }}
    from: {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
