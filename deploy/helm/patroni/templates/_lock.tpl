{{/*
The leader lock from now on: `store` (an object of the kind that `store` specifies), `lease`, or `both` while a cluster migrates.
A member that uses only the old lock must never run at the same time as one that uses only the Lease, so the lock of the existing
cluster takes precedence over the values.
*/}}
{{- define "patroni.lock" -}}
{{- $existing := include "patroni.existing" . | fromJson -}}
{{- $lock := $existing.lock | default "" -}}
{{- $wanted := eq .Values.leaderObject "lease" -}}
{{- if and $wanted .Values.changesOver -}}
both
{{- else if not $lock -}}
{{- /* Without access to Kubernetes, a cluster might exist although none was found, so the Lease is not a safe default. */ -}}
{{- $isDeprecated := and (eq (include "patroni.store" .) "endpoints") (semverCompare ">=1.33-0" .Capabilities.KubeVersion.Version) -}}
{{- if or $wanted (and $isDeprecated (include "patroni.isOnline" .)) }}lease{{ else }}store{{ end -}}
{{- else if eq $lock "both" -}}
{{- /* The old lock is dropped only after every pod has been restarted with both. */ -}}
{{- $wanted | ternary ($existing.isRolledOut | default false | ternary "lease" "both") "store" -}}
{{- else if eq $lock "lease" -}}
lease
{{- else -}}
{{- $wanted | ternary "both" "store" -}}
{{- end -}}
{{- end -}}
