{{- include "patroni.complete" . -}}
{{- $scope := include "patroni.scope" . }}
{{- $roles := include "patroni.roles" . | fromJsonArray }}
{{- $domain := printf "%s.svc" .Release.Namespace }}
{{- range $roles }}
---
# The Job below adds the password and the URIs. They are not rendered, so upgrades leave them unchanged.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .secretName | quote }}
  labels: {{- include "patroni.labels" $ | nindent 4 }}
  annotations:
    # The role survives `helm uninstall` and its removal from the values, so its password must survive too.
    helm.sh/resource-policy: keep
type: Opaque
data:
  user: {{ .name | b64enc | quote }}
  database: {{ .database | b64enc | quote }}
  host: {{ printf "%s.%s" $scope $domain | b64enc | quote }}
  {{- /* A single member has no replica to read from. */}}
  read-only-host: {{ printf "%s%s.%s" $scope (gt (int $.Values.replicas) 1 | ternary "-repl" "") $domain | b64enc | quote }}
  {{- if $.Values.pgbouncer.enabled }}
  pooler-host: {{ printf "%s-pooler.%s" $scope $domain | b64enc | quote }}
  {{- end }}
  port: {{ $.Values.service.port | int | toString | b64enc | quote }}
{{- end }}
{{- if or $roles .Values.databases }}
{{- $pod := include "patroni.databasesPod" . }}
---
# Applies `roles` and `databases` at every upgrade or sync, because a password in an existingSecret might have changed. Jobs are
# immutable, so the name contains a hash of the pod and the revision. It is not a Helm hook: `helm install --wait` runs hooks only
# after the application is ready, which requires this Job.
apiVersion: batch/v1
kind: Job
metadata:
  name: '{{ $scope }}-db-{{ printf "%s %d" $pod .Release.Revision | sha256sum | trunc 8 }}'
  labels: {{- include "patroni.labels" . | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: Force=true,Replace=true
spec:
  # An extension is missing until the primary's pod has the new image.
  backoffLimit: 20
  template: {{- $pod | nindent 4 }}
{{- end }}

{{- define "patroni.databasesPod" -}}
{{- $roles := include "patroni.roles" . | fromJsonArray -}}
{{- $tls := ne (include "patroni.tls" .) "none" -}}
{{- $definitions := dict "roles" $roles "databases" .Values.databases "isStandbyCluster" (not (empty .Values.dcs.standby_cluster)) -}}
{{- $_ := set $definitions "hasPooler" .Values.pgbouncer.enabled -}}
{{- $_ := set $definitions "hasTLS" $tls -}}
{{- $_ := set $definitions "poolerHasTLS" (and $tls (ne (get .Values.pgbouncer.settings "client_tls_sslmode" | toString) "disable")) -}}
metadata:
  labels:
    app.kubernetes.io/name: patroni-databases
    {{- include "patroni.clientLabel" . | nindent 4 }}
spec:
  restartPolicy: OnFailure
  serviceAccountName: {{ include "patroni.serviceAccount" . | quote }}
  {{- include "patroni.auxiliaryPod" . | trim | nindent 2 }}
  containers:
  - name: apply
    image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
    command: [apply-databases]
    terminationMessagePolicy: FallbackToLogsOnError
    securityContext: {{- include "patroni.containerSecurity" . | nindent 6 }}
    env:
    # Kubernetes expands $(NAME) in a value, and turns $$ into $.
    - name: DEFINITIONS
      value: {{ toJson $definitions | replace "$" "$$" | quote }}
    - name: PGHOST
      value: '{{ include "patroni.scope" . }}.{{ .Release.Namespace }}.svc'
    - name: PGPORT
      value: {{ .Values.service.port | int | quote }}
    - name: PGUSER
      value: {{ .Values.superuser | quote }}
    - name: PGPASSWORD
      valueFrom:
        secretKeyRef:
          name: {{ include "patroni.secret" . | quote }}
          key: superuser-password
    {{- if $tls }}
    - name: PGSSLMODE
      value: verify-ca
    - name: PGSSLROOTCERT
      value: /etc/certificates/ca.crt
    {{- end }}
    {{- range $roles }}
    {{- if .existingSecret }}
    - name: {{ .passwordVariable }}
      valueFrom:
        secretKeyRef:
          name: {{ .existingSecret | quote }}
          key: {{ .passwordKey | default "password" | quote }}
    {{- end }}
    {{- end }}
    resources: {{- toYaml .Values.jobs.resources | nindent 6 }}
  {{- if $tls }}
    volumeMounts:
    - name: certificates
      mountPath: /etc/certificates
  volumes:
  - name: certificates
    secret:
      secretName: {{ include "patroni.certificates" . | quote }}
      items:
      - {key: ca.crt, path: ca.crt}
  {{- end }}
{{- end }}
