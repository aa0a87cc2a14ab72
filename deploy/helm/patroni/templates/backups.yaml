{{- include "patroni.complete" . -}}
{{- with .Values.backups }}
{{- if .enabled }}
{{- $stanza := include "patroni.stanza" $ }}
{{- if eq (empty .s3.bucket) (empty .claimName) }}
{{- fail "backups require exactly one repository: set either backups.s3.bucket or backups.claimName" }}
{{- end }}
{{- if and .s3.bucket (not .s3.encryption) }}
{{- fail "backups.s3.encryption is required. HINT: Set it to \"passphrase\", and put repo1-cipher-pass into backups.existingSecret. To store the backups unencrypted, or if the existing repository is unencrypted, set it to \"none\"." }}
{{- end }}
{{- $hasPassphrase := or .existingSecret (get .settings "repo1-cipher-pass") (toJson $.Values.env | contains "PGBACKREST_REPO1_CIPHER_PASS") }}
{{- if and (include "patroni.backupCipher" $) (not $hasPassphrase) }}
{{- fail "backups.s3.encryption is \"passphrase\", but there is no passphrase. HINT: Set backups.existingSecret to a Secret whose configuration file sets repo1-cipher-pass." }}
{{- end }}
{{- if dig "backup" "repository" "" $.Values.dcs }}
{{- fail "cannot use dcs.backup.repository together with backups.enabled. HINT: Remove one of the two." }}
{{- end }}
{{- if eq .restore.stanza $stanza }}
{{- fail "a restored cluster cannot archive to the stanza that it is restored from. Install it under another name, or set backups.stanza" }}
{{- end }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace .claimName | default dict }}
{{- if and .claimName $claim.spec (gt (int $.Values.replicas) 1) (not (has "ReadWriteMany" (dig "spec" "accessModes" list $claim))) }}
{{- fail (printf "the backup volume %s is not ReadWriteMany, but members on every node must write to it. Use a ReadWriteMany volume, or set backups.s3" .claimName) }}
{{- end }}
# pgBackRest reads this in addition to backups.existingSecret. It is a Secret because the agent owns ConfigMaps with these labels.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "patroni.backupSecret" $ | squote }}
  labels: {{- include "patroni.labels" $ | nindent 4 }}
stringData:
  chart.conf: |
    [global]
    {{- if .claimName }}
    repo1-path=/backup
    {{- else }}
    repo1-type=s3
    repo1-path=/pgbackrest
    repo1-s3-bucket={{ .s3.bucket }}
    repo1-s3-endpoint={{ required "backups.s3.endpoint is required. HINT: Set it to the host name, without https://." .s3.endpoint }}
    repo1-s3-region={{ .s3.region }}
    repo1-s3-uri-style={{ .s3.uriStyle }}
    {{- end }}
    repo1-retention-full={{ .keepFull }}
    repo1-bundle=y
    start-fast=y
    compress-type=zst
    log-level-file=off
    log-level-console=warn
    {{- range $name, $value := .settings }}
    {{ $name }}={{ kindIs "string" $value | ternary $value (int64 $value) }}
    {{- end }}

    [global:backup]
    log-level-console=info
    {{- range compact (list $stanza .restore.stanza) }}

    [{{ . }}]
    pg1-path=/home/postgres/pgdata/pgroot/data
    {{- end }}
{{- end }}
{{- end }}
