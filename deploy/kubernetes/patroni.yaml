# Generated from the Helm chart by scripts/render-manifests. Do not edit.
# A cluster of three members with Endpoints as the DCS, which a cluster administrator must apply.
# It requires the Secrets patronidemo and patronidemo-tls (docs/kubernetes.md#without-helm).
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: patronidemo
  labels:
    application: patroni
    cluster-name: patronidemo
---
apiVersion: v1
kind: Secret
metadata:
  name: patronidemo-settings
  labels:
    application: patroni
    cluster-name: patronidemo
type: Opaque
stringData:
  1-chart.yml: |
    bootstrap:
      dcs:
        failsafe_mode: true
        manage_synchronized_standby_slots: true
        postgresql:
          pg_hba:
          - hostnossl all postgres all reject
          - local all all peer
          - host all all all scram-sha-256
          - hostssl replication standby all scram-sha-256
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: patronidemo
  labels:
    application: patroni
    cluster-name: patronidemo
rules:
- apiGroups:
  - ''
  resources:
  - endpoints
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
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - create
- apiGroups:
  - ''
  resources:
  - endpoints/restricted
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: patronidemo
  labels:
    application: patroni
    cluster-name: patronidemo
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: patronidemo
subjects:
- kind: ServiceAccount
  name: patronidemo
---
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
    protocol: TCP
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
    protocol: TCP
---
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
    protocol: TCP
  - name: patroni
    port: 8008
    targetPort: 8008
    protocol: TCP
---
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
      terminationGracePeriodSeconds: 120
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: patronidemo
              topologyKey: kubernetes.io/hostname
            weight: 100
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  application: patroni
                  cluster-name: patronidemo
              topologyKey: topology.kubernetes.io/zone
            weight: 25
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            application: patroni
            cluster-name: patronidemo
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: data-directory
        image: patroni:latest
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
          requests:
            cpu: 100m
            memory: 256Mi
        volumeMounts:
        - name: pgdata
          mountPath: /home/postgres/pgdata
      containers:
      - name: patroni
        image: patroni:latest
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
          value: patronidemo
        - name: PATRONI_KUBERNETES_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: PATRONI_KUBERNETES_BYPASS_API_SERVICE
          value: 'true'
        - name: PATRONI_KUBERNETES_USE_ENDPOINTS
          value: 'true'
        - name: PATRONI_KUBERNETES_LABELS
          value: '{application: patroni, cluster-name: patronidemo}'
        - name: PATRONI_KUBERNETES_LEADER_LABEL_VALUE
          value: primary
        - name: PATRONI_KUBERNETES_STANDBY_LEADER_LABEL_VALUE
          value: primary
        - name: PATRONI_KUBERNETES_FOLLOWER_LABEL_VALUE
          value: replica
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
        - name: PATRONI_RESTAPI_USERNAME
          value: patroni
        - name: PATRONI_RESTAPI_PASSWORD
          valueFrom:
            secretKeyRef:
              name: patronidemo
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
          sizeLimit: 256Mi
      - name: settings
        secret:
          secretName: patronidemo-settings
      - name: certificates
        secret:
          secretName: patronidemo-tls
          defaultMode: 288
  volumeClaimTemplates:
  - metadata:
      name: pgdata
      labels:
        application: patroni
        cluster-name: patronidemo
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 5Gi
