{{/*
Backups (docs/backups.md). The chart configures the repository and WAL archiving. The agents create the stanza, take and expire the
backups, and restore them.
*/}}

{{/* No namespace has a dot in its name: clusters of several namespaces may share a bucket. */}}
{{- define "patroni.stanza" -}}
{{- default (printf "%s.%s" .Release.Namespace (include "patroni.scope" .)) .Values.backups.stanza -}}
{{- end -}}

{{/*
The Secret with the chart's pgBackRest settings. It has another name if backups.existingSecret has the usual one, unless that Secret
belongs to this release: Helm would then delete it, with the user's keys.
*/}}
{{- define "patroni.backupSecret" -}}
{{- $name := print (include "patroni.scope" .) "-backups" -}}
{{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-name" "" (lookup "v1" "Secret" .Release.Namespace $name | default dict) -}}
{{- $name }}{{ if and (eq $name .Values.backups.existingSecret) (ne $owner .Release.Name) }}-chart{{ end -}}
{{- end -}}

{{/*
The `backup` section of the dynamic configuration. Retention is by time, so that the full backups after restores do not expire the older
ones. The window is the one that keepFull scheduled backups cover.
*/}}
{{- define "patroni.backupSchedule" -}}
{{- with .Values.backups -}}
{{- $isInDays := eq (toString (get .settings "repo1-retention-full-type")) "time" -}}
stanza: {{ include "patroni.stanza" $ | quote }}
interval_hours: 24
hour: {{ first .hours }}
full_every_days: {{ .fullEveryDays }}
keep_days: {{ $isInDays | ternary .keepFull (mul (sub .keepFull 1) .fullEveryDays | max 1) }}
{{- end -}}
{{- end -}}

{{/* What a member must know, as a file of the Secret SCOPE-settings. */}}
{{- define "patroni.backupSettings" -}}
{{- $stanza := include "patroni.stanza" . }}
1-backups.yml: |
  postgresql:
    parameters:
      archive_mode: 'on'
      archive_command: pgbackrest --stanza={{ $stanza }} archive-push "%p"
      archive_timeout: 60s
    {{- $methods := concat (dig "postgresql" "create_replica_methods" list .Values.config) (dig "postgresql" "create_replica_methods" list .Values.dcs) }}
    {{- if has "pgbackrest" $methods }}
    pgbackrest:
      command: env PGBACKREST_STANZA={{ $stanza }} /usr/local/bin/patroni-backup replica
      keep_data: true
    {{- end }}
  backup:
    manage_stanza: true
{{- with .Values.backups.restore }}
{{- if .stanza }}
  # Used only to bootstrap a new cluster.
  bootstrap:
    method: pgbackrest
    pgbackrest:
      command: patroni recover --stanza={{ .stanza }}{{ with .time }} --target="{{ . }}"{{ end }}
        {{- with $.Values.postgresVersion }} --bin-dir=/usr/lib/postgresql/{{ . }}/bin{{ end }}
        {{- if $.Values.storage.wal.enabled }} --wal-dir={{ include "patroni.walDirectory" $ }}{{ end }}
{{- end }}
{{- end }}
{{- end -}}

{{/*
Makes pgBackRest refuse to work without a passphrase, which the chart cannot see. It is an environment variable because
backups.existingSecret might set the same option, and pgBackRest rejects an option that two files set.
*/}}
{{- define "patroni.backupCipher" -}}
{{- if and .Values.backups.enabled .Values.backups.s3.bucket (eq .Values.backups.s3.encryption "passphrase") -}}
- name: PGBACKREST_REPO1_CIPHER_TYPE
  value: aes-256-cbc
{{- end -}}
{{- end -}}

{{- define "patroni.backupMounts" -}}
- name: pgbackrest
  mountPath: /etc/pgbackrest/conf.d
{{- if .Values.backups.claimName }}
- name: backup
  mountPath: /backup
{{- end }}
{{- end -}}

{{- define "patroni.backupVolumes" -}}
- name: pgbackrest
  projected:
    defaultMode: 0440
    sources:
    - secret:
        name: {{ include "patroni.backupSecret" . | squote }}
    {{- with .Values.backups.existingSecret }}
    - secret:
        name: {{ . | quote }}
    {{- end }}
{{- with .Values.backups.claimName }}
- name: backup
  persistentVolumeClaim:
    claimName: {{ . | quote }}
{{- end }}
{{- end -}}

{{/* An idle container for `kubectl exec -c backups`, in which `patroni-backup` calls `patronictl backup`. */}}
{{- define "patroni.backupContainer" -}}
- name: backups
  image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
  securityContext: {{- include "patroni.containerSecurity" . | nindent 4 }}
  command: [sh, -c, 'trap exit TERM; sleep infinity & wait']
  env:
  - name: BACKUP_FROM
    value: agent
  - name: PATRONICTL_CONFIG_FILE
    value: /etc/patroni
  {{- include "patroni.storeVariables" . | nindent 2 }}
  {{- include "patroni.restapiVariables" . | nindent 2 }}
  - name: PGBACKREST_STANZA
    value: {{ include "patroni.stanza" . | quote }}
  {{- with include "patroni.backupCipher" . }}{{- . | nindent 2 }}{{- end }}
  # Connect over TCP, as the agent does, because pg_hba might have no rule for Unix sockets.
  - name: PGHOST
    value: localhost
  - name: PGUSER
    value: {{ .Values.superuser | quote }}
  - name: PGPASSWORD
    valueFrom:
      secretKeyRef:
        name: {{ include "patroni.secret" . | quote }}
        key: superuser-password
  resources: {{- toYaml .Values.backups.resources | nindent 4 }}
  volumeMounts:
  - name: pgdata
    mountPath: /home/postgres/pgdata
    readOnly: true
  - name: tmp
    mountPath: /tmp
  - name: settings
    mountPath: /etc/patroni
  {{- if ne (include "patroni.tls" .) "none" }}
  - name: certificates
    mountPath: /etc/certificates
  {{- end }}
  {{- include "patroni.backupMounts" . | nindent 2 }}
{{- end -}}
