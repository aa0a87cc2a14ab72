{{- include "patroni.complete" . -}}
{{- $scope := include "patroni.scope" . }}
{{- $secret := include "patroni.secret" . }}
{{- $tls := ne (include "patroni.tls" .) "none" }}
{{- $scheme := $tls | ternary "HTTPS" "HTTP" }}
{{- $image := printf "%s:%s" .Values.image.repository .Values.image.tag }}
{{- $existing := include "patroni.existing" . | fromJson }}
{{- if and $existing.store (ne ($existing.store | default "") (include "patroni.store" .)) }}
{{- fail "cannot change `store` for a running cluster, because its members would no longer see each other. Remove `store` from the values to keep the current setting" }}
{{- end }}
{{- $labels := include "patroni.roleLabels" . | fromJson }}
{{- include "patroni.refuseHarmfulChange" . }}
{{- $hasSidecar := and .Values.pgbouncer.enabled (eq .Values.pgbouncer.mode "sidecar") }}
{{- $wal := .Values.storage.wal }}
{{- if and $wal.enabled (not .Values.storage.persistent) }}
{{- fail "storage.wal.enabled requires storage.persistent" }}
{{- end }}
{{- if and $existing.walVolume (not $wal.enabled) }}
{{- fail "cannot remove the WAL volume of an existing cluster, because its members could not start. HINT: Set storage.wal.enabled to true." }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $scope | quote }}
  labels: {{- include "patroni.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "patroni.podsService" . | quote }}
  # After a full outage, the pods must start in parallel, because the member that can become leader might be any of them.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ .Values.updateStrategy | quote }}
  selector:
    matchLabels: {{- include "patroni.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "patroni.selector" . | nindent 8 }}
        {{- if $hasSidecar }}{{- include "patroni.clientLabel" . | nindent 8 }}{{- end }}
        {{- with .Values.podLabels }}{{- toYaml . | nindent 8 }}{{- end }}
      annotations:
        # Restarts the pods when `config` changes. A change to `dcs` requires no restart.
        patroni/config: {{ toYaml .Values.config | sha256sum | trunc 16 | quote }}
        {{- if $hasSidecar }}
        patroni/pgbouncer: {{ include "patroni.pgbouncerSettings" . | sha256sum | trunc 16 | quote }}
        {{- else if .Values.pgbouncer.enabled }}
        patroni/pgbouncer: deployment
        {{- end }}
        {{- with .Values.podAnnotations }}{{- toYaml . | nindent 8 }}{{- end }}
    spec:
      serviceAccountName: {{ include "patroni.serviceAccount" . | quote }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- include "patroni.placement" . | nindent 6 }}
      securityContext: {{- include "patroni.podSecurity" . | nindent 8 }}
      initContainers:
      # The volume's mount point belongs to root, so the data directory is a private subdirectory.
      - name: data-directory
        image: {{ $image | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
        command:
        - sh
        - -ec
        # It does not create the data directory, which is absent while a restore or an upgrade is replacing it.
        - |
          {{- if or .Values.backups.enabled $wal.enabled }}
          [ -e /usr/local/bin/apply-databases ] || { echo 'backups and storage.wal require an image for chart 3.3.0 or later'; exit 1; }
          {{- end }}
          {{- with .Values.postgresVersion }}
          [ -d /usr/lib/postgresql/{{ . }} ] || [ -e /home/postgres/pgdata/pgroot/data/PG_VERSION ] ||
            { echo "postgresVersion is {{ . }}, but the image has only these versions:" `ls /usr/lib/postgresql`; exit 1; }
          {{- end }}
          {{- include "patroni.prepareDataDirectory" . | nindent 10 }}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext: {{- include "patroni.containerSecurity" . | nindent 10 }}
        {{- /* An init container runs before the others, so the same resources add nothing to those of the pod. */}}
        {{- with .Values.resources }}
        resources: {{- toYaml . | nindent 10 }}
        {{- end }}
        volumeMounts:
        - name: pgdata
          mountPath: /home/postgres/pgdata
      {{- if .Values.siteFromZone }}{{- include "patroni.siteContainer" . | nindent 6 }}{{- end }}
      {{- with .Values.extraInitContainers }}{{- toYaml . | nindent 6 }}{{- end }}
      containers:
      - name: patroni
        image: {{ $image | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy | quote }}
        securityContext: {{- include "patroni.containerSecurity" . | nindent 10 }}
        ports:
        - name: patroni
          containerPort: 8008
          protocol: TCP
        - name: postgresql
          containerPort: 5432
          protocol: TCP
        readinessProbe:
          httpGet:
            scheme: {{ $scheme | quote }}
            path: /readiness
            port: 8008
          periodSeconds: 2
          timeoutSeconds: 3
          failureThreshold: 3
        # The REST API does not start until the member has reached the API server.
        startupProbe:
          httpGet:
            scheme: {{ $scheme | quote }}
            path: /liveness
            port: 8008
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3600
        livenessProbe:
          httpGet:
            scheme: {{ $scheme | quote }}
            path: /liveness
            port: 8008
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        env:
        - name: PATRONI_KUBERNETES_POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        {{- include "patroni.storeVariables" . | nindent 8 }}
        - name: PATRONI_KUBERNETES_LEADER_LABEL_VALUE
          value: {{ $labels.leader | quote }}
        - name: PATRONI_KUBERNETES_STANDBY_LEADER_LABEL_VALUE
          value: {{ $labels.standbyLeader | quote }}
        - name: PATRONI_KUBERNETES_FOLLOWER_LABEL_VALUE
          value: {{ $labels.follower | quote }}
        - name: PATRONI_SUPERUSER_USERNAME
          value: {{ .Values.superuser | quote }}
        - name: PATRONI_SUPERUSER_PASSWORD
          valueFrom:
            secretKeyRef:
              name: {{ $secret | quote }}
              key: superuser-password
        - name: PATRONI_REPLICATION_USERNAME
          value: {{ .Values.replicationUser | quote }}
        - name: PATRONI_REPLICATION_PASSWORD
          valueFrom:
            secretKeyRef:
              name: {{ $secret | quote }}
              key: replication-password
        {{- if .Values.adminUser }}
        - name: PATRONI_ADMIN_USERNAME
          value: {{ .Values.adminUser | quote }}
        - name: PATRONI_ADMIN_PASSWORD
          valueFrom:
            secretKeyRef:
              name: {{ $secret | quote }}
              key: admin-password
        {{- end }}
        {{- include "patroni.restapiVariables" . | nindent 8 }}
        {{- with .Values.postgresVersion }}
        - name: PATRONI_POSTGRESQL_BIN_DIR
          value: /usr/lib/postgresql/{{ . }}/bin
        {{- end }}
        {{- if $wal.enabled }}
        - name: PATRONI_WAL_DIR
          value: {{ include "patroni.walDirectory" . }}
        {{- end }}
        {{- with include "patroni.backupCipher" . }}{{- . | nindent 8 }}{{- end }}
        - name: PATRONI_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: PATRONI_POSTGRESQL_DATA_DIR
          value: /home/postgres/pgdata/pgroot/data
        - name: PATRONI_POSTGRESQL_PGPASS
          value: /run/patroni/pgpass
        - name: PATRONI_POSTGRESQL_LISTEN
          value: '*:5432'
        - name: PATRONI_RESTAPI_LISTEN
          value: '*:8008'
        {{- with .Values.env }}{{- toYaml . | nindent 8 }}{{- end }}
        {{- with .Values.resources }}
        resources: {{- toYaml . | nindent 10 }}
        {{- end }}
        volumeMounts:
        - name: pgdata
          mountPath: /home/postgres/pgdata
        {{- if $wal.enabled }}
        - name: pgwal
          mountPath: /home/postgres/pgwal
        {{- end }}
        - name: run
          mountPath: /run/patroni
        - name: socket
          mountPath: /run/postgresql
        - name: tmp
          mountPath: /tmp
        - name: shm
          mountPath: /dev/shm
        - name: settings
          mountPath: /etc/patroni
        {{- if $tls }}
        - name: certificates
          mountPath: /etc/certificates
        {{- end }}
        {{- if .Values.backups.enabled }}{{- include "patroni.backupMounts" . | nindent 8 }}{{- end }}
        {{- with .Values.extraVolumeMounts }}{{- toYaml . | nindent 8 }}{{- end }}
      {{- if $hasSidecar }}
      {{- include "patroni.pgbouncerContainer" . | nindent 6 }}
      {{- end }}
      {{- if .Values.backups.enabled }}{{- include "patroni.backupContainer" . | nindent 6 }}{{- end }}
      {{- with .Values.extraContainers }}{{- toYaml . | nindent 6 }}{{- end }}
      volumes:
      {{- if not .Values.storage.persistent }}
      - name: pgdata
        emptyDir: {}
      {{- end }}
      - name: run
        emptyDir: {}
      - name: socket
        emptyDir: {}
      - name: tmp
        emptyDir: {}
      {{- if $hasSidecar }}
      {{- include "patroni.pgbouncerVolumes" . | nindent 6 }}
      {{- end }}
      - name: shm
        emptyDir:
          medium: Memory
          sizeLimit: {{ .Values.sharedMemory | quote }}
      - name: settings
        secret:
          secretName: '{{ $scope }}-settings'
      {{- if $tls }}
      - name: certificates
        secret:
          secretName: {{ include "patroni.certificates" . | quote }}
          # PostgreSQL rejects a world-readable key.
          defaultMode: 0440
      {{- end }}
      {{- if .Values.backups.enabled }}{{- include "patroni.backupVolumes" . | nindent 6 }}{{- end }}
      {{- with .Values.extraVolumes }}{{- toYaml . | nindent 6 }}{{- end }}
  {{- if .Values.storage.persistent }}
  volumeClaimTemplates:
  - metadata:
      name: pgdata
      labels: {{- include "patroni.selector" . | nindent 8 }}
    spec:
      accessModes: {{- toYaml .Values.storage.accessModes | nindent 6 }}
      {{- with .Values.storage.className }}
      storageClassName: {{ . | quote }}
      {{- end }}
      resources:
        requests:
          storage: {{ .Values.storage.size | quote }}
  {{- if $wal.enabled }}
  - metadata:
      name: pgwal
      labels: {{- include "patroni.selector" . | nindent 8 }}
    spec:
      accessModes: {{- toYaml .Values.storage.accessModes | nindent 6 }}
      {{- with $wal.className | default .Values.storage.className }}
      storageClassName: {{ . | quote }}
      {{- end }}
      resources:
        requests:
          storage: {{ $wal.size | quote }}
  {{- end }}
  {{- end }}
