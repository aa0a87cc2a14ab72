{{- include "patroni.complete" . -}}
{{- include "patroni.refuseIgnoredValues" . -}}
{{- $scope := include "patroni.scope" . }}
# The *.yml files of this Secret override the image's configuration, in alphabetical order. An unused file is empty,
# because Kubernetes keeps a key that is removed from stringData.
apiVersion: v1
kind: Secret
metadata:
  name: '{{ $scope }}-settings'
  labels: {{- include "patroni.labels" . | nindent 4 }}
  annotations: {{- include "patroni.settingsAnnotation" . | nindent 4 }}
type: Opaque
stringData:
  1-chart.yml: |
    bootstrap:
      dcs: {{- include "patroni.initialDcs" . | nindent 8 }}
    {{- if ne (include "patroni.tls" .) "none" }}
    restapi:
      certfile: /etc/certificates/tls.crt
      keyfile: /etc/certificates/tls.key
      cafile: /etc/certificates/ca.crt
    # With a client certificate, the agent verifies the other member's certificate against the CA. `insecure` skips only the host
    # name check, because pod addresses change.
    ctl:
      insecure: true
      cacert: /etc/certificates/ca.crt
      certfile: /etc/certificates/tls.crt
      keyfile: /etc/certificates/tls.key
    {{- end }}
    postgresql:
      pg_hba_admits_members: true
      {{- if ne (include "patroni.tls" .) "none" }}
      parameters:
        ssl: 'on'
        ssl_cert_file: /etc/certificates/tls.crt
        ssl_key_file: /etc/certificates/tls.key
      {{- end }}
  {{- if .Values.pgbouncer.enabled }}
  {{- include "patroni.pgbouncerSettings" . | nindent 2 }}
  {{- else }}
  1-pgbouncer.yml: '{}'
  pooler.ini: ''
  pgbouncer.ini: ''
  {{- end }}
  {{- if .Values.backups.enabled }}
  {{- include "patroni.backupSettings" . | nindent 2 }}
  {{- else }}
  1-backups.yml: '{}'
  {{- end }}
  2-values.yml: |
    {{- toYaml (.Values.config | default dict) | nindent 4 }}
  # The input of `patronictl edit-config --apply`. It omits `pause` and `standby_cluster`, which operators change at run time.
  # After a site switchover, reapplying standby_cluster would demote the primary.
  dcs.json: {{ include "patroni.jobDcs" . | quote }}
