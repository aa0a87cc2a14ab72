# Rendered by scripts/render-charts from chart 017edac86d59876c
---
# Source: patroni/templates/apply-dcs.yaml
# Applies `dcs` to the running cluster, and retries until the cluster exists. Jobs are immutable, so the name contains a hash of the
# pod. The pod is not a member, and therefore has none of the cluster's labels.
apiVersion: batch/v1
kind: Job
metadata:
  name: 'tenant-a-dcs-9c1e6ffb'
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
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
      serviceAccountName: "databases"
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
          value: "tenant-a"
        - name: PATRONI_KUBERNETES_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
          value: "false"
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: "false"
        - name: PATRONI_KUBERNETES_LABELS
          value: '{application: patroni, cluster-name: tenant-a}'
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
          secretName: 'tenant-a-settings'
---
# Source: patroni/templates/policies.yaml
# policy/v1 exists since Kubernetes 1.21, and policy/v1beta1 until 1.24.
apiVersion: "policy/v1"
kind: PodDisruptionBudget
metadata:
  name: "tenant-a"
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      application: patroni
      cluster-name: "tenant-a"
---
# Source: patroni/templates/rbac.yaml
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "tenant-a"
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
rules:
- apiGroups: ['']
  resources: ["configmaps"]
  # Only `patronictl remove` requires delete and deletecollection.
  verbs: [create, get, list, patch, update, watch, delete, deletecollection]
- apiGroups: ['']
  resources: [pods]
  verbs: [get, list, patch, update, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "tenant-a"
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "tenant-a"
subjects:
- kind: ServiceAccount
  name: "databases"
  namespace: "databases"
---
# Source: patroni/templates/services.yaml
# Routes clients to the primary.
apiVersion: v1
kind: Service
metadata:
  name: "tenant-a"
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
spec:
  type: "ClusterIP"
  # Only the label decides. A pod on a NotReady node is marked as not ready, even if its primary is still accepting writes.
  publishNotReadyAddresses: true
  selector:
    application: patroni
    cluster-name: "tenant-a"
    role: "primary"
  ports:
  - port: 5432
    targetPort: 5432
    protocol: TCP
---
# Routes clients to the replicas.
apiVersion: v1
kind: Service
metadata:
  name: 'tenant-a-repl'
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
  annotations:
    patroni/cluster: '{"bypass":false,"lock":"store","podsService":"tenant-a-members","restapiUser":true,"store":"configmaps","tls":true}'
spec:
  type: ClusterIP
  selector:
    application: patroni
    cluster-name: "tenant-a"
    role: "replica"
  ports:
  - port: 5432
    targetPort: 5432
    protocol: TCP
---
# Gives every pod a DNS name.
apiVersion: v1
kind: Service
metadata:
  name: "tenant-a-members"
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    application: patroni
    cluster-name: "tenant-a"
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
# The *.yml files of this Secret override the image's configuration, in alphabetical order.
apiVersion: v1
kind: Secret
metadata:
  name: 'tenant-a-settings'
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
  annotations:
    patroni/cluster: '{"bypass":false,"lock":"store","podsService":"tenant-a-members","restapiUser":true,"store":"configmaps","tls":true}'
type: Opaque
stringData:
  1-chart.yml: |
    bootstrap:
      dcs:
        failsafe_mode: true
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
      parameters:
        ssl: 'on'
        ssl_cert_file: /etc/certificates/tls.crt
        ssl_key_file: /etc/certificates/tls.key
  # The input of `patronictl edit-config --apply`. It omits `pause` and `standby_cluster`, which operators change at run time.
  # After a site switchover, reapplying standby_cluster would demote the primary.
  dcs.json: "{\"failsafe_mode\":true}"
---
# Source: patroni/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "tenant-a"
  labels:
    application: patroni
    cluster-name: "tenant-a"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.4.0"
spec:
  replicas: 3
  serviceName: "tenant-a-members"
  # After a full outage, the pods must start in parallel, because the member that can become leader might be any of them.
  podManagementPolicy: Parallel
  updateStrategy:
    type: "RollingUpdate"
  selector:
    matchLabels:
      application: patroni
      cluster-name: "tenant-a"
  template:
    metadata:
      labels:
        application: patroni
        cluster-name: "tenant-a"
      annotations:
        # Restarts the pods when `config` changes. A change to `dcs` requires no restart.
        patroni/config: "44136fa355b3678a"
    spec:
      serviceAccountName: "databases"
      terminationGracePeriodSeconds: 120
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: tenant-a
              topologyKey: kubernetes.io/hostname
            weight: 100
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: tenant-a
              topologyKey: topology.kubernetes.io/zone
            weight: 25
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            application: patroni
            cluster-name: tenant-a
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
          mkdir -p /home/postgres/pgdata/pgroot
          [ ! -d /home/postgres/pgdata/pgroot/data ] || chmod 0700 /home/postgres/pgdata/pgroot/data
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        resources:
          requests:
            cpu: 50m
            memory: 128Mi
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
          value: "tenant-a"
        - name: PATRONI_KUBERNETES_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
          value: "false"
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: "false"
        - name: PATRONI_KUBERNETES_LABELS
          value: '{application: patroni, cluster-name: tenant-a}'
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
              name: "tenants"
              key: superuser-password
        - name: PATRONI_REPLICATION_USERNAME
          value: "standby"
        - name: PATRONI_REPLICATION_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "tenants"
              key: replication-password
        - name: PATRONI_RESTAPI_USERNAME
          value: "patroni"
        - name: PATRONI_RESTAPI_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "tenants"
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
            cpu: 50m
            memory: 128Mi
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
          secretName: 'tenant-a-settings'
      - name: certificates
        secret:
          secretName: "tenants-tls"
          # PostgreSQL rejects a world-readable key.
          defaultMode: 0440
  volumeClaimTemplates:
  - metadata:
      name: pgdata
      labels:
        application: patroni
        cluster-name: "tenant-a"
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: "1Gi"
