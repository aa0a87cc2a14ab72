{{/*
Refuses values that would stop a working cluster. Only ready pods count, so a change that repairs a cluster is never refused.
Without access to Kubernetes, nothing is checked.
*/}}
{{- define "patroni.refuseHarmfulChange" -}}
{{- $ready := list -}}
{{- range $pod := include "patroni.existing.memberPods" . | fromJsonArray -}}
{{- range dig "status" "conditions" list $pod -}}
{{- if and (eq .type "Ready") (eq .status "True") -}}{{- $ready = append $ready $pod -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if and $ready (gt (int .Values.replicas) 0) -}}
{{- range list "requireRemainingMember" "requireVolumeAccess" "requireCommonCA" "requireSamePoolerMode" -}}
{{- include (print "patroni." .) (dict "root" $ "pods" $ready) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Refuses values that would have no effect, and so would leave a cluster empty or open to every client. */}}
{{- define "patroni.refuseIgnoredValues" -}}
{{- $restore := .Values.backups.restore -}}
{{- if and $restore.time (not $restore.stanza) -}}
{{- fail "cannot use backups.restore.time without backups.restore.stanza, because a new cluster would start with an empty database. HINT: Set backups.restore.stanza to the stanza to restore from, which is NAMESPACE.SCOPE of the source cluster by default. If no restore is needed, remove backups.restore." -}}
{{- end -}}
{{- if and $restore.stanza (not .Values.backups.enabled) -}}
{{- fail "cannot use backups.restore.stanza without backups.enabled, because a new cluster would start with an empty database. HINT: Set backups.enabled to true. The restored cluster archives to its own stanza. If no restore is needed, remove backups.restore." -}}
{{- end -}}
{{- if ((.Values.config | default dict).bootstrap | default dict).pg_hba -}}
{{- fail "cannot use config.bootstrap.pg_hba, because the pg_hba of the dynamic configuration replaces these rules. HINT: Move the rules to dcs.postgresql.pg_hba, with \"local all all peer\" as the first line." -}}
{{- end -}}
{{- end -}}

{{/* The members that leave can wait for a successor only during their grace period. */}}
{{- define "patroni.requireRemainingMember" -}}
{{- $replicas := int .root.Values.replicas -}}
{{- $isOK := ge $replicas (int (include "patroni.existing" .root | fromJson).replicas) -}}
{{- range .pods -}}
{{- $isOK = or $isOK (lt (regexFind "[0-9]+$" .metadata.name | int) $replicas) -}}
{{- end -}}
{{- if not $isOK -}}
{{- printf "cannot scale down to %d, because none of the pods that would remain is ready, and the cluster would have no leader. HINT: Wait until the pod %s-0 is ready." $replicas (include "patroni.scope" .root) | fail -}}
{{- end -}}
{{- end -}}

{{/* Kubernetes grants access to the files of another UID only if the fsGroup changes. */}}
{{- define "patroni.requireVolumeAccess" -}}
{{- $values := .root.Values -}}
{{- $isOK := or $values.openshift (not $values.storage.persistent) -}}
{{- range .pods -}}
{{- $old := .spec.securityContext | default dict -}}
{{- $isOK = or $isOK (eq (int $old.runAsUser) (int $values.user)) (ne (int $old.fsGroup) (int $values.group)) -}}
{{- end -}}
{{- if not $isOK -}}
{{- fail "cannot change user without group, because the pods could not open their data directories. HINT: Change group too." -}}
{{- end -}}
{{- end -}}

{{/* The PgBouncers of chart 3.4.0 would leave the Service before those of the other mode are ready. */}}
{{- define "patroni.requireSamePoolerMode" -}}
{{- $root := .root -}}
{{- $service := lookup "v1" "Service" $root.Release.Namespace (print (include "patroni.scope" $root) "-pooler") -}}
{{- if and $root.Values.pgbouncer.enabled $service (not (kindIs "string" (first $service.spec.ports).targetPort)) -}}
{{- $mode := eq (dig "spec" "selector" "app.kubernetes.io/name" "" $service) "patroni-pooler" | ternary "deployment" "sidecar" -}}
{{- if ne $mode $root.Values.pgbouncer.mode -}}
{{- printf "cannot change pgbouncer.mode together with the chart's version, because PgBouncer's clients would be refused until the new pods are ready. HINT: Upgrade with pgbouncer.mode: %s, and change the mode when all pods have restarted." $mode | fail -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* During the rollout, pods with the old and the new Secret must authenticate each other, or no switchover is possible. */}}
{{- define "patroni.requireCommonCA" -}}
{{- $root := .root -}}
{{- $source := include "patroni.tls" $root -}}
{{- if and (ne $source "none") (gt (int $root.Values.replicas) 1) -}}
{{- $name := include "patroni.certificates" $root -}}
{{- $mounted := list -}}
{{- range .pods -}}
{{- range .spec.volumes -}}{{- if eq .name "certificates" -}}{{- $mounted = append $mounted .secret.secretName -}}{{- end -}}{{- end -}}
{{- end -}}
{{- if and $mounted (not (has $name $mounted)) -}}
{{- $old := include "patroni.authorities" (dict "root" $root "secret" (first $mounted)) | fromJsonArray -}}
{{- $new := include "patroni.authorities" (dict "root" $root "secret" $name) | fromJsonArray -}}
{{- $isOK := or (empty $old) (and (empty $new) (ne $source "chart")) -}}
{{- range $new -}}{{- $isOK = or $isOK (has . $old) -}}{{- end -}}
{{- if not $isOK -}}
{{- printf "cannot change the certificate from the Secret %q to %q, because it has a different CA, and the members could not switch over during the rollout. HINT: Put both CA certificates into ca.crt of both Secrets, or first turn off TLS as described under \"Certificates\" in docs/kubernetes-operations.md." (first $mounted) $name | fail -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The certificates in the `ca.crt` of a Secret, as a JSON array. */}}
{{- define "patroni.authorities" -}}
{{- $pem := lookup "v1" "Secret" .root.Release.Namespace .secret | default dict | dig "data" "ca.crt" "" | b64dec | nospace -}}
{{- regexFindAll "BEGINCERTIFICATE-----[^-]+" $pem -1 | default list | toJson -}}
{{- end -}}
