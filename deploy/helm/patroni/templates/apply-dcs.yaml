{{- include "patroni.complete" . -}}
{{- if or .Values.applyDcs .Values.backups.enabled }}
{{- $pod := include "patroni.applyDcsPod" . }}
# Applies `dcs` to the running cluster, and retries until the cluster exists. Jobs are immutable, so the name contains a hash of the
# pod. The pod is not a member, and therefore has none of the cluster's labels.
apiVersion: batch/v1
kind: Job
metadata:
  name: '{{ include "patroni.scope" . }}-dcs-{{ sha256sum $pod | trunc 8 }}'
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  backoffLimit: 10
  template: {{- $pod | nindent 4 }}
{{- end }}

{{- define "patroni.applyDcsPod" -}}
{{- $tls := ne (include "patroni.tls" .) "none" -}}
metadata:
  labels:
    app.kubernetes.io/name: patroni-dcs
    {{- include "patroni.clientLabel" . | nindent 4 }}
  annotations:
    patroni/dcs: {{ include "patroni.jobDcs" . | sha256sum | trunc 16 | quote }}
spec:
  restartPolicy: OnFailure
  serviceAccountName: {{ include "patroni.serviceAccount" . | quote }}
  {{- include "patroni.auxiliaryPod" . | trim | nindent 2 }}
  containers:
  - name: patronictl
    image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
    command: [patronictl, edit-config, --force, --apply, /etc/patroni/dcs.json]
    terminationMessagePolicy: FallbackToLogsOnError
    securityContext: {{- include "patroni.containerSecurity" . | nindent 6 }}
    env:
    - name: PATRONICTL_CONFIG_FILE
      value: /etc/patroni
    {{- include "patroni.storeVariables" . | nindent 4 }}
    {{- /* The members report which settings their local configuration overrides. */}}
    {{- include "patroni.restapiVariables" . | nindent 4 }}
    resources: {{- toYaml .Values.jobs.resources | nindent 6 }}
    volumeMounts:
    - name: settings
      mountPath: /etc/patroni
    {{- if $tls }}
    - name: certificates
      mountPath: /etc/certificates
    {{- end }}
  volumes:
  {{- if $tls }}
  - name: certificates
    secret:
      secretName: {{ include "patroni.certificates" . | quote }}
      defaultMode: 0440
  {{- end }}
  - name: settings
    secret:
      secretName: '{{ include "patroni.scope" . }}-settings'
{{- end }}
