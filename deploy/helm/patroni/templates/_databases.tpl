{{/* The value `roles` as JSON, with the defaults filled in. It fails if `roles` or `databases` is inconsistent. */}}
{{- define "patroni.roles" -}}
{{- $scope := include "patroni.scope" . -}}
{{- $builtIn := list .Values.superuser .Values.replicationUser .Values.adminUser -}}
{{- $taken := list $scope (include "patroni.secret" .) (print $scope "-settings") (print $scope "-tls") (print $scope "-backups") -}}
{{- $roles := list -}}
{{- $names := list -}}
{{- range $index, $role := deepCopy .Values.roles -}}
{{- include "patroni.requireIdentifier" .name -}}
{{- if has .name (concat $builtIn $names) -}}
{{- printf "role %q is listed twice, or is the superuser, replicationUser or adminUser" .name | fail -}}
{{- end -}}
{{- $names = append $names .name -}}
{{- $secret := tpl (.secretName | default "") $ | default (printf "%s-role-%s" $scope (lower .name | replace "_" "-")) -}}
{{- if not (regexMatch "^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$" $secret) -}}
{{- printf "%q is not a valid name for the Secret of role %q. HINT: Set the role's secretName." $secret .name | fail -}}
{{- end -}}
{{- if .existingSecret -}}
{{- $_ := set $role "existingSecret" (tpl .existingSecret $) -}}
{{- $_ := set $role "passwordVariable" (printf "ROLE_PASSWORD_%d" $index) -}}
{{- else if .passwordKey -}}
{{- printf "passwordKey of role %q requires existingSecret" .name | fail -}}
{{- end -}}
{{- if or (has $secret $taken) (eq $secret (.existingSecret | default "")) -}}
{{- printf "the name %q for the Secret of role %q is already in use. HINT: Set the role's secretName." $secret .name | fail -}}
{{- end -}}
{{- $taken = append $taken $secret -}}
{{- $_ := set $role "secretName" $secret -}}
{{- range $.Values.databases -}}
{{- if and (not $role.database) (eq (.owner | default "") $role.name) -}}{{- $_ := set $role "database" .name -}}{{- end -}}
{{- end -}}
{{- $_ := set $role "database" (coalesce .database (first $.Values.databases | default dict).name "postgres") -}}
{{- $roles = append $roles $role -}}
{{- end -}}
{{- $databases := list -}}
{{- range .Values.databases -}}
{{- include "patroni.requireIdentifier" .name -}}
{{- if has .name $databases -}}{{- printf "database %q is listed twice" .name | fail -}}{{- end -}}
{{- $databases = append $databases .name -}}
{{- if and .owner (not (has .owner (concat $builtIn $names))) -}}
{{- printf "the owner %q of database %q is not in roles. HINT: Add {name: %s} to roles." .owner .name (quote .owner) | fail -}}
{{- end -}}
{{- end -}}
{{- toJson $roles -}}
{{- end -}}

{{/* PostgreSQL would truncate a longer name, which could then equal another one. `len` counts bytes. */}}
{{- define "patroni.requireIdentifier" -}}
{{- if gt (len .) 63 -}}{{- printf "the name %q is longer than 63 bytes" . | fail -}}{{- end -}}
{{- end -}}
