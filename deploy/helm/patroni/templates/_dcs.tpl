{{/*
The dynamic configuration. Its key `helm_chart` records the settings that came from the values, so that the Job can restore a setting
that the values no longer contain.
*/}}

{{/* The settings from the values, as JSON. Operators change `pause` and `standby_cluster` at run time. */}}
{{- define "patroni.appliedDcs" -}}
{{- $dcs := .Values.applyDcs | ternary (omit .Values.dcs "standby_cluster" "pause") dict | deepCopy -}}
{{- if .Values.backups.enabled -}}
{{- $_ := set $dcs "backup" (mergeOverwrite (include "patroni.backupSchedule" . | fromYaml) (.Values.dcs.backup | default dict)) -}}
{{- end -}}
{{- toJson $dcs -}}
{{- end -}}

{{/* The settings of a new cluster without `dcs`. Those under `postgresql`, except `pg_hba`, come from the image's entrypoint. */}}
{{- define "patroni.defaultDcs" -}}
{{- $method := "scram-sha-256" -}}
{{- range .Values.env }}{{ if and (eq .name "PATRONI_HBA_METHOD") .value }}{{ $method = .value }}{{ end }}{{ end -}}
{{- $tls := ne (include "patroni.tls" .) "none" -}}
synchronous_mode: quorum
manage_synchronized_standby_slots: true
sealed_failover_silence: 2
postgresql:
  use_pg_rewind: true
  max_slot_wal_keep_percent: 25
  pg_hba:
  {{- if $tls }}
  - {{ printf "hostnossl all %s all reject" (include "patroni.hbaRole" .Values.superuser) | quote }}
  {{- end }}
  - local all all peer
  - {{ print "host all all all " $method | quote }}
  - {{ printf "%s replication %s all %s" ($tls | ternary "hostssl" "host") (include "patroni.hbaRole" .Values.replicationUser) $method | quote }}
{{- end -}}

{{- define "patroni.memberNames" -}}
{{- $names := list -}}
{{- range until (int .Values.replicas) }}{{ $names = append $names (printf "%s-%d" (include "patroni.scope" $) .) }}{{ end -}}
{{- toJson $names -}}
{{- end -}}

{{/* The Job's input, as JSON. An image for a chart before 3.5.0 merges it like any other file. */}}
{{- define "patroni.jobDcs" -}}
{{- $dcs := include "patroni.appliedDcs" . | fromJson -}}
{{- if .Values.applyDcs -}}
{{- $_ := set $dcs "helm_chart" (dict "members" (include "patroni.memberNames" . | fromJsonArray) "defaults" (include "patroni.defaultDcs" . | fromYaml)) -}}
{{- else -}}
{{- /* Without `defaults`, the Job only merges. The record lets a later Job remove `backup`. */ -}}
{{- $_ := set $dcs "helm_chart" (dict "members" nil "applied" (deepCopy $dcs)) -}}
{{- end -}}
{{- toJson $dcs -}}
{{- end -}}

{{/* The dynamic configuration of a new cluster. The Job does not apply these defaults, so an existing cluster keeps its own. */}}
{{- define "patroni.initialDcs" -}}
{{- $applied := include "patroni.appliedDcs" . | fromJson -}}
{{- $dcs := mergeOverwrite (deepCopy .Values.dcs) (deepCopy $applied) -}}
{{- $defaults := include "patroni.defaultDcs" . | fromYaml -}}
{{- include "patroni.fill" (dict "into" $dcs "from" (set $defaults "postgresql" (pick $defaults.postgresql "pg_hba"))) -}}
{{- if .Values.applyDcs -}}
{{- $_ := set $dcs "helm_chart" (dict "members" (include "patroni.memberNames" . | fromJsonArray) "applied" $applied) -}}
{{- else if $applied -}}
{{- $_ := set $dcs "helm_chart" (dict "applied" $applied) -}}
{{- end -}}
{{- toYaml $dcs -}}
{{- end -}}
