# Rendered by scripts/render-charts from chart b90e536612bf9a1a
---
# Source: patroni/templates/pgbouncer.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: 'demo-pooler'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
spec:
  podSelector:
    matchLabels:
      patroni/client-of: "demo"
      app.kubernetes.io/name: patroni-pooler
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector:
        matchLabels:
          application: patroni
          cluster-name: "demo"
    ports:
    - {port: 8009, protocol: TCP}
  - ports:
    - {port: 6432, protocol: TCP}

---
# Source: patroni/templates/policies.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
spec:
  podSelector:
    matchLabels:
      application: patroni
      cluster-name: "demo"
  policyTypes: [Ingress]
  ingress:
  # Members connect to each other for replication and for failsafe mode. The Job for `databases` and the pooler connect too.
  - from:
    - podSelector:
        matchLabels:
          patroni/client-of: "demo"
    - podSelector:
        matchLabels:
          application: patroni
          cluster-name: "demo"
    ports:
    - {port: 5432, protocol: TCP}
    - {port: 8008, protocol: TCP}
    - {port: 8009, protocol: TCP}
  - ports:
    - {port: 5432, protocol: TCP}
    - {port: 6432, protocol: TCP}

---
# Source: patroni/templates/pgbouncer.yaml
apiVersion: "policy/v1"
kind: PodDisruptionBudget
metadata:
  name: 'demo-pooler'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      patroni/client-of: "demo"
      app.kubernetes.io/name: patroni-pooler
---
# Source: patroni/templates/policies.yaml
# policy/v1 exists since Kubernetes 1.21, and policy/v1beta1 until 1.24.
apiVersion: "policy/v1"
kind: PodDisruptionBudget
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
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
    helm.sh/chart: "patroni-4.0.0"
---
# Source: patroni/templates/databases.yaml
# The Job below adds the password and the URIs. They are not rendered, so upgrades leave them unchanged.
apiVersion: v1
kind: Secret
metadata:
  name: "demo-role-shop"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
  annotations:
    # The role survives `helm uninstall` and its removal from the values, so its password must survive too.
    helm.sh/resource-policy: keep
type: Opaque
data:
  user: "c2hvcA=="
  database: "c2hvcA=="
  host: "ZGVtby5kYXRhYmFzZXMuc3Zj"
  read-only-host: "ZGVtby1yZXBsLmRhdGFiYXNlcy5zdmM="
  pooler-host: "ZGVtby1wb29sZXIuZGF0YWJhc2VzLnN2Yw=="
  port: "NTQzMg=="
---
# Source: patroni/templates/databases.yaml
# The Job below adds the password and the URIs. They are not rendered, so upgrades leave them unchanged.
apiVersion: v1
kind: Secret
metadata:
  name: "demo-role-shop-reports"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
  annotations:
    # The role survives `helm uninstall` and its removal from the values, so its password must survive too.
    helm.sh/resource-policy: keep
type: Opaque
data:
  user: "c2hvcF9yZXBvcnRz"
  database: "c2hvcA=="
  host: "ZGVtby5kYXRhYmFzZXMuc3Zj"
  read-only-host: "ZGVtby1yZXBsLmRhdGFiYXNlcy5zdmM="
  pooler-host: "ZGVtby1wb29sZXIuZGF0YWJhc2VzLnN2Yw=="
  port: "NTQzMg=="
---
# Source: patroni/templates/settings.yaml
# The *.yml files of this Secret override the image's configuration, in alphabetical order. An unused file is empty,
# because Kubernetes keeps a key that is removed from stringData.
apiVersion: v1
kind: Secret
metadata:
  name: 'demo-settings'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
  annotations:
    patroni/cluster: '{"bypass":false,"chosen":["tls"],"lock":"store","podsService":"demo-members","restapiUser":true,"store":"configmaps","tls":false}'
type: Opaque
stringData:
  1-chart.yml: |
    bootstrap:
      dcs:
        failsafe_mode: true
        helm_chart:
          applied:
            failsafe_mode: true
          members:
          - demo-0
          - demo-1
          - demo-2
        manage_synchronized_standby_slots: true
        postgresql:
          pg_hba:
          - local all all peer
          - host all all all scram-sha-256
          - host replication standby all scram-sha-256
        sealed_failover_silence: 2
        synchronous_mode: quorum
    postgresql:
      pg_hba_admits_members: true
  1-pgbouncer.yml: |
    postgresql:
      pooler_config: /etc/patroni/pooler.ini
      # Images for charts before 3.5.0 do not pause PgBouncer without this hook.
      before_stop: /usr/local/bin/pooler stops /etc/patroni/pooler.ini
  pooler.ini: |
    [pooler]
    members = demo-members
    poolers = demo-poolers
    socket = /run/pgbouncer/.s.PGSQL.6432
    target = /run/pgbouncer/primary.ini
  pgbouncer.ini: |
    [databases]
    %include /run/pgbouncer/primary.ini
    [pgbouncer]
    auth_file = /run/pgbouncer/userlist.txt
    auth_type = scram-sha-256
    auth_user = postgres
    client_login_timeout = 70
    default_pool_size = 20
    ignore_startup_parameters = extra_float_digits
    listen_addr = *
    listen_port = 6432
    max_client_conn = 1000
    pidfile = /run/pgbouncer/pgbouncer.pid
    pool_mode = transaction
    query_wait_timeout = 70
    server_connect_timeout = 2
    server_login_retry = 0.1
    server_reset_query_always = 1
    stats_users = postgres
    tcp_keepalive = 1
    tcp_keepcnt = 3
    tcp_keepidle = 4
    tcp_keepintvl = 2
    tcp_user_timeout = 10000
    unix_socket_dir = /run/pgbouncer
  1-backups.yml: '{}'
  2-values.yml: |
    {}
  # The input of `patronictl edit-config --apply`. It omits `pause` and `standby_cluster`, which operators change at run time.
  # After a site switchover, reapplying standby_cluster would demote the primary.
  dcs.json: "{\"failsafe_mode\":true,\"helm_chart\":{\"defaults\":{\"manage_synchronized_standby_slots\":true,\"postgresql\":{\"max_slot_wal_keep_percent\":25,\"pg_hba\":[\"local all all peer\",\"host all all all scram-sha-256\",\"host replication standby all scram-sha-256\"],\"use_pg_rewind\":true},\"sealed_failover_silence\":2,\"synchronous_mode\":\"quorum\"},\"members\":[\"demo-0\",\"demo-1\",\"demo-2\"]}}"

---
# Source: patroni/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
rules:
- apiGroups: ['']
  resources: ["configmaps"]
  # Only `patronictl remove` requires delete and deletecollection.
  verbs: [create, get, list, patch, update, watch, delete, deletecollection]
- apiGroups: ['']
  resources: [pods]
  verbs: [get, list, patch, update, watch]
# The agents take the values of the role label from the Services. A Job and `patronictl kubernetes migrate-labels` change the selectors.
- apiGroups: ['']
  resources: [services]
  verbs: [list, watch, patch]
# The Job for `roles` writes the passwords and URIs.
- apiGroups: ['']
  resources: [secrets]
  resourceNames:
  - "demo-role-shop"
  - "demo-role-shop-reports"
  verbs: [get, patch]
---
# Source: patroni/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "demo"
subjects:
- kind: ServiceAccount
  name: "demo"
  namespace: "databases"

---
# Source: patroni/templates/pgbouncer.yaml
# Every PgBouncer routes clients to the primary. Only readiness removes the PgBouncer of a failed node from this Service.
# The selector also matches the pods of the other mode, and the named port excludes those without PgBouncer. It differs between the
# modes because the pods of chart 3.4.0 have only one of the two labels.
apiVersion: v1
kind: Service
metadata:
  name: 'demo-pooler'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
spec:
  type: "ClusterIP"
  selector:
    patroni/client-of: "demo"
  ports:
  - port: 5432
    targetPort: pgbouncer
    protocol: TCP
---
# Source: patroni/templates/pgbouncer.yaml
# A stopping primary resolves this name to pause every PgBouncer, including one that is starting or stopping.
apiVersion: v1
kind: Service
metadata:
  name: 'demo-poolers'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    patroni/client-of: "demo"
    app.kubernetes.io/name: patroni-pooler
  ports:
  - {name: pause, port: 8009, protocol: TCP}
---
# Source: patroni/templates/services.yaml
# Routes clients to the primary.
apiVersion: v1
kind: Service
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
  annotations:
    patroni/role: primary
spec:
  type: "ClusterIP"
  # Only the label decides. A pod on a NotReady node is marked as not ready, even if its primary is still accepting writes.
  publishNotReadyAddresses: true
  selector:
    application: patroni
    cluster-name: "demo"
    role: primary
  ports:
  - port: 5432
    targetPort: 5432
    protocol: TCP
---
# Source: patroni/templates/services.yaml
# Routes clients to the replicas.
apiVersion: v1
kind: Service
metadata:
  name: 'demo-repl'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
  annotations:
    patroni/cluster: '{"bypass":false,"chosen":["tls"],"lock":"store","podsService":"demo-members","restapiUser":true,"store":"configmaps","tls":false}'
    patroni/role: "replica"
spec:
  type: ClusterIP
  selector:
    application: patroni
    cluster-name: "demo"
    role: replica
  ports:
  - port: 5432
    targetPort: 5432
    protocol: TCP
---
# Source: patroni/templates/services.yaml
# Gives every pod a DNS name.
apiVersion: v1
kind: Service
metadata:
  name: "demo-members"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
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
# Source: patroni/templates/pgbouncer.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: 'demo-pooler'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
spec:
  replicas: 2
  selector:
    matchLabels:
      patroni/client-of: "demo"
      app.kubernetes.io/name: patroni-pooler
  template:
    metadata:
      labels:
        patroni/client-of: "demo"
        app.kubernetes.io/name: patroni-pooler
        cluster-name: "demo"
      annotations:
        patroni/pgbouncer: "0bf820531235cbfa"
    spec:
      automountServiceAccountToken: false
      # This limits only the wait for a sidecar, which with OnDelete starts when an operator restarts a member.
      terminationGracePeriodSeconds: 604800
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        # Not at every start: on a large volume that takes minutes.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            patroni/client-of: "demo"
            app.kubernetes.io/name: patroni-pooler
      containers:
      - name: pgbouncer
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        command: [timeout, --foreground, --kill-after=30, '0', run-pgbouncer]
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
              - 'demo-sidecars'
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        ports:
        - name: pgbouncer
          containerPort: 6432
          protocol: TCP
        readinessProbe:
          exec:
            command: [sh, -c, 'test -s /run/pgbouncer/primary.ini && pg_isready -q -h /run/pgbouncer -p 6432 -U pgbouncer -d pgbouncer']
          periodSeconds: 3
          timeoutSeconds: 5
        env:
        - name: PGBOUNCER_AUTH_USER
          value: "postgres"
        - name: PGBOUNCER_AUTH_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "shop-passwords"
              key: superuser-password
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
        volumeMounts:
        - name: pgbouncer
          mountPath: /run/pgbouncer
        - name: pgbouncer-password
          mountPath: /etc/pgbouncer-password
        - name: settings
          mountPath: /etc/patroni
      volumes:
      - name: pgbouncer
        emptyDir: {}
      - name: pgbouncer-password
        secret:
          secretName: "shop-passwords"
          defaultMode: 0440
          items:
          - {key: superuser-password, path: password}
      - name: settings
        secret:
          secretName: 'demo-settings'
          items:
          - {key: pooler.ini, path: pooler.ini}
          - {key: pgbouncer.ini, path: pgbouncer.ini}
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
    helm.sh/chart: "patroni-4.0.0"
spec:
  replicas: 3
  serviceName: "demo-members"
  # After a full outage, the pods must start in parallel, because the member that can become leader might be any of them.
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
        # Restarts the pods when `config` changes. A change to `dcs` requires no restart.
        patroni/config: "44136fa355b3678a"
        patroni/pgbouncer: deployment
    spec:
      serviceAccountName: "demo"
      terminationGracePeriodSeconds: 120
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: demo
              topologyKey: kubernetes.io/hostname
            weight: 100
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: demo
              topologyKey: topology.kubernetes.io/zone
            weight: 25
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            application: patroni
            cluster-name: demo
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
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
      # The volume's mount point belongs to root, so the data directory is a private subdirectory.
      - name: data-directory
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        command:
        - sh
        - -ec
        # It does not create the data directory, which is absent while a restore or an upgrade is replacing it.
        - |
          [ -e /usr/local/bin/apply-databases ] || { echo 'backups and storage.wal require an image for chart 3.3.0 or later'; exit 1; }
          root=/home/postgres/pgdata/pgroot
          mkdir -p $root
          for directory in $root $root/data; do
            [ ! -d $directory ] || { [ -r $directory ] && [ -w $directory ] && [ -x $directory ]; } || {
              echo "cannot use \"$directory\": it is owned by UID $(stat -c %u $directory), and the pod runs as UID $(id -u)"
              echo 'HINT: Restore the previous user, or also change the value "group". Kubernetes then grants access, if the volume supports fsGroup.'
              exit 1
            }
          done
          cd $root
          [ ! -d data ] || [ -O data ] || mv -T data data.previous-owner
          if [ -d data.previous-owner ]; then
            echo "taking over the data directory from UID $(stat -c %u data.previous-owner)"
            mkdir -p data.new-owner
            find data.previous-owner -mindepth 1 -maxdepth 1 -exec mv -t data.new-owner {} +
            rmdir data.previous-owner
          fi
          if [ -d data.new-owner ]; then
            mv -T data.new-owner data
            sync .
            [ -O data ] || { echo 'the UID has changed again, so the container restarts'; exit 1; }
          fi
          [ ! -d data ] || chmod 0700 data
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        resources:
          requests:
            cpu: 100m
            memory: 256Mi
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
        # The REST API does not start until the member has reached the API server.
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
              name: "shop-passwords"
              key: superuser-password
        - name: PATRONI_REPLICATION_USERNAME
          value: "standby"
        - name: PATRONI_REPLICATION_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "shop-passwords"
              key: replication-password
        - name: PATRONI_RESTAPI_USERNAME
          value: "patroni"
        - name: PATRONI_RESTAPI_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "shop-passwords"
              key: restapi-password
        - name: PATRONI_WAL_DIR
          value: /home/postgres/pgwal/wal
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
        - name: pgwal
          mountPath: /home/postgres/pgwal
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
  - metadata:
      name: pgwal
      labels:
        application: patroni
        cluster-name: "demo"
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: "5Gi"

---
# Source: patroni/templates/apply-dcs.yaml
# Applies `dcs` to the running cluster, and retries until the cluster exists. Jobs are immutable, so the name contains a hash of the
# pod. The pod is not a member, and therefore has none of the cluster's labels.
apiVersion: batch/v1
kind: Job
metadata:
  name: 'demo-dcs-708d2921'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: patroni-dcs
        patroni/client-of: "demo"
      annotations:
        patroni/dcs: "f1bc8a8d99ecae77"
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
        terminationMessagePolicy: FallbackToLogsOnError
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
        - name: PATRONI_RESTAPI_USERNAME
          value: "patroni"
        - name: PATRONI_RESTAPI_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "shop-passwords"
              key: restapi-password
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
# Source: patroni/templates/databases.yaml
# Applies `roles` and `databases` at every upgrade or sync, because a password in an existingSecret might have changed. Jobs are
# immutable, so the name contains a hash of the pod and the revision. It is not a Helm hook: `helm install --wait` runs hooks only
# after the application is ready, which requires this Job.
apiVersion: batch/v1
kind: Job
metadata:
  name: 'demo-db-43c49f73'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
  annotations:
    argocd.argoproj.io/sync-options: Force=true,Replace=true
spec:
  # An extension is missing until the primary's pod has the new image.
  backoffLimit: 20
  template:
    metadata:
      labels:
        app.kubernetes.io/name: patroni-databases
        patroni/client-of: "demo"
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
      - name: apply
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        command: [apply-databases]
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        env:
        # Kubernetes expands $(NAME) in a value, and turns $$ into $.
        - name: DEFINITIONS
          value: "{\"databases\":[{\"extensions\":[\"pg_trgm\"],\"name\":\"shop\",\"owner\":\"shop\"}],\"hasPooler\":true,\"hasTLS\":false,\"isStandbyCluster\":false,\"poolerHasTLS\":false,\"roles\":[{\"database\":\"shop\",\"name\":\"shop\",\"secretName\":\"demo-role-shop\"},{\"database\":\"shop\",\"existingSecret\":\"reports\",\"memberOf\":[\"pg_read_all_data\"],\"name\":\"shop_reports\",\"passwordVariable\":\"ROLE_PASSWORD_1\",\"secretName\":\"demo-role-shop-reports\"}]}"
        - name: PGHOST
          value: 'demo.databases.svc'
        - name: PGPORT
          value: "5432"
        - name: PGUSER
          value: "postgres"
        - name: PGPASSWORD
          valueFrom:
            secretKeyRef:
              name: "shop-passwords"
              key: superuser-password
        - name: ROLE_PASSWORD_1
          valueFrom:
            secretKeyRef:
              name: "reports"
              key: "password"
        resources:
          requests:
            cpu: 10m
            memory: 64Mi

---
# Source: patroni/templates/switch-labels.yaml
# Completes a change of the role label (see _labels.tpl). A rollback or an offline rendering cannot detect a change, so the Job always
# exists. Jobs are immutable, so the name contains a hash of the pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: 'demo-labels-252a0'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-4.0.0"
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: patroni-labels
      annotations:
        patroni/roles: "primary replica"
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
      - name: switch
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        command: [sh]
        args:
        - -c
        - |
          command -v "$0" > /dev/null && exec "$0" -c "$@"
          echo "changing the role label requires an image with $0"
          exit 0
        - python3
        - "\"\"\"Makes the chart's Services select the role in their annotation `patroni/role`, without leaving them empty.\n\nAn agent that follows the Services takes its role label from the selector, or from that annotation if the selector has no role.\nA Service therefore selects the fixed label `patroni/role` until its pods are relabelled. Other members, such as those with an older\nimage, take the label from their environment. The Service selects their value until they have restarted.\n\nThe script is part of the chart, because the values might name an image of an earlier release.\n\"\"\"\nimport argparse\nimport json\nimport os\nimport re\nimport signal\nimport ssl\nimport sys\nimport time\nimport urllib.error\nimport urllib.request\nfrom dataclasses import dataclass\nfrom http import HTTPStatus\nfrom pathlib import Path\nfrom typing import Any\n\nACCOUNT = Path('/var/run/secrets/kubernetes.io/serviceaccount')\nFIELD_MANAGER = 'switch-labels'\nFIXED_LABEL = 'patroni/role'\n\nObject = dict[str, Any]\n\n\ndef request(path: str, patch: Object | None = None) -> Any:\n    host, port = os.environ['KUBERNETES_SERVICE_HOST'], os.environ['KUBERNETES_SERVICE_PORT']\n    address = f'[{host}]:{port}' if ':' in host else f'{host}:{port}'\n    namespace, token = ((ACCOUNT / name).read_text().strip() for name in ('namespace', 'token'))\n    message = urllib.request.Request(\n        f'https://{address}/api/v1/namespaces/{namespace}/{path}', json.dumps(patch).encode() if patch else None,\n        {'Authorization': f'Bearer {token}', 'Content-Type': 'application/merge-patch+json'}, method='PATCH' if patch else 'GET')\n    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)\n    tls.load_verify_locations(ACCOUNT / 'ca.crt')\n    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))\n    with opener.open(message, timeout=10) as response:\n        return json.load(response)\n\n\n@dataclass\nclass Member:\n    name: str\n    labels: dict[str, str]\n    environment: dict[str, str | None]\n    follows_services: bool\n\n    @classmethod\n    def from_pod(cls, pod: Object) -> 'Member':\n        metadata, variables = pod['metadata'], pod['spec']['containers'][0].get('env', [])\n        return cls(metadata['name'], metadata['labels'], {entry['name']: entry.get('value') for entry in variables},\n                   'patroni/role-labels' in metadata.get('annotations', {}))\n\n    def configured_value(self, role: str) -> str | None:\n        return self.environment.get(f'PATRONI_KUBERNETES_{role}_LABEL_VALUE')\n\n    @property\n    def has_standby_leader_label(self) -> bool:\n        \"\"\"Whether the pod has a separate value for standby leaders, which does not follow the Services.\"\"\"\n        return self.labels.get('role') == self.configured_value('STANDBY_LEADER') != self.configured_value('LEADER')\n\n\nclass Service:\n    \"\"\"A Service as it was listed. A write fails with a conflict if the Service has changed since.\"\"\"\n\n    def __init__(self, service: Object, is_primary: bool) -> None:\n        self._metadata = service['metadata']\n        self._selector = {key: value for key, value in service['spec'].get('selector', {}).items() if key in ('role', FIXED_LABEL)}\n        self._wanted = self._metadata.get('annotations', {}).get(FIXED_LABEL)\n        self._role, self._fixed_value = ('LEADER', 'primary') if is_primary else ('FOLLOWER', 'replica')\n\n    def advance(self, members: list[Member]) -> str | None:\n        \"\"\"Take the next step, and return what remains to wait for.\"\"\"\n        self._release_selector()\n        # The Service has no selector with `store: endpoints`, and another label after `patronictl kubernetes migrate-labels`.\n        if not self._wanted or not self._selector:\n            return None\n        configured = [(member, member.configured_value(self._role) or self._wanted)\n                      for member in members if not member.follows_services]\n        in_use = {value for member, value in configured if member.labels.get('role') == value}\n        if in_use and self._selector not in [{'role': value} for value in in_use]:\n            self._select('role', min(in_use))\n        if outdated := [member.name for member, value in configured if value != self._wanted]:\n            return f'these pods to restart with the new role label, or with an image for chart 3.5.0 or later: {\", \".join(outdated)}'\n        if self._selector == {'role': self._wanted}:\n            return None\n        if self._selector != {FIXED_LABEL: self._fixed_value}:\n            self._select(FIXED_LABEL, self._fixed_value)\n        if unchanged := [member.name for member in members if not self._is_relabelled(member)]:\n            return f'these pods to change their role label: {\", \".join(unchanged)}'\n        # The EndpointSlice controller watches pods and Services separately, and must see the new labels first.\n        time.sleep(1)\n        self._select('role', self._wanted)\n        return None\n\n    def _is_relabelled(self, member: Member) -> bool:\n        has_wanted_role = member.labels.get('role') == self._wanted\n        if member.labels.get(FIXED_LABEL) == self._fixed_value:\n            return has_wanted_role or member.has_standby_leader_label\n        # The leader's new value might be the replicas' old one.\n        return not (has_wanted_role and self._role == 'LEADER')\n\n    def _select(self, label: str, value: str) -> None:\n        self._patch({'spec': {'selector': {'role': None, FIXED_LABEL: None} | {label: value}}})\n        self._selector = {label: value}\n        print(f'the Service \"{self._metadata[\"name\"]}\" selects {label}={value}', flush=True)\n        self._release_selector()\n\n    def _release_selector(self) -> None:\n        \"\"\"Give up the ownership, with which a server-side apply of another value would conflict.\"\"\"\n        entries = self._metadata.get('managedFields', [])\n        if (others := [entry for entry in entries if entry['manager'] != FIELD_MANAGER]) != entries:\n            self._patch({'metadata': {'managedFields': others or [{}]}})\n\n    def _patch(self, patch: Object) -> None:\n        metadata = patch.get('metadata', {}) | {'resourceVersion': self._metadata['resourceVersion']}\n        path = f'services/{self._metadata[\"name\"]}?fieldManager={FIELD_MANAGER}'\n        self._metadata = request(path, patch | {'metadata': metadata})['metadata']\n\n\ndef advance(scope: str) -> set[str]:\n    \"\"\"Take the next step for both Services, and return what remains to wait for.\"\"\"\n    query = f'?labelSelector=application%3Dpatroni,cluster-name%3D{scope}'\n    services = [Service(item, is_primary=item['metadata']['name'] == scope) for item in request(f'services{query}')['items']\n                if item['metadata']['name'] in (scope, f'{scope}-repl')]\n    members = [Member.from_pod(pod) for pod in request(f'pods{query}')['items']\n               if re.fullmatch(rf'{scope}-\\d+', pod['metadata']['name']) and pod['status'].get('phase') not in ('Succeeded', 'Failed')]\n    return {waiting for service in services if (waiting := service.advance(members))}\n\n\ndef switch(scope: str) -> None:\n    # SIGTERM must not end the program while it owns a selector. PID 1 receives the signal only if it is blocked or handled.\n    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])\n    reported: set[str] = set()\n    while True:\n        try:\n            if not (waiting := advance(scope)):\n                return\n        except urllib.error.HTTPError as error:\n            if error.code != HTTPStatus.CONFLICT:\n                raise\n            continue\n        for reason in sorted(waiting - reported):\n            print(f'waiting for {reason}', flush=True)\n        reported = waiting\n        if signal.sigtimedwait([signal.SIGTERM], 1):\n            sys.exit(128 + signal.SIGTERM)\n\n\ndef main() -> int:\n    parser = argparse.ArgumentParser(prog=FIELD_MANAGER, description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)\n    parser.add_argument('scope', help='the name of the cluster')\n    parser.add_argument('--required', action='store_true', help='a change is pending, so fail if a permission is missing')\n    options = parser.parse_args()\n    try:\n        switch(options.scope)\n    except OSError as error:\n        print(f'could not update the selectors of the Services: {error}', file=sys.stderr)\n        if isinstance(error, urllib.error.HTTPError) and error.code == HTTPStatus.FORBIDDEN:\n            print('HINT: To change the role label, allow the ServiceAccount to list, watch and patch Services.', file=sys.stderr)\n            return int(options.required)\n        return 1\n    return 0\n\n\nif __name__ == '__main__':\n    sys.exit(main())\n"
        - "demo"
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        resources:
          requests:
            cpu: 10m
            memory: 64Mi
