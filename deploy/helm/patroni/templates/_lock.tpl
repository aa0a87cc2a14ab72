{{/*
The leader lock from now on: `store` (an object of the kind that `store` specifies), `lease`, or `both`. A member that uses only the old
lock must never run at the same time as one that uses only the Lease, so the lock of the existing cluster takes precedence over the values.

With `store: endpoints`, the default is `both`, because it is the only lock that is safe without knowledge of the existing cluster: earlier
charts chose either of the others. A Role that the chart does not manage might lack the permissions for it.
*/}}
{{- define "patroni.lock" -}}
{{- $existing := include "patroni.existing" . | fromJson -}}
{{- $lock := $existing.lock | default "" -}}
{{- $hasSlices := semverCompare ">=1.21-0" .Capabilities.KubeVersion.Version -}}
{{- $default := and (eq (include "patroni.store" .) "endpoints") $hasSlices .Values.rbac.create | ternary "both" "store" -}}
{{- if ne .Values.leaderObject "lease" -}}
{{- if or (eq $lock "store") (and (eq $lock "lease") (eq $default "store")) }}{{ $lock }}{{ else }}{{ $default }}{{ end -}}
{{- else if or .Values.changesOver (eq $lock "store") (and (eq $lock "both") (not $existing.isRolledOut)) -}}
{{- /* The old lock is dropped only after every pod has been restarted with both. */ -}}
both
{{- else -}}
lease
{{- end -}}
{{- end -}}
