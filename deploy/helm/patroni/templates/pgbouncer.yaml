{{- include "patroni.complete" . -}}
{{- if .Values.pgbouncer.enabled }}
# Every member's PgBouncer routes clients to the primary.
apiVersion: v1
kind: Service
metadata:
  name: '{{ include "patroni.scope" . }}-pooler'
  labels: {{- include "patroni.labels" . | nindent 4 }}
  {{- with .Values.pgbouncer.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.pgbouncer.service.type | quote }}
  selector: {{- include "patroni.selector" . | nindent 4 }}
  ports:
  - port: {{ .Values.service.port }}
    targetPort: 6432
    protocol: TCP
{{- end }}
