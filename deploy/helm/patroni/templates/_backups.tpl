{{/*
Backups with pgBackRest (docs/backups.md). Members archive, and copy themselves, out of and into the repository directly; a container
beside each one asks whether a backup is due, and makes it where the primary is.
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

{{/* What a member must know, as a file of the Secret SCOPE-settings. */}}
{{- define "patroni.backupSettings" -}}
{{- $stanza := include "patroni.stanza" . }}
1-backups.yml: |
  postgresql:
    parameters:
      archive_mode: 'on'
      archive_command: pgbackrest --stanza={{ $stanza }} archive-push "%p"
      archive_timeout: 60s
    recovery_conf:
      restore_command: pgbackrest --stanza={{ $stanza }} archive-get %f "%p"
    create_replica_methods: [pgbackrest, basebackup]
    pgbackrest:
      command: env PGBACKREST_STANZA={{ $stanza }} /usr/local/bin/patroni-backup replica
      keep_data: true
{{- with .Values.backups.restore }}
{{- if .stanza }}
  # Used only to bootstrap a new cluster.
  bootstrap:
    method: pgbackrest
    pgbackrest:
      command: pgbackrest --stanza={{ .stanza }}{{ with .time }} --type=time --target="{{ . }}" --target-action=promote{{ end }} restore
      no_params: true
      keep_existing_recovery_conf: true
{{- end }}
{{- end }}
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

{{- define "patroni.backupContainer" -}}
{{- $full := sub (mul 24 .Values.backups.fullEveryDays) 8 -}}
- name: backups
  image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
  securityContext: {{- include "patroni.containerSecurity" . | nindent 4 }}
  command:
  - sh
  - -c
  # The first backup starts immediately. A failed backup is retried after ten minutes.
  - |
    trap exit TERM
    while :; do
        patroni-backup full inf & wait $!
        case ' {{ join " " .Values.backups.hours }} ' in *" $(date -u +%-H) "*)
            { patroni-backup full {{ $full }} && patroni-backup diff 20; } & wait $!
        esac
        sleep 600 & wait $!
    done
  env:
  - name: BACKUP_FROM
    value: primary
  - name: PGBACKREST_STANZA
    value: {{ include "patroni.stanza" . | quote }}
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
  {{- include "patroni.backupMounts" . | nindent 2 }}
{{- end -}}
