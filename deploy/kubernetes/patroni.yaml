# A cluster of three members for `kubectl apply`: the Helm chart's design with Endpoints as the DCS, and without TLS or REST API
# credentials. A cluster administrator must apply it (docs/kubernetes.md). The agents create the Endpoints, so reapplying this file
# does not change the cluster's state. deploy/kubernetes/citus edits this file line by line, and depends on its layout.
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: patronidemo
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: patronidemo
rules:
# The DCS. Only `patronictl remove` requires delete and deletecollection.
- apiGroups: ['']
  resources: [endpoints]
  verbs: [create, get, list, patch, update, watch, delete, deletecollection]
# Each member publishes its state and role on its pod.
- apiGroups: ['']
  resources: [pods]
  verbs: [get, list, patch, update, watch]
# The agent creates the -config Service if it is missing. OpenShift requires endpoints/restricted for Endpoints with pod addresses.
- apiGroups: ['']
  resources: [services, endpoints/restricted]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: patronidemo
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: patronidemo
subjects:
- kind: ServiceAccount
  name: patronidemo
---
# These passwords are public. Replace this Secret before the first installation. A later change does not alter the existing roles.
apiVersion: v1
kind: Secret
metadata:
  name: patronidemo
  labels:
    application: patroni
    cluster-name: patronidemo
type: Opaque
stringData:
  superuser-password: zalando
  replication-password: rep-pass
---
# Routes clients to the primary. It has no selector, because the leader writes its own address into the Endpoints of this name.
apiVersion: v1
kind: Service
metadata:
  name: patronidemo
  labels:
    application: patroni
    cluster-name: patronidemo
spec:
  ports:
  - {port: 5432, targetPort: 5432}
---
# Routes clients to the replicas.
apiVersion: v1
kind: Service
metadata:
  name: patronidemo-repl
  labels:
    application: patroni
    cluster-name: patronidemo
    role: replica
spec:
  selector:
    application: patroni
    cluster-name: patronidemo
    role: replica
  ports:
  - {port: 5432, targetPort: 5432}
---
# Gives every pod a DNS name.
apiVersion: v1
kind: Service
metadata:
  name: patronidemo-pods
  labels:
    application: patroni
    cluster-name: patronidemo
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    application: patroni
    cluster-name: patronidemo
  ports:
  - {name: postgresql, port: 5432, targetPort: 5432}
  - {name: patroni, port: 8008, targetPort: 8008}
---
# Prevents garbage collection of the Endpoints of this name, which hold the dynamic configuration.
apiVersion: v1
kind: Service
metadata:
  name: patronidemo-config
  labels:
    application: patroni
    cluster-name: patronidemo
spec:
  clusterIP: None
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: patronidemo
  labels:
    application: patroni
    cluster-name: patronidemo
spec:
  replicas: 3
  serviceName: patronidemo-pods
  # After a full outage, the pods must start in parallel, because the member that can become leader might be any of them.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      application: patroni
      cluster-name: patronidemo
  template:
    metadata:
      labels:
        application: patroni
        cluster-name: patronidemo
    spec:
      serviceAccountName: patronidemo
      terminationGracePeriodSeconds: 120
      # These are only preferences, so the members also start if there are fewer than three nodes.
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            application: patroni
            cluster-name: patronidemo
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: patronidemo
          - weight: 25
            podAffinityTerm:
              topologyKey: topology.kubernetes.io/zone
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: patronidemo
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
      # The volume's mount point belongs to root, so the data directory is a private subdirectory.
      - name: data-directory
        image: patroni
        imagePullPolicy: IfNotPresent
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
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 100m, memory: 256Mi}
        volumeMounts:
        - {name: pgdata, mountPath: /home/postgres/pgdata}
      containers:
      - name: patroni
        image: patroni
        imagePullPolicy: IfNotPresent
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        ports:
        - {name: patroni, containerPort: 8008}
        - {name: postgresql, containerPort: 5432}
        readinessProbe:
          httpGet: {path: /readiness, port: 8008}
          periodSeconds: 2
          timeoutSeconds: 3
        # The REST API does not start until the member has reached the API server.
        startupProbe:
          httpGet: {path: /liveness, port: 8008}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3600
        livenessProbe:
          httpGet: {path: /liveness, port: 8008}
          periodSeconds: 10
          timeoutSeconds: 5
        env:
        # The cluster and its DCS.
        - name: PATRONI_SCOPE
          value: patronidemo
        - name: PATRONI_KUBERNETES_LABELS
          value: '{application: patroni, cluster-name: patronidemo}'
        - name: PATRONI_KUBERNETES_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: 'true'
        # This setting takes effect only after api-servers.yaml has been applied.
        - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
          value: 'true'
        # This member.
        - name: PATRONI_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - name: PATRONI_KUBERNETES_POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: PATRONI_RESTAPI_LISTEN
          value: '*:8008'
        - name: PATRONI_POSTGRESQL_LISTEN
          value: '*:5432'
        - name: PATRONI_POSTGRESQL_DATA_DIR
          value: /home/postgres/pgdata/pgroot/data
        - name: PATRONI_POSTGRESQL_PGPASS
          value: /run/patroni/pgpass
        # The PostgreSQL roles.
        - name: PATRONI_SUPERUSER_USERNAME
          value: postgres
        - name: PATRONI_SUPERUSER_PASSWORD
          valueFrom:
            secretKeyRef:
              name: patronidemo
              key: superuser-password
        - name: PATRONI_REPLICATION_USERNAME
          value: standby
        - name: PATRONI_REPLICATION_PASSWORD
          valueFrom:
            secretKeyRef:
              name: patronidemo
              key: replication-password
        resources:
          requests: {cpu: 100m, memory: 256Mi}
        volumeMounts:
        - {name: pgdata, mountPath: /home/postgres/pgdata}
        - {name: run, mountPath: /run/patroni}
        - {name: socket, mountPath: /run/postgresql}
        - {name: tmp, mountPath: /tmp}
        - {name: shm, mountPath: /dev/shm}
      volumes:
      - {name: run, emptyDir: {}}
      - {name: socket, emptyDir: {}}
      - {name: tmp, emptyDir: {}}
      - {name: shm, emptyDir: {medium: Memory, sizeLimit: 256Mi}}
  volumeClaimTemplates:
  - metadata:
      name: pgdata
      labels:
        application: patroni
        cluster-name: patronidemo
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 5Gi}
