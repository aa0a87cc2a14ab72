{{- include "patroni.complete" . -}}
{{- $pod := include "patroni.switchLabelsPod" . }}
# Completes a change of the role label (see _labels.tpl). A rollback or an offline rendering cannot detect a change, so the Job always
# exists. Jobs are immutable, so the name contains a hash of the pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: '{{ include "patroni.scope" . }}-labels-{{ sha256sum $pod | trunc 5 }}'
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  backoffLimit: 10
  template: {{- $pod | nindent 4 }}

{{- define "patroni.switchLabelsPod" -}}
{{- $isChanging := (include "patroni.roleLabels" . | fromJson).isChanging -}}
metadata:
  labels:
    app.kubernetes.io/name: patroni-labels
  annotations:
    patroni/roles: {{ print .Values.leaderLabelValue " " .Values.followerLabelValue | quote }}
    {{- if $isChanging }}
    # A rollback to this revision restores its selectors, so the Job must run again.
    patroni/revision: {{ .Release.Revision | quote }}
    {{- end }}
spec:
  restartPolicy: OnFailure
  serviceAccountName: {{ include "patroni.serviceAccount" . | quote }}
  {{- include "patroni.auxiliaryPod" . | trim | nindent 2 }}
  containers:
  - name: switch
    image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
    command: [sh]
    args:
    - -c
    - |
      command -v "$0" > /dev/null && exec "$0" -c "$@"
      echo "changing the role label requires an image with $0"
      exit {{ $isChanging | ternary 1 0 }}
    - python3
    - {{ .Files.Get "files/switch-labels.py" | quote }}
    - {{ include "patroni.scope" . | quote }}
    {{- if $isChanging }}
    - --required
    {{- end }}
    terminationMessagePolicy: FallbackToLogsOnError
    securityContext: {{- include "patroni.containerSecurity" . | nindent 6 }}
    resources: {{- toYaml .Values.jobs.resources | nindent 6 }}
{{- end }}
