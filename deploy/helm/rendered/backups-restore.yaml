# Rendered by scripts/render-charts from chart f0d089980ad2840d
---
# Source: patroni/templates/apply-dcs.yaml
# Brings `dcs` to the running cluster. A Job can't be changed, so each that differs has a name of its own; it tries again until
# the cluster is there. Its pod has none of the cluster's labels, for it is no member.
apiVersion: batch/v1
kind: Job
metadata:
  name: 'demo-dcs-811196a2'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: patroni-dcs
      annotations:
        patroni/dcs: "a5db52e8d65a1886"
    spec:
      restartPolicy: OnFailure
      serviceAccountName: "demo"
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        # Not at every start: on a large volume that takes minutes.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: patronictl
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        command: [patronictl, edit-config, --force, --apply, /etc/patroni/dcs.json]
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        env:
        - name: PATRONICTL_CONFIG_FILE
          value: /etc/patroni
        - name: PATRONI_SCOPE
          value: "demo"
        - name: PATRONI_KUBERNETES_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
          value: "false"
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: "false"
        - name: PATRONI_KUBERNETES_LABELS
          value: '{application: patroni, cluster-name: demo}'
        resources:
          requests:
            cpu: 10m
            memory: 64Mi
        volumeMounts:
        - name: settings
          mountPath: /etc/patroni
      volumes:
      - name: settings
        secret:
          secretName: 'demo-settings'
---
# Source: patroni/templates/backups.yaml
# pgBackRest reads this beside the *.conf of backups.existingSecret. ConfigMaps with these labels are patroni's own.
apiVersion: v1
kind: Secret
metadata:
  name: 'demo-backups'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
stringData:
  chart.conf: |
    [global]
    repo1-path=/backup
    repo1-retention-full=2
    repo1-bundle=y
    start-fast=y
    compress-type=zst
    log-level-file=off
    log-level-console=warn

    [global:backup]
    log-level-console=info

    [databases.demo]
    pg1-path=/home/postgres/pgdata/pgroot/data

    [databases.shop]
    pg1-path=/home/postgres/pgdata/pgroot/data
---
# Source: patroni/templates/policies.yaml
# policy/v1 is there from Kubernetes 1.21 on, v1beta1 until 1.24.
apiVersion: "policy/v1"
kind: PodDisruptionBudget
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      application: patroni
      cluster-name: "demo"
---
# Source: patroni/templates/rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
rules:
- apiGroups: ['']
  resources: ["configmaps"]
  # delete and deletecollection: only for `patronictl remove`
  verbs: [create, get, list, patch, update, watch, delete, deletecollection]
- apiGroups: ['']
  resources: [pods]
  verbs: [get, list, patch, update, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "demo"
subjects:
- kind: ServiceAccount
  name: "demo"
  namespace: "databases"
---
# Source: patroni/templates/services.yaml
# Writes go here.
apiVersion: v1
kind: Service
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
spec:
  type: "ClusterIP"
  selector:
    application: patroni
    cluster-name: "demo"
    role: "primary"
  ports:
  - port: 5432
    targetPort: 5432
    protocol: TCP
---
# Reads may go here.
apiVersion: v1
kind: Service
metadata:
  name: 'demo-repl'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
  annotations:
    patroni/cluster: '{"bypass":false,"lock":"store","podsService":"demo-members","restapiUser":true,"store":"configmaps","tls":false}'
spec:
  type: ClusterIP
  selector:
    application: patroni
    cluster-name: "demo"
    role: "replica"
  ports:
  - port: 5432
    targetPort: 5432
    protocol: TCP
---
# Gives every pod a name of its own.
apiVersion: v1
kind: Service
metadata:
  name: "demo-members"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    application: patroni
    cluster-name: "demo"
  ports:
  - name: postgresql
    port: 5432
    targetPort: 5432
    protocol: TCP
  - name: patroni
    port: 8008
    targetPort: 8008
    protocol: TCP
---
# Source: patroni/templates/settings.yaml
# The entrypoint lays the *.yml of this Secret over the image's configuration, in the order of their names.
apiVersion: v1
kind: Secret
metadata:
  name: 'demo-settings'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
  annotations:
    patroni/cluster: '{"bypass":false,"lock":"store","podsService":"demo-members","restapiUser":true,"store":"configmaps","tls":false}'
type: Opaque
stringData:
  1-chart.yml: |
    bootstrap:
      dcs:
        failsafe_mode: true
  
  1-backups.yml: |
    postgresql:
      parameters:
        archive_mode: 'on'
        archive_command: pgbackrest --stanza=databases.demo archive-push "%p"
        archive_timeout: 60s
      recovery_conf:
        restore_command: pgbackrest --stanza=databases.demo archive-get %f "%p"
      create_replica_methods: [pgbackrest, basebackup]
      pgbackrest:
        command: env PGBACKREST_STANZA=databases.demo /usr/local/bin/patroni-backup replica
        keep_data: true
    # Asked only while there is no cluster yet.
    bootstrap:
      method: pgbackrest
      pgbackrest:
        command: pgbackrest --stanza=databases.shop --type=time --target="2026-12-17 03:14:00+00" --target-action=promote restore
        no_params: true
        keep_existing_recovery_conf: true
  # For `patronictl edit-config --apply`. Without what is somebody's decision of the day: after a failover between two sites the
  # values' standby_cluster would make a standby of the primary.
  dcs.json: "{\"failsafe_mode\":true}"
---
# Source: patroni/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
spec:
  replicas: 3
  serviceName: "demo-members"
  # After an outage of everything all members have to come up before one of them may lead.
  podManagementPolicy: Parallel
  updateStrategy:
    type: "RollingUpdate"
  selector:
    matchLabels:
      application: patroni
      cluster-name: "demo"
  template:
    metadata:
      labels:
        application: patroni
        cluster-name: "demo"
      annotations:
        # Restarts the pods when `config` has changed. What all members share (`dcs`) needs no restart.
        patroni/config: "44136fa355b3678a"
    spec:
      serviceAccountName: "demo"
      terminationGracePeriodSeconds: 120
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: "demo"
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        # Not at every start: on a large volume that takes minutes.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      # The volume's mount point belongs to root: the data directory is one below it, which is ours, and private.
      - name: data-directory
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        command: [sh, -c, 'mkdir -p /home/postgres/pgdata/pgroot/data && chmod 0700 /home/postgres/pgdata/pgroot/data']
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: pgdata
          mountPath: /home/postgres/pgdata
      containers:
      - name: patroni
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        ports:
        - name: patroni
          containerPort: 8008
          protocol: TCP
        - name: postgresql
          containerPort: 5432
          protocol: TCP
        readinessProbe:
          httpGet:
            scheme: "HTTP"
            path: /readiness
            port: 8008
          periodSeconds: 2
          timeoutSeconds: 3
          failureThreshold: 3
        # A member that can't reach the API server yet has no REST API either.
        startupProbe:
          httpGet:
            scheme: "HTTP"
            path: /liveness
            port: 8008
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3600
        livenessProbe:
          httpGet:
            scheme: "HTTP"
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
        - name: PATRONI_SCOPE
          value: "demo"
        - name: PATRONI_KUBERNETES_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
          value: "false"
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: "false"
        - name: PATRONI_KUBERNETES_LABELS
          value: '{application: patroni, cluster-name: demo}'
        - name: PATRONI_KUBERNETES_LEADER_LABEL_VALUE
          value: "primary"
        - name: PATRONI_KUBERNETES_STANDBY_LEADER_LABEL_VALUE
          value: "primary"
        - name: PATRONI_KUBERNETES_FOLLOWER_LABEL_VALUE
          value: "replica"
        - name: PATRONI_SUPERUSER_USERNAME
          value: "postgres"
        - name: PATRONI_SUPERUSER_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "demo-passwords"
              key: superuser-password
        - name: PATRONI_REPLICATION_USERNAME
          value: "standby"
        - name: PATRONI_REPLICATION_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "demo-passwords"
              key: replication-password
        - name: PATRONI_ADMIN_USERNAME
          value: "owner"
        - name: PATRONI_ADMIN_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "demo-passwords"
              key: admin-password
        - name: PATRONI_RESTAPI_USERNAME
          value: "patroni"
        - name: PATRONI_RESTAPI_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "demo-passwords"
              key: restapi-password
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
        resources:
          requests:
            cpu: 100m
            memory: 256Mi
        volumeMounts:
        - name: pgdata
          mountPath: /home/postgres/pgdata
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
        - name: pgbackrest
          mountPath: /etc/pgbackrest/conf.d
        - name: backup
          mountPath: /backup
      - name: backups
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        command:
        - sh
        - -c
        # The first backup is made at once. What failed is tried again ten minutes later.
        - |
          trap exit TERM
          while :; do
              patroni-backup full inf & wait $!
              case ' 1 2 3 4 ' in *" $(date -u +%-H) "*)
                  { patroni-backup full 160 && patroni-backup diff 20; } & wait $!
              esac
              sleep 600 & wait $!
          done
        env:
        - name: BACKUP_FROM
          value: primary
        - name: PGBACKREST_STANZA
          value: "databases.demo"
        # As patroni itself connects: pg_hba may have no line for sockets.
        - name: PGHOST
          value: localhost
        - name: PGUSER
          value: "postgres"
        - name: PGPASSWORD
          valueFrom:
            secretKeyRef:
              name: "demo-passwords"
              key: superuser-password
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
        volumeMounts:
        - name: pgdata
          mountPath: /home/postgres/pgdata
          readOnly: true
        - name: tmp
          mountPath: /tmp
        - name: pgbackrest
          mountPath: /etc/pgbackrest/conf.d
        - name: backup
          mountPath: /backup
      volumes:
      - name: run
        emptyDir: {}
      - name: socket
        emptyDir: {}
      - name: tmp
        emptyDir: {}
      - name: shm
        emptyDir:
          medium: Memory
          sizeLimit: "256Mi"
      - name: settings
        secret:
          secretName: 'demo-settings'
      - name: pgbackrest
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: 'demo-backups'
      - name: backup
        persistentVolumeClaim:
          claimName: "backups"
  volumeClaimTemplates:
  - metadata:
      name: pgdata
      labels:
        application: patroni
        cluster-name: "demo"
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: "5Gi"
