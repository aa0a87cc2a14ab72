# Rendered by scripts/render-charts from chart cede4dcb7a0421c5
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
    helm.sh/chart: "patroni-3.5.0"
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
  - ports:
    - {port: 5432, protocol: TCP}
    from:
    - podSelector:
        matchLabels:
          app: shop
  - ports:
    - {port: 8008, protocol: TCP}
    from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring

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
    helm.sh/chart: "patroni-3.5.0"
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
    helm.sh/chart: "patroni-3.5.0"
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
    helm.sh/chart: "patroni-3.5.0"
  annotations:
    patroni/cluster: '{"bypass":false,"chosen":["tls"],"lock":"store","podsService":"demo-members","restapiUser":true,"store":"configmaps","tls":true}'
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
        synchronous_mode: quorum
    restapi:
      certfile: /etc/certificates/tls.crt
      keyfile: /etc/certificates/tls.key
      cafile: /etc/certificates/ca.crt
    # With a client certificate, the agent verifies the other member's certificate against the CA. `insecure` skips only the host
    # name check, because pod addresses change.
    ctl:
      insecure: true
      cacert: /etc/certificates/ca.crt
      certfile: /etc/certificates/tls.crt
      keyfile: /etc/certificates/tls.key
    postgresql:
      pg_hba_admits_members: true
      parameters:
        ssl: 'on'
        ssl_cert_file: /etc/certificates/tls.crt
        ssl_key_file: /etc/certificates/tls.key
  1-pgbouncer.yml: '{}'
  pooler.ini: ''
  pgbouncer.ini: ''
  1-backups.yml: '{}'
  2-values.yml: |
    {}
  # The input of `patronictl edit-config --apply`. It omits `pause` and `standby_cluster`, which operators change at run time.
  # After a site switchover, reapplying standby_cluster would demote the primary.
  dcs.json: "{\"failsafe_mode\":true,\"helm_chart\":{\"defaults\":{\"postgresql\":{\"max_slot_wal_keep_percent\":25,\"pg_hba\":[\"local all all peer\",\"host all all all scram-sha-256\",\"host replication standby all scram-sha-256\"],\"use_pg_rewind\":true},\"synchronous_mode\":\"quorum\"},\"members\":[\"demo-0\",\"demo-1\",\"demo-2\"]}}"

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
    helm.sh/chart: "patroni-3.5.0"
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
    helm.sh/chart: "patroni-3.5.0"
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
# Routes clients to the primary.
apiVersion: v1
kind: Service
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.5.0"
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
    helm.sh/chart: "patroni-3.5.0"
  annotations:
    patroni/cluster: '{"bypass":false,"chosen":["tls"],"lock":"store","podsService":"demo-members","restapiUser":true,"store":"configmaps","tls":true}'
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
    helm.sh/chart: "patroni-3.5.0"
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
# Source: patroni/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.5.0"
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
            scheme: "HTTPS"
            path: /readiness
            port: 8008
          periodSeconds: 2
          timeoutSeconds: 3
          failureThreshold: 3
        # The REST API does not start until the member has reached the API server.
        startupProbe:
          httpGet:
            scheme: "HTTPS"
            path: /liveness
            port: 8008
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3600
        livenessProbe:
          httpGet:
            scheme: "HTTPS"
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
        - name: certificates
          mountPath: /etc/certificates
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
      - name: certificates
        secret:
          secretName: "demo-tls"
          # PostgreSQL rejects a world-readable key.
          defaultMode: 0440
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

---
# Source: patroni/templates/apply-dcs.yaml
# Applies `dcs` to the running cluster, and retries until the cluster exists. Jobs are immutable, so the name contains a hash of the
# pod. The pod is not a member, and therefore has none of the cluster's labels.
apiVersion: batch/v1
kind: Job
metadata:
  name: 'demo-dcs-863e6bbb'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.5.0"
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: patroni-dcs
        patroni/client-of: "demo"
      annotations:
        patroni/dcs: "3e7483a0299342d9"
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
              name: "demo-passwords"
              key: restapi-password
        resources:
          requests:
            cpu: 10m
            memory: 64Mi
        volumeMounts:
        - name: settings
          mountPath: /etc/patroni
        - name: certificates
          mountPath: /etc/certificates
      volumes:
      - name: certificates
        secret:
          secretName: "demo-tls"
          defaultMode: 0440
      - name: settings
        secret:
          secretName: 'demo-settings'

---
# Source: patroni/templates/switch-labels.yaml
# Completes a change of the role label (see _labels.tpl). A rollback or an offline rendering cannot detect a change, so the Job always
# exists. Jobs are immutable, so the name contains a hash of the pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: 'demo-labels-d51d7'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.5.0"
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
          command -v "$0" > /dev/null && exec "$0" "$@"
          echo 'changing the role label requires an image for chart 3.5.0 or later'
          exit 0
        - switch-labels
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
