{{- include "patroni.complete" . -}}
{{- if not .Values.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "patroni.scope" . | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
  annotations:
    # The volumes survive `helm uninstall`, so their passwords must survive it too.
    helm.sh/resource-policy: keep
type: Opaque
stringData:
  superuser-password: {{ include "patroni.password" (dict "root" . "name" "superuser") | quote }}
  replication-password: {{ include "patroni.password" (dict "root" . "name" "replication") | quote }}
  restapi-password: {{ include "patroni.password" (dict "root" . "name" "restapi") | quote }}
  {{- if .Values.adminUser }}
  admin-password: {{ include "patroni.password" (dict "root" . "name" "admin") | quote }}
  {{- end }}
{{- end }}
