# The Helm chart's design as an OpenShift template, with ConfigMaps as the DCS (docs/openshift.md).
# The two templates differ only in their names, their defaults and the data volume. Change them together.
apiVersion: template.openshift.io/v1
kind: Template
metadata:
  name: patroni-pgsql-ephemeral
  annotations:
    openshift.io/display-name: PostgreSQL with automatic failover (ephemeral storage)
    description: Three PostgreSQL servers for tests, managed by patroni-swift. Deleting all pods deletes the data.
    openshift.io/long-description: >-
      Creates one primary and two replicas, a Service for each role, and a Secret with the passwords. If the primary fails, a replica
      is promoted. The image "patroni" must already be in the internal registry.
    iconClass: icon-postgresql
    tags: database,postgresql
labels:
  template: patroni-pgsql-ephemeral

parameters:
- name: PATRONI_CLUSTER_NAME
  displayName: Cluster name
  description: Also the name of the Secret and of a Service for the primary. It must be unique in the project.
  value: patroniocp
- name: APPLICATION_NAME
  displayName: StatefulSet name
  description: Also the prefix of the pod names, and the value of the label "application".
  value: patroni-ephemeral
- name: SERVICE_ACCOUNT
  displayName: ServiceAccount name
  description: The pods run under this account. Its Role and RoleBinding have the same name.
  value: patroniocp
- name: NAMESPACE
  displayName: Project of the image
  description: The pods pull patroni:latest from this project in the internal registry.
  value: openshift
- name: MEMORY_LIMIT
  displayName: Memory per pod
  description: The limit covers PostgreSQL and the agent.
  value: 512Mi
- name: PATRONI_PRIMARY_SERVICE_NAME
  displayName: Read-write Service
  description: Routes clients to the primary.
  value: patroni-ephemeral-primary
- name: PATRONI_MASTER_SERVICE_NAME
  displayName: Second read-write Service
  description: Routes clients that use the older name to the primary.
  value: patroni-ephemeral-master
- name: PATRONI_REPLICA_SERVICE_NAME
  displayName: Read-only Service
  description: Routes clients to the replicas.
  value: patroni-ephemeral-replica
- name: PATRONI_SUPERUSER_USERNAME
  displayName: Superuser role
  description: The agent manages PostgreSQL as this role.
  value: postgres
- name: PATRONI_SUPERUSER_PASSWORD
  displayName: Password of the superuser role
  description: Generated if empty. For an existing cluster, pass the current password.
  generate: expression
  from: '[a-zA-Z0-9]{24}'
- name: PATRONI_REPLICATION_USERNAME
  displayName: Replication role
  description: The replicas stream WAL as this role.
  value: standby
- name: PATRONI_REPLICATION_PASSWORD
  displayName: Password of the replication role
  description: Generated if empty. For an existing cluster, pass the current password.
  generate: expression
  from: '[a-zA-Z0-9]{24}'
- name: PATRONI_ADMIN_USERNAME
  displayName: Administrator role
  description: A new cluster gets this role, which can create databases and roles.
  value: admin
- name: PATRONI_ADMIN_PASSWORD
  displayName: Password of the administrator role
  description: Generated if empty. For an existing cluster, pass the current password.
  generate: expression
  from: '[a-zA-Z0-9]{24}'

objects:
- apiVersion: v1
  kind: ServiceAccount
  metadata:
    name: ${SERVICE_ACCOUNT}
    labels: &cluster
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}

- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata:
    name: ${SERVICE_ACCOUNT}
    labels: *cluster
  rules:
  # The DCS. Only `patronictl remove` requires delete and deletecollection.
  - apiGroups: ['']
    resources: [configmaps]
    verbs: [create, get, list, patch, update, watch, delete, deletecollection]
  # Each member publishes its state and role on its pod.
  - apiGroups: ['']
    resources: [pods]
    verbs: [get, list, patch, update, watch]

- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata:
    name: ${SERVICE_ACCOUNT}
    labels: *cluster
  roleRef:
    apiGroup: rbac.authorization.k8s.io
    kind: Role
    name: ${SERVICE_ACCOUNT}
  subjects:
  - kind: ServiceAccount
    name: ${SERVICE_ACCOUNT}

- apiVersion: v1
  kind: Secret
  metadata:
    name: ${PATRONI_CLUSTER_NAME}
    labels: *cluster
  type: Opaque
  stringData:
    superuser-password: ${PATRONI_SUPERUSER_PASSWORD}
    replication-password: ${PATRONI_REPLICATION_PASSWORD}
    admin-password: ${PATRONI_ADMIN_PASSWORD}

# These three Services route clients to the primary.
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_CLUSTER_NAME}
    labels: *cluster
  spec: &primary
    # Only the label decides. A pod on a NotReady node is marked as not ready, even if its primary is still accepting writes.
    publishNotReadyAddresses: true
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: primary
    ports:
    - {port: 5432, targetPort: 5432}
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_PRIMARY_SERVICE_NAME}
    labels: *cluster
  spec: *primary
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_MASTER_SERVICE_NAME}
    labels: *cluster
  spec: *primary

# Routes clients to the replicas.
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_REPLICA_SERVICE_NAME}
    labels: *cluster
  spec:
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: replica
    ports:
    - {port: 5432, targetPort: 5432}

# Gives every pod a DNS name.
- apiVersion: v1
  kind: Service
  metadata:
    name: ${APPLICATION_NAME}-pods
    labels: *cluster
  spec:
    clusterIP: None
    publishNotReadyAddresses: true
    selector: *cluster
    ports:
    - {name: postgresql, port: 5432, targetPort: 5432}
    - {name: patroni, port: 8008, targetPort: 8008}

- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: ${APPLICATION_NAME}
    labels: *cluster
  spec:
    replicas: 3
    serviceName: ${APPLICATION_NAME}-pods
    # After a full outage, the pods must start in parallel, because the member that can become leader might be any of them.
    podManagementPolicy: Parallel
    # deploy/kubernetes/roll replaces outdated pods.
    updateStrategy: {type: OnDelete}
    selector:
      matchLabels: *cluster
    template:
      metadata:
        labels: *cluster
      # The pod has no securityContext, because the SCC assigns the user, the groups and the seccomp profile.
      spec:
        serviceAccountName: ${SERVICE_ACCOUNT}
        terminationGracePeriodSeconds: 120
        # These are only preferences, so the members also start if there are fewer than three nodes.
        topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *cluster
        affinity:
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: *cluster
            - weight: 25
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: *cluster
        initContainers:
        # The volume's mount point belongs to root, so the data directory is a private subdirectory.
        - name: fix-perms
          image: image-registry.openshift-image-registry.svc:5000/${NAMESPACE}/patroni:latest
          imagePullPolicy: IfNotPresent
          command:
          - sh
          - -ec
          # It does not create the data directory, which is absent while a restore or an upgrade is replacing it.
          - |
            mkdir -p /home/postgres/pgdata/pgroot
            [ ! -d /home/postgres/pgdata/pgroot/data ] || chmod 0700 /home/postgres/pgdata/pgroot/data
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: &resources
            limits:
              memory: ${MEMORY_LIMIT}
          volumeMounts:
          - {name: '${APPLICATION_NAME}', mountPath: /home/postgres/pgdata}
        containers:
        - name: ${APPLICATION_NAME}
          image: image-registry.openshift-image-registry.svc:5000/${NAMESPACE}/patroni:latest
          imagePullPolicy: IfNotPresent
          securityContext: *unprivileged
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
            value: ${PATRONI_CLUSTER_NAME}
          - name: PATRONI_KUBERNETES_LABELS
            value: '{application: ${APPLICATION_NAME}, cluster-name: ${PATRONI_CLUSTER_NAME}}'
          - name: PATRONI_KUBERNETES_NAMESPACE
            valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          # This setting takes effect only after deploy/kubernetes/api-servers.yaml has been applied.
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
            value: ${PATRONI_SUPERUSER_USERNAME}
          - name: PATRONI_SUPERUSER_PASSWORD
            valueFrom: {secretKeyRef: {name: '${PATRONI_CLUSTER_NAME}', key: superuser-password}}
          - name: PATRONI_REPLICATION_USERNAME
            value: ${PATRONI_REPLICATION_USERNAME}
          - name: PATRONI_REPLICATION_PASSWORD
            valueFrom: {secretKeyRef: {name: '${PATRONI_CLUSTER_NAME}', key: replication-password}}
          - name: PATRONI_ADMIN_USERNAME
            value: ${PATRONI_ADMIN_USERNAME}
          - name: PATRONI_ADMIN_PASSWORD
            valueFrom: {secretKeyRef: {name: '${PATRONI_CLUSTER_NAME}', key: admin-password}}
          resources: *resources
          volumeMounts:
          - {name: '${APPLICATION_NAME}', mountPath: /home/postgres/pgdata}
          - {name: run, mountPath: /run/patroni}
          - {name: socket, mountPath: /run/postgresql}
          - {name: tmp, mountPath: /tmp}
          - {name: shm, mountPath: /dev/shm}
        volumes:
        - {name: '${APPLICATION_NAME}', emptyDir: {}}
        - {name: run, emptyDir: {}}
        - {name: socket, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - {name: shm, emptyDir: {medium: Memory}}
