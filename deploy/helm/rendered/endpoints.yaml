# Rendered by scripts/render-charts from chart f0d089980ad2840d
---
# Source: patroni/templates/apply-dcs.yaml
# Brings `dcs` to the running cluster. A Job can't be changed, so each that differs has a name of its own; it tries again until
# the cluster is there. Its pod has none of the cluster's labels, for it is no member.
apiVersion: batch/v1
kind: Job
metadata:
  name: 'demo-dcs-9e537552'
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
          value: "true"
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: "true"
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
  resources: ["endpoints"]
  # delete and deletecollection: only for `patronictl remove`
  verbs: [create, get, list, patch, update, watch, delete, deletecollection]
- apiGroups: ['']
  resources: [pods]
  verbs: [get, list, patch, update, watch]
- apiGroups: ['']
  resources: [services]
  verbs: [create]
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
# Where the API servers are stands in namespace default. Without this right the bypass is switched off by itself.
# No namespace has a dot in its name, so the first one ends the namespace: no two releases share these objects.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "databases.demo.demo.api-servers"
  namespace: default
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
rules:
- apiGroups: ['']
  resources: [endpoints]
  resourceNames: [kubernetes]
  verbs: [get]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [kubernetes]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "databases.demo.demo.api-servers"
  namespace: default
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "databases.demo.demo.api-servers"
subjects:
- kind: ServiceAccount
  name: "demo"
  namespace: "databases"
---
# Source: patroni/templates/secret.yaml
apiVersion: v1
kind: Secret
metadata:
  name: "demo"
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
  annotations:
    # The volumes stay after `helm uninstall`, and these are the passwords of the data on them.
    helm.sh/resource-policy: keep
type: Opaque
stringData:
  superuser-password: "s"
  replication-password: "r"
  restapi-password: "a"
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
    patroni/cluster: '{"bypass":true,"lock":"store","podsService":"demo-pods","restapiUser":true,"store":"endpoints","tls":false}'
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
  name: "demo-pods"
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
# Keeps Kubernetes from collecting the Endpoints of this name, which hold the cluster's configuration.
apiVersion: v1
kind: Service
metadata:
  name: 'demo-config'
  labels:
    application: patroni
    cluster-name: "demo"
    app.kubernetes.io/managed-by: "Helm"
    helm.sh/chart: "patroni-3.2.0"
spec:
  clusterIP: None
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
    patroni/cluster: '{"bypass":true,"lock":"store","podsService":"demo-pods","restapiUser":true,"store":"endpoints","tls":false}'
type: Opaque
stringData:
  1-chart.yml: |
    bootstrap:
      dcs:
        failsafe_mode: true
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
  serviceName: "demo-pods"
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
          value: "true"
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: "true"
        - name: PATRONI_KUBERNETES_LABELS
          value: '{application: patroni, cluster-name: demo}'
        - name: PATRONI_KUBERNETES_LEADER_LABEL_VALUE
          value: "master"
        - name: PATRONI_KUBERNETES_STANDBY_LEADER_LABEL_VALUE
          value: "master"
        - name: PATRONI_KUBERNETES_FOLLOWER_LABEL_VALUE
          value: "replica"
        - name: PATRONI_SUPERUSER_USERNAME
          value: "postgres"
        - name: PATRONI_SUPERUSER_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "demo"
              key: superuser-password
        - name: PATRONI_REPLICATION_USERNAME
          value: "standby"
        - name: PATRONI_REPLICATION_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "demo"
              key: replication-password
        - name: PATRONI_RESTAPI_USERNAME
          value: "patroni"
        - name: PATRONI_RESTAPI_PASSWORD
          valueFrom:
            secretKeyRef:
              name: "demo"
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
