{{/* PgBouncer, in every member's pod or in a Deployment. docs/pgbouncer.md explains the design and the settings. */}}

{{/* Files of the Secret SCOPE-settings. */}}
{{- define "patroni.pgbouncerSettings" -}}
{{- $settings := dict
    "listen_addr" "*" "listen_port" 6432 "unix_socket_dir" "/run/pgbouncer" "pidfile" "/run/pgbouncer/pgbouncer.pid"
    "auth_type" "scram-sha-256" "auth_file" "/run/pgbouncer/userlist.txt" "auth_user" .Values.superuser "stats_users" .Values.superuser
    "pool_mode" "transaction" "server_reset_query_always" 1 "max_client_conn" 1000 "default_pool_size" 20 "ignore_startup_parameters" "extra_float_digits"
    "server_login_retry" 0.1 "server_connect_timeout" 2 "query_wait_timeout" 70 "client_login_timeout" 70
    "tcp_keepalive" 1 "tcp_keepidle" 4 "tcp_keepintvl" 2 "tcp_keepcnt" 3 "tcp_user_timeout" 10000 -}}
{{- if ne (include "patroni.tls" .) "none" -}}
{{- $settings = merge $settings (dict
    "client_tls_sslmode" "allow" "client_tls_cert_file" "/etc/certificates/tls.crt" "client_tls_key_file" "/etc/certificates/tls.key"
    "server_tls_sslmode" "verify-ca" "server_tls_ca_file" "/etc/certificates/ca.crt") -}}
{{- end -}}
1-pgbouncer.yml: |
  postgresql:
    pooler_config: /etc/patroni/pooler.ini
    # Images for charts before 3.5.0 do not pause PgBouncer without this hook.
    before_stop: /usr/local/bin/pooler stops /etc/patroni/pooler.ini
pooler.ini: |
  [pooler]
  members = {{ include "patroni.podsService" . }}
  {{- if eq .Values.pgbouncer.mode "deployment" }}
  poolers = {{ include "patroni.scope" . }}-poolers
  {{- end }}
  socket = /run/pgbouncer/.s.PGSQL.6432
  target = /run/pgbouncer/primary.ini
  {{- if ne (include "patroni.tls" .) "none" }}
  ca = /etc/certificates/ca.crt
  {{- end }}
pgbouncer.ini: |
  [databases]
  %include /run/pgbouncer/primary.ini
  [pgbouncer]
  {{- range $name, $value := mergeOverwrite $settings .Values.pgbouncer.settings }}
  {{ $name }} = {{ kindIs "string" $value | ternary $value (toJson $value) }}
  {{- end }}
{{- end -}}

{{- define "patroni.pgbouncerContainer" -}}
- name: pgbouncer
  image: {{ .Values.pgbouncer.image | default (printf "%s:%s" .Values.image.repository .Values.image.tag) | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
  {{- if eq .Values.pgbouncer.mode "deployment" }}
  {{- /* After SIGTERM, one open transaction blocks the other clients, so PgBouncer is killed long before the grace period ends. */}}
  command: [timeout, --foreground, --kill-after=30, '0', run-pgbouncer]
  {{- /* A Service without a ready pod routes to its terminating pods. The pattern excludes a wildcard in another search domain. */}}
  {{- /* One failed lookup does not prove that the mode is unchanged, because cluster DNS caches a missing name for up to 30 s. */}}
  lifecycle:
    preStop:
      exec:
        command:
        - sh
        - -c
        - |
          failed_lookups=0
          while [ $failed_lookups -lt 35 ]; do
            if getent hosts "$0" | grep -qF .svc.; then
              pg_isready -q -h "$0" -p 6432 -U pgbouncer -d pgbouncer && break
              failed_lookups=0
            else
              failed_lookups=$((failed_lookups + 1))
            fi
            sleep 1
          done
        - '{{ include "patroni.scope" . }}-sidecars'
  {{- else }}
  command: [run-pgbouncer]
  {{- end }}
  securityContext: {{- include "patroni.containerSecurity" . | nindent 4 }}
  ports:
  - name: pgbouncer
    containerPort: 6432
    protocol: TCP
  {{- /* In a member's pod, a failed probe would also remove PostgreSQL from the Services. */}}
  {{- /* The probe does not log in to the primary, because clients must be able to connect and wait while there is none. */}}
  {{- if eq .Values.pgbouncer.mode "deployment" }}
  readinessProbe:
    exec:
      command: [sh, -c, 'test -s /run/pgbouncer/primary.ini && pg_isready -q -h /run/pgbouncer -p 6432 -U pgbouncer -d pgbouncer']
    periodSeconds: 3
    timeoutSeconds: 5
  {{- end }}
  env:
  - name: PGBOUNCER_AUTH_USER
    value: {{ .Values.superuser | quote }}
  {{- /* Images for charts before 3.4.0 do not read the volume pgbouncer-password. */}}
  - name: PGBOUNCER_AUTH_PASSWORD
    valueFrom:
      secretKeyRef:
        name: {{ include "patroni.secret" . | quote }}
        key: superuser-password
  {{- with .Values.pgbouncer.resources }}
  resources: {{- toYaml . | nindent 4 }}
  {{- end }}
  volumeMounts:
  - name: pgbouncer
    mountPath: /run/pgbouncer
  - name: pgbouncer-password
    mountPath: /etc/pgbouncer-password
  - name: settings
    mountPath: /etc/patroni
  {{- if ne (include "patroni.tls" .) "none" }}
  - name: certificates
    mountPath: /etc/certificates
  {{- end }}
{{- end -}}

{{/* Unlike an environment variable, the mounted password follows a rotation. */}}
{{- define "patroni.pgbouncerVolumes" -}}
- name: pgbouncer
  emptyDir: {}
- name: pgbouncer-password
  secret:
    secretName: {{ include "patroni.secret" . | quote }}
    defaultMode: 0440
    items:
    - {key: superuser-password, path: password}
{{- end -}}
