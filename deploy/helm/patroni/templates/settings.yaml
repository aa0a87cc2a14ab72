{{- include "patroni.complete" . -}}
{{- $scope := include "patroni.scope" . }}
# The entrypoint lays the *.yml of this Secret over the image's configuration, in the order of their names.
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
      dcs: {{- toYaml .Values.dcs | nindent 8 }}
    {{- if ne (include "patroni.tls" .) "none" }}
    restapi:
      certfile: /etc/certificates/tls.crt
      keyfile: /etc/certificates/tls.key
      cafile: /etc/certificates/ca.crt
    # With a certificate of its own a client checks who has signed the other one's. `insecure` leaves only the name out, which
    # for members is an address that changes.
    ctl:
      insecure: true
      cacert: /etc/certificates/ca.crt
      certfile: /etc/certificates/tls.crt
      keyfile: /etc/certificates/tls.key
    postgresql:
      parameters:
        ssl: 'on'
        ssl_cert_file: /etc/certificates/tls.crt
        ssl_key_file: /etc/certificates/tls.key
    {{- end }}
  {{- if .Values.pgbouncer.enabled }}
  {{- include "patroni.pgbouncerSettings" . | nindent 2 }}
  {{- end }}
  {{- if .Values.backups.enabled }}
  {{- include "patroni.backupSettings" . | nindent 2 }}
  {{- end }}
  {{- with .Values.config }}
  2-values.yml: |
    {{- toYaml . | nindent 4 }}
  {{- end }}
  # For `patronictl edit-config --apply`. Without what is somebody's decision of the day: after a failover between two sites the
  # values' standby_cluster would make a standby of the primary.
  dcs.json: {{ omit .Values.dcs "standby_cluster" "pause" | toJson | quote }}
