# A three-member cluster with Endpoints as the DCS, for Kubernetes 1.20 to 1.36. See docs/kubernetes.md.
# Install it in any namespace with `kubectl apply -n NAMESPACE -f patroni.yaml`. Only a cluster administrator can grant the Role,
# because it includes write access to Endpoints.

# Prevents garbage collection of the Endpoints patronidemo-config, which hold the dynamic configuration.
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
# Gives every pod a DNS name, such as patronidemo-0.patronidemo-pods.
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
  - name: postgresql
    port: 5432
    targetPort: 5432
  - name: patroni
    port: 8008
    targetPort: 8008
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
  updateStrategy:
    type: RollingUpdate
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
      # The time that a primary has to perform a switchover and shut down cleanly.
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
                  cluster-name: patronidemo
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        # Changing the ownership at every start would take minutes on a large volume.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      # The volume's mount point belongs to root, so the data directory is a private subdirectory.
      - name: data-directory
        image: patroni
        imagePullPolicy: IfNotPresent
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
        image: patroni
        imagePullPolicy: IfNotPresent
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
            scheme: HTTP
            path: /readiness
            port: 8008
          periodSeconds: 2
          timeoutSeconds: 3
          failureThreshold: 3
        # The REST API does not start until the member has reached the API server.
        startupProbe:
          httpGet:
            scheme: HTTP
            path: /liveness
            port: 8008
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3600
        livenessProbe:
          httpGet:
            scheme: HTTP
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
        - name: PATRONI_KUBERNETES_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        # This requires the permission in api-servers.yaml, and is disabled without it.
        - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
          value: 'true'
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: 'true'
        - name: PATRONI_KUBERNETES_LABELS
          value: '{application: patroni, cluster-name: patronidemo}'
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
        - name: PATRONI_SCOPE
          value: patronidemo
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
      volumes:
      - name: run
        emptyDir: {}
      - name: socket
        emptyDir: {}
      - name: tmp
        emptyDir: {}
      # Parallel queries need more than the 64 MB that a container gets.
      - name: shm
        emptyDir:
          medium: Memory
          sizeLimit: 256Mi
  volumeClaimTemplates:
  - metadata:
      name: pgdata
      labels:
        application: patroni
        cluster-name: patronidemo
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 5Gi
---
# Routes clients to the primary. There is no selector, because the leader writes its address into the Endpoints of this name.
# Do not add those Endpoints to this file. Reapplying it would erase the address.
apiVersion: v1
kind: Service
metadata:
  name: patronidemo
  labels:
    application: patroni
    cluster-name: patronidemo
spec:
  type: ClusterIP
  ports:
  - port: 5432
    targetPort: 5432
---
apiVersion: v1
kind: Service
metadata:
  name: patronidemo-repl
  labels:
    application: patroni
    cluster-name: patronidemo
    role: replica
spec:
  type: ClusterIP
  selector:
    application: patroni
    cluster-name: patronidemo
    role: replica
  ports:
  - port: 5432
    targetPort: 5432
---
# Replace these passwords: kubectl create secret generic patronidemo --from-literal=superuser-password=… --from-literal=…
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
- apiGroups: ['']
  resources: [endpoints]
  # Only `patronictl remove` requires delete and deletecollection.
  verbs: [create, get, list, patch, update, watch, delete, deletecollection]
- apiGroups: ['']
  resources: [pods]
  verbs: [get, list, patch, update, watch]
# The agent creates the Service patronidemo-config if it does not exist.
- apiGroups: ['']
  resources: [services]
  verbs: [create]
# OpenShift requires this additional permission to write a pod's address into Endpoints.
- apiGroups: ['']
  resources: [endpoints/restricted]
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
