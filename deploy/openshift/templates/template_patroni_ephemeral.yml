# Generated from the Helm chart by scripts/render-manifests. Do not edit.
---
apiVersion: template.openshift.io/v1
kind: Template
metadata:
  name: patroni-pgsql-ephemeral
  annotations:
    openshift.io/display-name: PostgreSQL with automatic failover (ephemeral storage)
    description: Three PostgreSQL servers for tests, managed by patroni-swift. Deleting all pods deletes the data.
    openshift.io/long-description: Creates one primary and two replicas, a Service for each role, and a Secret with the passwords. If the primary fails, a replica is promoted. The image "patroni" must already be in the internal registry.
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
  description: Routes clients to the primary. The TLS certificate is issued for this name.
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
- name: PATRONI_RESTAPI_USERNAME
  displayName: REST API user
  description: Changes through the REST API require this username.
  value: patroni
- name: PATRONI_RESTAPI_PASSWORD
  displayName: Password of the REST API user
  description: Generated if empty. For an existing cluster, pass the current password.
  generate: expression
  from: '[a-zA-Z0-9]{24}'
objects:
- apiVersion: v1
  kind: ServiceAccount
  metadata:
    name: ${SERVICE_ACCOUNT}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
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
    restapi-password: ${PATRONI_RESTAPI_PASSWORD}
    admin-password: ${PATRONI_ADMIN_PASSWORD}
  immutable: true
- apiVersion: v1
  kind: Secret
  metadata:
    name: ${PATRONI_CLUSTER_NAME}-settings
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  type: Opaque
  stringData:
    1-chart.yml: |
      bootstrap:
        dcs:
          failsafe_mode: true
          manage_synchronized_standby_slots: true
          postgresql:
            pg_hba:
            - hostnossl all "${PATRONI_SUPERUSER_USERNAME}" all reject
            - local all all peer
            - host all all all scram-sha-256
            - hostssl replication "${PATRONI_REPLICATION_USERNAME}" all scram-sha-256
          sealed_failover_silence: 2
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
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata:
    name: ${SERVICE_ACCOUNT}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  rules:
  - apiGroups:
    - ''
    resources:
    - configmaps
    verbs:
    - create
    - get
    - list
    - patch
    - update
    - watch
    - delete
    - deletecollection
  - apiGroups:
    - ''
    resources:
    - pods
    verbs:
    - get
    - list
    - patch
    - update
    - watch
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
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_CLUSTER_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    type: ClusterIP
    publishNotReadyAddresses: true
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: primary
    ports:
    - port: 5432
      targetPort: 5432
      protocol: TCP
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_PRIMARY_SERVICE_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
    annotations:
      service.beta.openshift.io/serving-cert-secret-name: ${PATRONI_CLUSTER_NAME}-tls
  spec:
    type: ClusterIP
    publishNotReadyAddresses: true
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: primary
    ports:
    - port: 5432
      targetPort: 5432
      protocol: TCP
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_MASTER_SERVICE_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    type: ClusterIP
    publishNotReadyAddresses: true
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: primary
    ports:
    - port: 5432
      targetPort: 5432
      protocol: TCP
- apiVersion: v1
  kind: Service
  metadata:
    name: ${PATRONI_REPLICA_SERVICE_NAME}
    labels:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
  spec:
    type: ClusterIP
    selector:
      application: ${APPLICATION_NAME}
      cluster-name: ${PATRONI_CLUSTER_NAME}
      role: replica
    ports:
    - port: 5432
      targetPort: 5432
      protocol: TCP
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
      protocol: TCP
    - name: patroni
      port: 8008
      targetPort: 8008
      protocol: TCP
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
    podManagementPolicy: Parallel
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
        terminationGracePeriodSeconds: 120
        affinity:
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
            - podAffinityTerm:
                labelSelector:
                  matchLabels:
                    application: ${APPLICATION_NAME}
                    cluster-name: ${PATRONI_CLUSTER_NAME}
                topologyKey: kubernetes.io/hostname
              weight: 100
            - podAffinityTerm:
                labelSelector:
                  matchLabels:
                    application: ${APPLICATION_NAME}
                    cluster-name: ${PATRONI_CLUSTER_NAME}
                topologyKey: topology.kubernetes.io/zone
              weight: 25
        topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              application: ${APPLICATION_NAME}
              cluster-name: ${PATRONI_CLUSTER_NAME}
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
        initContainers:
        - name: fix-perms
          image: image-registry.openshift-image-registry.svc:5000/${NAMESPACE}/patroni:latest
          imagePullPolicy: IfNotPresent
          command:
          - sh
          - -ec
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
              drop:
              - ALL
          resources:
            limits:
              memory: ${MEMORY_LIMIT}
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
              drop:
              - ALL
          ports:
          - name: patroni
            containerPort: 8008
            protocol: TCP
          - name: postgresql
            containerPort: 5432
            protocol: TCP
          readinessProbe:
            httpGet:
              scheme: HTTPS
              path: /readiness
              port: 8008
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 3
          startupProbe:
            httpGet:
              scheme: HTTPS
              path: /liveness
              port: 8008
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 3600
          livenessProbe:
            httpGet:
              scheme: HTTPS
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
            value: ${PATRONI_CLUSTER_NAME}
          - name: PATRONI_KUBERNETES_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
            value: 'true'
          - name: PATRONI_KUBERNETES_USE_ENDPOINTS
            value: 'false'
          - name: PATRONI_KUBERNETES_LABELS
            value: '{application: ${APPLICATION_NAME}, cluster-name: ${PATRONI_CLUSTER_NAME}}'
          - name: PATRONI_KUBERNETES_LEADER_LABEL_VALUE
            value: primary
          - name: PATRONI_KUBERNETES_STANDBY_LEADER_LABEL_VALUE
            value: primary
          - name: PATRONI_KUBERNETES_FOLLOWER_LABEL_VALUE
            value: replica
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
          - name: PATRONI_RESTAPI_USERNAME
            value: ${PATRONI_RESTAPI_USERNAME}
          - name: PATRONI_RESTAPI_PASSWORD
            valueFrom:
              secretKeyRef:
                name: ${PATRONI_CLUSTER_NAME}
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
          - name: settings
            mountPath: /etc/patroni
          - name: certificates
            mountPath: /etc/certificates
        volumes:
        - name: ${APPLICATION_NAME}
          emptyDir: {}
        - name: run
          emptyDir: {}
        - name: socket
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        - name: shm
          emptyDir:
            medium: Memory
        - name: settings
          secret:
            secretName: ${PATRONI_CLUSTER_NAME}-settings
        - name: certificates
          projected:
            defaultMode: 288
            sources:
            - secret:
                name: ${PATRONI_CLUSTER_NAME}-tls
            - configMap:
                name: openshift-service-ca.crt
                items:
                - key: service-ca.crt
                  path: ca.crt
