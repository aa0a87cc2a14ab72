{{/*
Settings of the cluster that already exists, as JSON. An empty value in values.yaml defaults to them, so an upgrade with the same
values gives the same cluster. Without access to Kubernetes (helm template, Argo CD), the result is empty.

  store        configmaps or endpoints
  lock         store, both or lease (see _lock.tpl)
  tls          whether the pods have a certificate
  restapiUser  whether the REST API is known to require a password
  bypass       whether bypass_api_service is on
  walVolume    whether the pods have a separate volume for WAL
  podsService  the name of the headless Service
  replicas     the size of the StatefulSet
  isRolledOut  whether all pods have the settings of the StatefulSet and are ready

Any object might have been deleted. For example, enlarging the volumes deletes the StatefulSet. Each setting therefore comes from
the first source that has it. The result is cached in .Values, because all templates need it.
*/}}
{{- define "patroni.existing" -}}
{{- if not (hasKey .Values "_existing") -}}
{{- $found := dict -}}
{{- range $source := list "statefulSet" "pods" "annotation" "release" "dcs" -}}
{{- if not (hasKey $found "tls") -}}
{{- include "patroni.fill" (dict "into" $found "from" (include (print "patroni.existing." $source) $ | fromYaml)) -}}
{{- end -}}
{{- end -}}
{{- /* If the values chose a setting, removing that value restores the default. */ -}}
{{- range (include "patroni.existing.annotation" . | fromYaml).chosen -}}{{- $_ := unset $found . -}}{{- end -}}
{{- $_ := set .Values "_existing" $found -}}
{{- end -}}
{{- toJson .Values._existing -}}
{{- end -}}

{{/* The settings in a pod spec. */}}
{{- define "patroni.existing.podSpec" -}}
{{- $env := dict -}}
{{- $hasUser := false -}}
{{- range .containers -}}
{{- range .env -}}
{{- $_ := set $env .name (default "" .value) -}}
{{- if eq (dig "valueFrom" "secretKeyRef" "key" "" .) "restapi-password" -}}{{- $hasUser = true -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- $hasTLS := false -}}
{{- range .volumes -}}{{- if eq .name "certificates" -}}{{- $hasTLS = true -}}{{- end -}}{{- end -}}
{{- $lock := hasKey $env "PATRONI_KUBERNETES_LEADER_OBJECT" | ternary "lease" "store" -}}
store: {{ eq (get $env "PATRONI_KUBERNETES_USE_ENDPOINTS") "true" | ternary "endpoints" "configmaps" }}
lock: {{ hasKey $env "PATRONI_KUBERNETES_MIGRATE_LOCK_FROM" | ternary "both" $lock }}
tls: {{ $hasTLS }}
restapiUser: {{ $hasUser }}
walVolume: {{ hasKey $env "PATRONI_WAL_DIR" }}
bypass: {{ eq (get $env "PATRONI_KUBERNETES_BYPASS_API_SERVICE") "true" }}
{{- end -}}

{{- define "patroni.existing.statefulSet" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "patroni.scope" .) -}}
{{- $status := .status | default dict -}}
{{- $replicas := int .spec.replicas -}}
{{- $isObserved := eq (int .metadata.generation) (int $status.observedGeneration) -}}
{{ include "patroni.existing.podSpec" .spec.template.spec }}
podsService: {{ .spec.serviceName | quote }}
replicas: {{ $replicas }}
isRolledOut: {{ and $isObserved (eq $replicas (int $status.updatedReplicas)) (eq $replicas (int $status.readyReplicas)) }}
{{- end -}}
{{- end -}}

{{/* The members' pods that have not terminated, as a JSON array. */}}
{{- define "patroni.existing.memberPods" -}}
{{- $scope := include "patroni.scope" . -}}
{{- $pods := list -}}
{{- range (lookup "v1" "Pod" .Release.Namespace "" | default dict).items -}}
{{- $isMember := and (regexMatch (printf "^%s-[0-9]+$" (regexQuoteMeta $scope)) .metadata.name) (eq (dig "metadata" "labels" "cluster-name" "" .) $scope) -}}
{{- if and $isMember (not (has (dig "status" "phase" "" .) (list "Succeeded" "Failed"))) -}}
{{- $pods = append $pods . -}}
{{- end -}}
{{- end -}}
{{- toJson $pods -}}
{{- end -}}

{{/*
Pods that have outlived their StatefulSet. If their locks differ, the result is a lock that is compatible with all of them.
A terminating pod might still hold the lock, but its other settings are ignored.
*/}}
{{- define "patroni.existing.pods" -}}
{{- $found := dict -}}
{{- $locks := dict -}}
{{- range include "patroni.existing.memberPods" . | fromJsonArray -}}
{{- $pod := include "patroni.existing.podSpec" .spec | fromYaml -}}
{{- $_ := set $locks $pod.lock true -}}
{{- $_ := set $found "store" $pod.store -}}
{{- if not .metadata.deletionTimestamp -}}
{{- include "patroni.fill" (dict "into" $found "from" (set $pod "podsService" (default "" .spec.subdomain))) -}}
{{- end -}}
{{- end -}}
{{- if $locks -}}
{{- $isLease := and $locks.lease (not $locks.store) | empty | not -}}
{{- $isStore := or $locks.lease $locks.both | empty -}}
{{- $_ := set $found "lock" ($isLease | ternary "lease" ($isStore | ternary "store" "both")) -}}
{{- end -}}
{{- toYaml $found -}}
{{- end -}}

{{/* Records the settings on two objects of the release, for `patroni.existing.annotation`. */}}
{{- define "patroni.settingsAnnotation" -}}
{{- $settings := dict "store" (include "patroni.store" .) "lock" (include "patroni.lock" .) "podsService" (include "patroni.podsService" .) -}}
{{- $_ := set $settings "tls" (ne (include "patroni.tls" .) "none") -}}
{{- $_ := set $settings "restapiUser" (ne (include "patroni.hasUser" .) "") -}}
{{- $_ := set $settings "bypass" (eq (include "patroni.bypass" .) "true") -}}
{{- $_ := set $settings "chosen" (list (.Values.tls.from | empty | ternary "" "tls") (kindIs "bool" .Values.bypassApiService | ternary "bypass" "") | compact) -}}
patroni/cluster: {{ toJson $settings | squote }}
{{- end -}}

{{- define "patroni.existing.annotation" -}}
{{- $scope := include "patroni.scope" . -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace (print $scope "-settings") | default dict -}}
{{- $service := lookup "v1" "Service" .Release.Namespace (print $scope "-repl") | default dict -}}
{{- dig "metadata" "annotations" "patroni/cluster" "" $secret | default (dig "metadata" "annotations" "patroni/cluster" "" $service) -}}
{{- end -}}

{{/* Charts before 3.2.0 wrote no annotation, so the settings are inferred from their other objects. */}}
{{- define "patroni.existing.release" -}}
{{- $scope := include "patroni.scope" . -}}
{{- $namespace := .Release.Namespace -}}
{{- $service := lookup "v1" "Service" $namespace $scope | default dict -}}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" "" $service -}}
{{- if $chart -}}
{{- $store := empty $service.spec.selector | ternary "endpoints" "configmaps" -}}
{{- $settings := lookup "v1" "Secret" $namespace (print $scope "-settings") | default dict -}}
{{- $role := dict -}}
{{- if .Values.rbac.create -}}{{- $role = lookup "rbac.authorization.k8s.io/v1" "Role" $namespace $scope -}}{{- end -}}
{{- $objects := include "patroni.existing.lockObjects" (dict "root" . "store" $store) -}}
{{- $usesLease := has $objects (list "lease" "both") -}}
{{- if $role -}}{{- $usesLease = toJson $role.rules | contains "\"leases\"" -}}{{- end -}}
{{- $isMigrating := and (eq .Values.leaderObject "lease") (has $objects (list "store" "both")) -}}
store: {{ $store }}
lock: {{ $usesLease | ternary ($isMigrating | ternary "both" "lease") "store" }}
tls: {{ empty $settings | ternary (ne $chart "patroni-1.0.0") (dig "data" "1-chart.yml" "" $settings | b64dec | contains "certfile") }}
restapiUser: false
bypass: {{ eq $chart "patroni-1.0.0" }}
{{- if lookup "v1" "Service" $namespace (print $scope "-pods") }}
podsService: {{ print $scope "-pods" | quote }}
{{- end }}
{{- end -}}
{{- end -}}

{{/* The objects that the agents wrote, which `helm uninstall` leaves behind. */}}
{{- define "patroni.existing.dcs" -}}
{{- $name := print (include "patroni.scope" .) "-config" -}}
{{- $store := .Values.store -}}
{{- if not $store -}}
{{- if lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- $store = "configmaps" -}}
{{- else if dig "metadata" "labels" "application" "" (lookup "v1" "Endpoints" .Release.Namespace $name | default dict) | eq "patroni" -}}
{{- $store = "endpoints" -}}
{{- end -}}
{{- end -}}
{{- if $store -}}
store: {{ $store }}
{{- if ne .Values.leaderObject "lease" }}
lock: {{ include "patroni.existing.lockObjects" (dict "root" . "store" $store) | replace "both" "lease" | quote }}
{{- end }}
{{- end -}}
{{- end -}}

{{/* The lock for which objects exist, or nothing. Leases are read only if the installer needs permissions for them anyway. */}}
{{- define "patroni.existing.lockObjects" -}}
{{- $scope := include "patroni.scope" .root -}}
{{- $namespace := .root.Release.Namespace -}}
{{- $hasLease := false -}}
{{- if or (eq .store "endpoints") (eq .root.Values.leaderObject "lease") -}}
{{- $hasLease = lookup "coordination.k8s.io/v1" "Lease" $namespace (print $scope "-leader") | empty | not -}}
{{- end -}}
{{- $isEndpoints := eq .store "endpoints" -}}
{{- $object := lookup "v1" ($isEndpoints | ternary "Endpoints" "ConfigMap") $namespace ($isEndpoints | ternary $scope (print $scope "-leader")) -}}
{{- if dig "metadata" "annotations" "renewTime" "" ($object | default dict) -}}
{{- $hasLease | ternary "both" "store" -}}
{{- else if $hasLease -}}
lease
{{- end -}}
{{- end -}}
