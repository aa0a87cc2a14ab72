{{/* A role's name as a field of `pg_hba`. */}}
{{- define "patroni.hbaRole" -}}
{{- regexMatch `^[-\w]+$` . | ternary . (replace `"` `""` . | printf `"%s"`) -}}
{{- end -}}

{{/* The lines of the `pg_hba` that the values enforce, as a JSON array. The local configuration takes precedence. */}}
{{- define "patroni.hbaLines" -}}
{{- $lines := list -}}
{{- range list (include "patroni.appliedDcs" . | fromJson) (.Values.config | default dict) -}}
{{- with (.postgresql | default dict).pg_hba -}}{{- $lines = join "\n" . | splitList "\n" -}}{{- end -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}

{{/*
PgBouncer reads the passwords as the superuser. The agents admit that role only from the members, and the addresses of a Deployment's
pods are unknown, so the values need a rule. A line that this template cannot interpret counts as one.
*/}}
{{- define "patroni.requirePoolerAccess" -}}
{{- $lines := include "patroni.hbaLines" . | fromJsonArray -}}
{{- $isOK := empty $lines -}}
{{- range $name, $_ := .Values.pgbouncer.settings -}}{{- $isOK = or $isOK (hasPrefix "auth_" $name) -}}{{- end -}}
{{- range $lines -}}
{{- $line := regexReplaceAll `,\s+` (regexReplaceAll `#.*` . "") "," | trim -}}
{{- $fields := regexSplit `\s+` $line -1 -}}
{{- $isOK = or $isOK (regexMatch `^\s*include|["\\@]` .) -}}
{{- if and (hasPrefix "host" $line) (ge (len $fields) 5) (ne (rest $fields | first | toString) "replication") (ne (last $fields) "reject") -}}
{{- range index $fields 2 | splitList "," -}}
{{- $isOK = or $isOK (has . (list "all" $.Values.superuser)) (regexMatch `^[+/]` .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if not $isOK -}}
{{- $type := eq (include "patroni.tls" .) "none" | ternary "host" "hostssl" -}}
{{- printf "pg_hba has no rule for the role %q, so PgBouncer could not read the passwords, and would reject every login. HINT: Add \"%s DATABASE %s POD_NETWORK scram-sha-256\" for each pooled database and for the database postgres." .Values.superuser $type .Values.superuser | fail -}}
{{- end -}}
{{- end -}}

{{/*
Not empty if a `hostssl` rule exists although the chart does not enable TLS. That is not refused, because other rules might admit
the clients, or the values might provide a certificate in another way.
*/}}
{{- define "patroni.hasUnusableTLSRule" -}}
{{- if eq (include "patroni.tls" .) "none" -}}
{{- range include "patroni.hbaLines" . | fromJsonArray -}}
{{- if regexMatch `^\s*hostssl\s` . -}}yes{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
