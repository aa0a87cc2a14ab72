{{/*
What is there already counts for more than the defaults: a cluster that an earlier chart has installed is upgraded with its old values,
and stays as it is where a value is empty. What renders without a Kubernetes cluster (Argo CD) knows nothing of it.
*/}}

{{/* Where the cluster's state is. Chart 1.0.0 defaulted to Endpoints. */}}
{{- define "patroni.store" -}}
{{- coalesce .Values.store (include "patroni.existing" . | fromJson).store "configmaps" -}}
{{- end -}}

{{/* Where the certificate comes from. Chart 1.0.0 had none, and its clients keep using plain HTTP for the REST API. */}}
{{- define "patroni.tls" -}}
{{- default (include "patroni.existing" . | fromJson | dig "tls" true | ternary "chart" "none") .Values.tls.from -}}
{{- end -}}

{{/* `true` or `false`: whether bypass_api_service is on. Chart 1.0.0 defaulted to true. */}}
{{- define "patroni.bypass" -}}
{{- kindIs "bool" .Values.bypassApiService | ternary .Values.bypassApiService (include "patroni.existing" . | fromJson | dig "bypass" false) -}}
{{- end -}}

{{/*
Empty: the REST API asks for no password, as in chart 1.0.0, for which an existingSecret needed none. Where one runs with a password,
or nothing runs, a Secret without it is a mistake, and the pods say so.
*/}}
{{- define "patroni.hasUser" -}}
{{- $there := lookup "v1" "Secret" .Release.Namespace (include "patroni.secret" .) | default dict -}}
{{- $isMissing := and .Values.existingSecret $there (not (hasKey ($there.data | default dict) "restapi-password")) -}}
{{- if or (include "patroni.existing" . | fromJson | dig "restapiUser" true) (not $isMissing) -}}
yes
{{- end -}}
{{- end -}}

{{/*
`helm upgrade --reuse-values` brings the values of the earlier chart, without those that are new since. Each template begins with
this; scripts/test-chart sees to it that nothing is missing here.
*/}}
{{- define "patroni.complete" -}}
{{- include "patroni.fill" (dict "into" .Values "from" (include "patroni.newValues" . | fromYaml)) -}}
{{- end -}}

{{- define "patroni.fill" -}}
{{- range $name, $value := .from -}}
{{- if not (hasKey $.into $name) -}}
{{- $_ := set $.into $name $value -}}
{{- else if and (kindIs "map" $value) (kindIs "map" (get $.into $name)) -}}
{{- include "patroni.fill" (dict "into" (get $.into $name) "from" $value) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* What values.yaml has got since chart 1.0.0. */}}
{{- define "patroni.newValues" -}}
podsService: ''
postgresVersion: ''
databases: []
roles: []
storage: {wal: {enabled: false, size: 5Gi, className: ''}}
dcs: {failsafe_mode: true}
applyDcs: true
config: {}
restapiUser: patroni
passwords: {restapi: ''}
tls: {from: '', secretName: '', issuer: {name: '', kind: Issuer}}
backups:
  enabled: false
  s3: {bucket: '', endpoint: '', region: us-east-1, uriStyle: path, encryption: ''}
  claimName: ''
  existingSecret: ''
  hours: [1, 2, 3, 4]
  fullEveryDays: 7
  keepFull: 2
  stanza: ''
  restore: {stanza: '', time: ''}
  settings: {}
  resources: {requests: {cpu: 50m, memory: 64Mi}}
jobs: {resources: {requests: {cpu: 10m, memory: 64Mi}}}
extraInitContainers: []
extraContainers: []
extraVolumes: []
extraVolumeMounts: []
topologySpreadConstraints: []
siteFromZone: ''
podDisruptionBudget: {enabled: true, maxUnavailable: 1}
rbac: {apiServers: true}
service: {publishNotReadyAddresses: true}
pgbouncer:
  enabled: false
  mode: sidecar
  image: ''
  replicas: 2
  settings: {}
  service: {type: ClusterIP, annotations: {}}
  resources: {requests: {cpu: 50m, memory: 64Mi}}
networkPolicy: {enabled: false, clients: [], monitoring: []}
monitoring: {podMonitor: false, rules: false, exporterPort: '', interval: 15s, labels: {}, lagBytes: 104857600}
{{- end -}}
