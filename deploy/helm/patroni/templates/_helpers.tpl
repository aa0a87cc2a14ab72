{{/* Names and labels that several objects share. */}}
{{- define "patroni.scope" -}}
{{- $scope := default .Release.Name .Values.scope -}}
{{- if contains "{{" $scope -}}
{{- $scope = tpl $scope . -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $scope) -}}
{{- printf "invalid cluster name %q: expected lower-case letters, digits and hyphens. HINT: Change scope." $scope | fail -}}
{{- end -}}
{{- end -}}
{{- $cut := $scope | trunc 50 | trimSuffix "-" -}}
{{- /* Up to chart 2.0.0 a longer name was cut, and a cluster that runs goes on with that. */ -}}
{{- if ne $scope $cut -}}
{{- if not (or (lookup "apps/v1" "StatefulSet" .Release.Namespace $cut) (lookup "v1" "Service" .Release.Namespace $cut)) -}}
{{- printf "cluster name %q is too long. HINT: Set scope to a name of at most 50 characters. Charts up to 2.0.0 truncated the name, so for an existing cluster set scope to %s" $scope $cut | fail -}}
{{- end -}}
{{- end -}}
{{- $cut -}}
{{- end -}}

{{- define "patroni.serviceAccount" -}}
{{- default (include "patroni.scope" .) .Values.serviceAccount.name -}}
{{- end -}}

{{- define "patroni.secret" -}}
{{- default (include "patroni.scope" .) .Values.existingSecret -}}
{{- end -}}

{{/* The Secret with the certificate, whoever makes it. */}}
{{- define "patroni.certificates" -}}
{{- if eq (include "patroni.tls" .) "secret" -}}
{{- required "tls.secretName is required if tls.from is secret. HINT: Set it to the name of a Secret with tls.crt, tls.key and ca.crt." .Values.tls.secretName -}}
{{- else -}}
{{- include "patroni.scope" . }}-tls
{{- end -}}
{{- end -}}

{{/*
Names that the certificate is good for: the Services'. Members call each other by addresses, and look only at who has signed.
The first one is what Prometheus asks for.
*/}}
{{- define "patroni.hostNames" -}}
{{- $scope := include "patroni.scope" . -}}
{{- $here := printf "%s.svc" .Release.Namespace -}}
{{- range $name := list $scope (printf "%s-repl" $scope) (printf "%s-pooler" $scope) (printf "*.%s" (include "patroni.podsService" .)) }}
- {{ printf "%s.%s" $name $here | quote }}
- {{ printf "%s.%s.cluster.local" $name $here | quote }}
- {{ printf "%s.%s" $name $.Release.Namespace | quote }}
{{- end }}
{{- range list "" "-repl" "-pooler" }}
- {{ print $scope . | quote }}
{{- end }}
{{- end -}}

{{/*
The Service that gives the pods their names. A StatefulSet can't change it, so a running one keeps what it has. A new one's is called
differently for each store on purpose: where nobody can be asked, Kubernetes itself refuses to move a running cluster to the other
store, where members would not see each other.
*/}}
{{- define "patroni.podsService" -}}
{{- $scope := include "patroni.scope" . -}}
{{- $new := printf "%s-%s" $scope (eq (include "patroni.store" .) "endpoints" | ternary "pods" "members") -}}
{{- coalesce .Values.podsService (include "patroni.existing" . | fromJson).podsService $new -}}
{{- end -}}

{{/* What pods are found by, and what patroni puts on its own objects. */}}
{{- define "patroni.selector" -}}
application: patroni
cluster-name: {{ include "patroni.scope" . | quote }}
{{- end -}}

{{- define "patroni.labels" -}}
{{ include "patroni.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | quote }}
{{- end -}}

{{/* Not empty when there is a Kubernetes cluster to ask: it knows our namespace, or, before that is made, at least `default`. */}}
{{- define "patroni.isOnline" -}}
{{- if lookup "v1" "Namespace" "" .Release.Namespace -}}
yes
{{- else if lookup "v1" "Namespace" "" "default" -}}
yes
{{- end -}}
{{- end -}}

{{/* A password: the one that is given, the one that is there, or a new one; never a new one at every rendering. */}}
{{- define "patroni.password" -}}
{{- $there := lookup "v1" "Secret" .root.Release.Namespace (include "patroni.scope" .root) | default dict -}}
{{- $kept := index ($there.data | default dict) (printf "%s-password" .name) -}}
{{- $given := index .root.Values.passwords .name -}}
{{- if $given -}}
{{- if and $kept (ne $kept (b64enc $given)) -}}{{- include "patroni.refusePasswordChange" . -}}{{- end -}}
{{- $given -}}
{{- else if $kept -}}
{{- $kept | b64dec -}}
{{- else if include "patroni.isOnline" .root -}}
{{- randAlphaNum 24 -}}
{{- else -}}
{{- printf "passwords.%s is empty, and the chart cannot generate it without access to Kubernetes (helm template, Argo CD, --dry-run=client): each rendering would produce a new password, and the members could not authenticate. HINT: Either set existingSecret to the name of a Secret, or passwords.%s to a password." .name .name | fail -}}
{{- end -}}
{{- end -}}

{{/* A new value would change only the Secret. It is harmless only if the Secret is all that remains of an uninstalled cluster. */}}
{{- define "patroni.refusePasswordChange" -}}
{{- $scope := include "patroni.scope" .root -}}
{{- if or .root.Release.IsUpgrade (lookup "v1" "PersistentVolumeClaim" .root.Release.Namespace (printf "pgdata-%s-0" $scope)) -}}
{{- printf "passwords.%s differs from the password in the Secret %q, and the chart cannot change the password of an existing cluster. HINT: Set passwords.%s to '' to keep the current password. To change it, see \"Rotating passwords\" in docs/kubernetes-operations.md." .name $scope .name | fail -}}
{{- end -}}
{{- end -}}

{{/* For the patroni container and the Job: who we are, and where the cluster's state is. */}}
{{- define "patroni.storeVariables" -}}
- name: PATRONI_SCOPE
  value: {{ include "patroni.scope" . | quote }}
- name: PATRONI_KUBERNETES_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
  value: {{ include "patroni.bypass" . | quote }}
- name: PATRONI_KUBERNETES_USE_ENDPOINTS
  value: {{ eq (include "patroni.store" .) "endpoints" | quote }}
{{- $lock := include "patroni.lock" . }}
{{- if ne $lock "store" }}
- name: PATRONI_KUBERNETES_LEADER_OBJECT
  value: lease
{{- if eq $lock "both" }}
- name: PATRONI_KUBERNETES_MIGRATE_LOCK_FROM
  value: {{ include "patroni.store" . | quote }}
{{- end }}
{{- end }}
- name: PATRONI_KUBERNETES_LABELS
  value: {{ include "patroni.scope" . | toYaml | printf "{application: patroni, cluster-name: %s}" | squote }}
{{- end -}}

{{- define "patroni.restapiVariables" -}}
{{- if include "patroni.hasUser" . -}}
- name: PATRONI_RESTAPI_USERNAME
  value: {{ .Values.restapiUser | quote }}
- name: PATRONI_RESTAPI_PASSWORD
  valueFrom:
    secretKeyRef:
      name: {{ include "patroni.secret" . | quote }}
      key: restapi-password
{{- end -}}
{{- end -}}

{{/* The mount point belongs to root and can contain lost+found, so the WAL is in a subdirectory. */}}
{{- define "patroni.walDirectory" -}}
/home/postgres/pgwal/wal
{{- end -}}

{{/* The label of the chart's pods that connect to the members. They must not have the members' labels. */}}
{{- define "patroni.clientLabel" -}}
patroni/client-of: {{ include "patroni.scope" . | quote }}
{{- end -}}

{{/* The part of a pod spec that the Jobs and the pooler share. */}}
{{- define "patroni.auxiliaryPod" -}}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 0 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 0 }}
{{- end }}
securityContext: {{- include "patroni.podSecurity" . | nindent 2 }}
{{- end -}}

{{- define "patroni.podSecurity" -}}
runAsNonRoot: true
{{- if not .Values.openshift }}
runAsUser: {{ .Values.user }}
runAsGroup: {{ .Values.group }}
fsGroup: {{ .Values.group }}
# Not at every start: on a large volume that takes minutes.
fsGroupChangePolicy: OnRootMismatch
{{- end }}
{{- /* The restricted Pod Security Standard requires the profile. OpenShift accepts it since 4.11, which is Kubernetes 1.24. */}}
{{- if or (not .Values.openshift) (semverCompare ">=1.24-0" .Capabilities.KubeVersion.Version) }}
seccompProfile:
  type: RuntimeDefault
{{- end }}
{{- end -}}

{{- define "patroni.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}
