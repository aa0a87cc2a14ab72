{{- include "patroni.complete" . -}}
{{- if (include "patroni.roleLabels" . | fromJson).isDeferred }}
{{- $scope := include "patroni.scope" . }}
# Changes the Services' selectors as soon as every member takes its role label from them (see _labels.tpl).
apiVersion: batch/v1
kind: Job
metadata:
  name: '{{ $scope }}-labels-{{ .Release.Revision }}'
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: patroni-labels
    spec:
      restartPolicy: OnFailure
      serviceAccountName: {{ include "patroni.serviceAccount" . | quote }}
      {{- include "patroni.auxiliaryPod" . | trim | nindent 6 }}
      containers:
      - name: switch
        image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
        command:
        - sh
        - -c
        - command -v "$0" > /dev/null || { echo 'changing the role label requires an image for chart 3.5.0 or later'; exit 1; }; exec "$0" "$@"
        {{- list "switch-labels" $scope .Values.leaderLabelValue .Values.followerLabelValue | toYaml | nindent 8 }}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext: {{- include "patroni.containerSecurity" . | nindent 10 }}
        resources: {{- toYaml .Values.jobs.resources | nindent 10 }}
{{- end }}
