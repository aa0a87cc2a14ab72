# Rendered by scripts/render-charts from chart b90e536612bf9a1a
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
            synchronous_cross_site: prefer_remote
          members:
          - demo-0
          - demo-1
          - demo-2
        manage_synchronized_standby_slots: true
        postgresql:
          pg_hba:
          - hostnossl all postgres all reject
          - local all all peer
          - host all all all scram-sha-256
          - hostssl replication standby all scram-sha-256
        sealed_failover_silence: 2
        synchronous_cross_site: prefer_remote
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
  dcs.json: "{\"failsafe_mode\":true,\"helm_chart\":{\"defaults\":{\"manage_synchronized_standby_slots\":true,\"postgresql\":{\"max_slot_wal_keep_percent\":25,\"pg_hba\":[\"hostnossl all postgres all reject\",\"local all all peer\",\"host all all all scram-sha-256\",\"hostssl replication standby all scram-sha-256\"],\"use_pg_rewind\":true},\"sealed_failover_silence\":2,\"synchronous_mode\":\"quorum\"},\"members\":[\"demo-0\",\"demo-1\",\"demo-2\"]},\"synchronous_cross_site\":\"prefer_remote\"}"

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
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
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
      - name: site
        image: "patroni:latest"
        imagePullPolicy: "IfNotPresent"
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        terminationMessagePolicy: FallbackToLogsOnError
        command:
        - python3
        - -c
        - |
          import json, os, pathlib, sys
          label, node = 'topology.kubernetes.io/zone', os.environ['NODE_NAME']
      
          def fail(reason, hint):
              sys.exit(f'could not determine the zone of node "{node}": {reason}\nHINT: {hint}')
      
          zone = os.environ['POD_ZONE']
          if not zone:
              fail(f'the pod has no label "{label}"',
                   'Before Kubernetes 1.35, set siteFromZone to "node". Otherwise, label the node. Then delete this pod.')
      
          directory = pathlib.Path('/run/patroni/patroni.yml')
          directory.mkdir(mode=0o700, exist_ok=True)
          (directory / '1-site.yml').write_text(f'site: {json.dumps(zone)}\n')
          print(f'using zone "{zone}" of node "{node}" as the site')
        env:
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: POD_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        resources:
          requests:
            cpu: 100m
            memory: 256Mi
        volumeMounts:
        - name: run
          mountPath: /run/patroni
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
          secretName: "demo-certificate"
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
  name: 'demo-dcs-848bc305'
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
        patroni/dcs: "4ee13ba70452d86a"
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
          secretName: "demo-certificate"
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
