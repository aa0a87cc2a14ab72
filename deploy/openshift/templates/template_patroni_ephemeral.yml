# oc create -f this -n openshift; oc new-app patroni-pgsql-ephemeral. Runs under the restricted SCC. See ../README.md.
apiVersion: template.openshift.io/v1
kind: Template
metadata:
  name: patroni-pgsql-ephemeral
  annotations:
    description: PostgreSQL, highly available through Patroni, without persistent storage. The data is deleted with the pods.
    iconClass: icon-postgresql
    openshift.io/display-name: Patroni PostgreSQL (Ephemeral)
    openshift.io/long-description: >-
      A cluster of PostgreSQL servers with automatic failover, without persistent storage. The data is deleted with the pods.
    tags: database,postgresql
labels:
  template: patroni-pgsql-ephemeral
objects:
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_CLUSTER_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    type: ClusterIP
    sessionAffinity: None
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: primary
    ports:
    - port: 5432
      protocol: TCP
      targetPort: 5432
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_PRIMARY_SERVICE_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    type: ClusterIP
    sessionAffinity: None
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: primary
    ports:
    - port: 5432
      protocol: TCP
      targetPort: 5432
# The primary's Service under its name from before Patroni 4, for existing clients.
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_MASTER_SERVICE_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    type: ClusterIP
    sessionAffinity: None
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: primary
    ports:
    - port: 5432
      protocol: TCP
      targetPort: 5432
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_REPLICA_SERVICE_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    type: ClusterIP
    sessionAffinity: None
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: replica
    ports:
    - port: 5432
      protocol: TCP
      targetPort: 5432
# Gives every pod a DNS name.
- apiVersion: v1
  kind: Service
  metadata:
    name: ${APPLICATION_NAME}-pods
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    clusterIP: None
    publishNotReadyAddresses: true
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
    ports:
    - name: postgresql
      port: 5432
      targetPort: 5432
    - name: patroni
      port: 8008
      targetPort: 8008
- apiVersion: v1
  kind: Secret
  metadata:
    name: ${PATRONI_CLUSTER_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  type: Opaque
  stringData:
    superuser-password: ${PATRONI_SUPERUSER_PASSWORD}
    replication-password: ${PATRONI_REPLICATION_PASSWORD}
    admin-password: ${PATRONI_ADMIN_PASSWORD}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    name: ${APPLICATION_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    replicas: 3
    serviceName: ${APPLICATION_NAME}-pods
    # After a full outage, the pods must start in parallel, because the member that can become leader might be any of them.
    podManagementPolicy: Parallel
    revisionHistoryLimit: 10
    updateStrategy:
      type: OnDelete
    selector:
      matchLabels:
        application: ${APPLICATION_NAME}
        cluster-name: ${PATRONI_CLUSTER_NAME}
    template:
      metadata:
        labels:
          application: ${APPLICATION_NAME}
          cluster-name: ${PATRONI_CLUSTER_NAME}
      spec:
        serviceAccountName: ${SERVICE_ACCOUNT}
        # The time that a primary has to perform a switchover and shut down cleanly.
        terminationGracePeriodSeconds: 120
        # The restricted SCC assigns runAsUser, fsGroup and seccompProfile.
        securityContext: {}
        affinity:
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    application: ${APPLICATION_NAME}
                    cluster-name: ${PATRONI_CLUSTER_NAME}
        # fsGroup makes directories group-writable, which PostgreSQL rejects. The agent corrects the mode before every start.
        # This container prepares the directory, with the right owner and mode, for the first start.
        initContainers:
        - name: fix-perms
          image: image-registry.openshift-image-registry.svc:5000/${NAMESPACE}/patroni:latest
          imagePullPolicy: IfNotPresent
          command: [sh, -c, 'mkdir -p /home/postgres/pgdata/pgroot/data && chmod 0700 /home/postgres/pgdata/pgroot/data']
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
          - name: ${APPLICATION_NAME}
            mountPath: /home/postgres/pgdata
        containers:
        - name: ${APPLICATION_NAME}
          image: image-registry.openshift-image-registry.svc:5000/${NAMESPACE}/patroni:latest
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          env:
          - name: PATRONI_KUBERNETES_POD_IP
            valueFrom:
              fieldRef:
                fieldPath: status.podIP
          - name: PATRONI_KUBERNETES_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
            value: 'true'
          - name: PATRONI_KUBERNETES_LABELS
            value: '{application: ${APPLICATION_NAME}, cluster-name: ${PATRONI_CLUSTER_NAME}}'
          - name: PATRONI_SUPERUSER_USERNAME
            value: ${PATRONI_SUPERUSER_USERNAME}
          - name: PATRONI_SUPERUSER_PASSWORD
            valueFrom:
              secretKeyRef:
                name: ${PATRONI_CLUSTER_NAME}
                key: superuser-password
          - name: PATRONI_REPLICATION_USERNAME
            value: ${PATRONI_REPLICATION_USERNAME}
          - name: PATRONI_REPLICATION_PASSWORD
            valueFrom:
              secretKeyRef:
                name: ${PATRONI_CLUSTER_NAME}
                key: replication-password
          - name: PATRONI_ADMIN_USERNAME
            value: ${PATRONI_ADMIN_USERNAME}
          - name: PATRONI_ADMIN_PASSWORD
            valueFrom:
              secretKeyRef:
                name: ${PATRONI_CLUSTER_NAME}
                key: admin-password
          - name: PATRONI_SCOPE
            value: ${PATRONI_CLUSTER_NAME}
          - name: PATRONI_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: PATRONI_POSTGRESQL_DATA_DIR
            value: /home/postgres/pgdata/pgroot/data
          - name: PATRONI_POSTGRESQL_PGPASS
            value: /tmp/pgpass
          - name: PATRONI_POSTGRESQL_LISTEN
            value: '*:5432'
          - name: PATRONI_RESTAPI_LISTEN
            value: '*:8008'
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
          resources:
            limits:
              memory: ${MEMORY_LIMIT}
          volumeMounts:
          - name: ${APPLICATION_NAME}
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
        - name: ${APPLICATION_NAME}
          emptyDir: {}
        - name: run
          emptyDir: {}
        - name: socket
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        # Parallel queries need more than the default of 64 MiB. This volume counts towards the container's memory limit.
        - name: shm
          emptyDir:
            medium: Memory
- apiVersion: v1
  kind: ServiceAccount
  metadata:
    name: ${SERVICE_ACCOUNT}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata:
    name: ${SERVICE_ACCOUNT}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  # A project administrator has all of these permissions, and can therefore grant them.
  rules:
  - apiGroups: ['']
    resources: [configmaps]
    # Only `patronictl remove` requires delete and deletecollection.
    verbs: [create, get, list, patch, update, watch, delete, deletecollection]
  - apiGroups: ['']
    resources: [pods]
    verbs: [get, list, patch, update, watch]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata:
    name: ${SERVICE_ACCOUNT}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  roleRef:
    apiGroup: rbac.authorization.k8s.io
    kind: Role
    name: ${SERVICE_ACCOUNT}
  subjects:
  - kind: ServiceAccount
    name: ${SERVICE_ACCOUNT}
parameters:
- name: APPLICATION_NAME
  displayName: Application Name
  description: The name of the application, which is used as a label on all objects.
  value: patroni-ephemeral
- name: PATRONI_CLUSTER_NAME
  displayName: Cluster Name
  description: The name of the cluster. Its ConfigMaps have this name with the suffixes -config, -leader, -failover and -sync.
  value: patroniocp
- name: PATRONI_PRIMARY_SERVICE_NAME
  displayName: Primary service name
  description: The Service that routes clients to the primary.
  value: patroni-ephemeral-primary
- name: PATRONI_MASTER_SERVICE_NAME
  displayName: Primary service name before Patroni 4
  description: A second Service that routes clients to the primary.
  value: patroni-ephemeral-master
- name: PATRONI_REPLICA_SERVICE_NAME
  displayName: Replica service name
  description: The Service that routes clients to the replicas.
  value: patroni-ephemeral-replica
- name: MEMORY_LIMIT
  displayName: Memory Limit
  description: The memory limit of each container.
  value: 512Mi
- name: NAMESPACE
  displayName: ImageStream Namespace
  description: The namespace with the ImageStream called patroni.
  value: openshift
- name: PATRONI_SUPERUSER_USERNAME
  displayName: Superuser Username
  description: The name of the PostgreSQL superuser.
  value: postgres
- name: PATRONI_SUPERUSER_PASSWORD
  displayName: Superuser Password
  description: The password of the superuser.
  generate: expression
  from: '[a-zA-Z0-9]{24}'
- name: PATRONI_REPLICATION_USERNAME
  displayName: Replication Username
  description: The name of the replication user.
  value: standby
- name: PATRONI_REPLICATION_PASSWORD
  displayName: Replication Password
  description: The password of the replication user.
  generate: expression
  from: '[a-zA-Z0-9]{24}'
- name: PATRONI_ADMIN_USERNAME
  displayName: Admin Username
  description: An additional role that can create databases and roles. If empty, none is created.
  value: admin
- name: PATRONI_ADMIN_PASSWORD
  displayName: Admin Password
  description: The password of the additional role.
  generate: expression
  from: '[a-zA-Z0-9]{24}'
- name: SERVICE_ACCOUNT
  displayName: Service Account
  description: The ServiceAccount that the template creates for the pods.
  value: patroniocp
