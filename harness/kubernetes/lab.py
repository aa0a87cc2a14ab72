#!/usr/bin/env python3
"""A real Kubernetes API server (kube-apiserver + etcd, no kubelet, no controllers) on this machine.

`up` makes what Patroni's pods find in a cluster: namespace, ServiceAccount, Role, Services, Pod objects with an address, and a
bound token for each. `exec` runs a command as one of the pods sees the world. `down` ends all of it and removes the folder.

On the host the API servers listen on 127.0.0.x, and the pods' addresses exist only as text: the API refuses loopback addresses in
Endpoints. With `--netns NAME` everything has real addresses in a network namespace, behind the Service's own (vip.py).

KUBE_APISERVER and ETCD name the programs; default: those in PATH, the API server else from conda-forge. Root; standard library only; openssl, iproute2.
"""
import argparse
import base64
import ctypes
import http.client
import json
import os
import pwd
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(HERE))
from lab import Failed
from lab.etcd import Etcd
from lab.ports import free_port, is_listening
from lab.processes import stat_fields
from lab.wait import poll

DEFAULT_DIR = os.environ.get('K8S_LAB_DIR') or os.path.join(tempfile.gettempdir(), 'k8s-lab')
SA_DIR = '/var/run/secrets/kubernetes.io/serviceaccount'  # fixed by Kubernetes, the same in every pod
CLONE_NEWNET, CLONE_NEWNS = 0x40000000, 0x00020000
MS_BIND, MS_REC, MS_PRIVATE = 4096, 16384, 1 << 18
VIP = '10.96.0.1'           # what pods see as KUBERNETES_SERVICE_HOST (netns mode)
SERVICE_RANGE = '10.96.0.0/24'
ISSUER = 'https://kubernetes.default.svc.cluster.local'
libc = ctypes.CDLL(None, use_errno=True)


def die(msg):
    sys.exit('lab: ' + msg)


def sh(*cmd, **kw):
    return subprocess.run(cmd, check=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, **kw).stdout


def sys_call(ret, what):
    if ret != 0:
        err = ctypes.get_errno()
        raise OSError(err, '%s: %s' % (what, os.strerror(err)))


def enter_netns(name):
    fd = os.open('/var/run/netns/' + name, os.O_RDONLY)
    try:
        sys_call(libc.setns(fd, CLONE_NEWNET), 'setns')
    finally:
        os.close(fd)


def proc_start(pid):
    fields = stat_fields(pid)
    return fields[19] if fields and fields[0] != 'Z' else None


class Lab:
    def __init__(self, path):
        self.dir = os.path.abspath(path)
        self.state_file = os.path.join(self.dir, 'state.json')
        self.s = {}

    # ---- state -------------------------------------------------------------------------------------------------
    def load(self):
        try:
            with open(self.state_file) as f:
                self.s = json.load(f)
        except FileNotFoundError:
            die('no lab in %s (run `up` first)' % self.dir)
        if self.s.get('netns'):
            enter_netns(self.s['netns'])
        return self

    def save(self):
        tmp = self.state_file + '.tmp'
        with open(tmp, 'w') as f:
            json.dump(self.s, f, indent=1)
        os.replace(tmp, self.state_file)

    def p(self, *parts):
        return os.path.join(self.dir, *parts)

    def write(self, name, data, mode=0o644):
        path = self.p(name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        tmp = path + '.new'
        with open(tmp, 'w') as f:
            f.write(data)
        os.chmod(tmp, mode)
        os.replace(tmp, path)
        return path

    # ---- processes ---------------------------------------------------------------------------------------------
    def spawn(self, name, argv):
        log = open(self.p('logs', name + '.log'), 'a')
        proc = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
                                cwd=self.dir)
        self.s['procs'][name] = {'pid': proc.pid, 'start': proc_start(proc.pid), 'argv': argv}
        self.save()
        return proc

    def alive(self, name):
        pr = self.s['procs'].get(name)
        return bool(pr and pr['start'] is not None and proc_start(pr['pid']) == pr['start'])

    def stop(self, name, sig=signal.SIGTERM, wait=10):
        if not self.alive(name):
            return
        pid = self.s['procs'][name]['pid']
        os.kill(pid, sig)
        end = time.time() + wait
        while time.time() < end:
            try:
                os.waitpid(pid, os.WNOHANG)
            except ChildProcessError:
                pass
            if not self.alive(name):
                return
            time.sleep(0.05)
        os.kill(pid, signal.SIGKILL)

    # ---- certificates ------------------------------------------------------------------------------------------
    def make_certs(self, sans):
        d = self.p('pki')
        os.makedirs(d, exist_ok=True)

        def key(name):
            sh('openssl', 'ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out', os.path.join(d, name + '.key'))

        def signed(name, subj, ext):
            key(name)
            f = os.path.join(d, name)
            with open(f + '.ext', 'w') as e:
                e.write(ext)
            sh('openssl', 'req', '-new', '-key', f + '.key', '-subj', subj, '-out', f + '.csr')
            sh('openssl', 'x509', '-req', '-in', f + '.csr', '-CA', d + '/ca.crt', '-CAkey', d + '/ca.key',
               '-CAcreateserial', '-days', '30', '-sha256', '-extfile', f + '.ext', '-out', f + '.crt')

        key('ca')
        sh('openssl', 'req', '-x509', '-new', '-key', d + '/ca.key', '-subj', '/CN=kubernetes', '-days', '30',
           '-sha256', '-addext', 'keyUsage=critical,digitalSignature,keyCertSign', '-out', d + '/ca.crt')
        signed('apiserver', '/CN=kube-apiserver',
               'basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature\nextendedKeyUsage=serverAuth\n'
               'subjectAltName=' + ','.join(sans) + '\n')
        signed('admin', '/O=system:masters/CN=lab-admin',
               'basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature\nextendedKeyUsage=clientAuth\n')
        sh('openssl', 'genrsa', '-out', d + '/sa.key', '2048')
        sh('openssl', 'rsa', '-in', d + '/sa.key', '-pubout', '-out', d + '/sa.pub')
        for f in os.listdir(d):
            os.chmod(os.path.join(d, f), 0o644 if f == 'ca.crt' else 0o600)

    # ---- talking to the API as administrator -------------------------------------------------------------------
    def api(self, method, path, body=None, ctype='application/json', server=None, token=None, ok=None, raw=False):
        """-> (status, parsed body)."""
        ctx = ssl.create_default_context(cafile=self.p('pki', 'ca.crt'))
        ctx.check_hostname = False
        if token is None:
            ctx.load_cert_chain(self.p('pki', 'admin.crt'), self.p('pki', 'admin.key'))
        srv = self.s['servers'][server or 0] if not isinstance(server, dict) else server
        conn = http.client.HTTPSConnection(srv['bind'], srv['port'], context=ctx, timeout=30)
        hdr = {'Content-Type': ctype, 'Accept': 'application/json'}
        if token:
            hdr['Authorization'] = 'Bearer ' + token
        try:
            conn.request(method, path, json.dumps(body) if body is not None else None, hdr)
            r = conn.getresponse()
            data = r.read()
            is_json = 'json' in (r.getheader('Content-Type') or '')
        finally:
            conn.close()
        if ok is not None and r.status not in ok:
            die('%s %s -> %d %s' % (method, path, r.status, data[:600].decode(errors='replace')))
        return r.status, (data if raw else (json.loads(data) if is_json else data.decode()))

    frozen = None  # number of an apiserver that is not to be asked

    def any_server(self):
        for i, srv in enumerate(self.s['servers']):
            if i + 1 != self.frozen and self.alive('apiserver-%d' % (i + 1)):
                return i
        die('no apiserver is running')

    def create(self, path, obj):
        """POST, or leave what is there"""
        return self.api('POST', path, obj, ok=(200, 201, 409), server=self.any_server())

    # ---- servers -----------------------------------------------------------------------------------------------
    def start_etcd(self):
        etcd = Etcd('lab', self.p('etcd'), self.s['etcd_port'], self.s['etcd_peer_port'], binary=self.s['etcd'],
                    options=['--unsafe-no-fsync'])
        try:
            etcd.start(lambda command: self.spawn('etcd', command), 30)
        except Failed as problem:
            die('%s, see %s' % (problem, self.p('logs', 'etcd.log')))

    def start_apiserver(self, i):
        srv = self.s['servers'][i]
        name = 'apiserver-%d' % (i + 1)
        pki = lambda f: self.p('pki', f)  # noqa: E731
        argv = [self.s['kube_apiserver'],
                '--etcd-servers=' + (self.s.get('etcd_servers') or 'http://127.0.0.1:%d' % self.s['etcd_port']),
                '--bind-address=' + srv['bind'], '--secure-port=%d' % srv['port'],
                '--tls-cert-file=' + pki('apiserver.crt'), '--tls-private-key-file=' + pki('apiserver.key'),
                '--client-ca-file=' + pki('ca.crt'), '--cert-dir=' + self.p('pki'),
                '--service-account-issuer=' + ISSUER, '--service-account-key-file=' + pki('sa.pub'),
                '--service-account-signing-key-file=' + pki('sa.key'), '--authorization-mode=Node,RBAC',
                '--service-cluster-ip-range=' + SERVICE_RANGE, '--allow-privileged=true',
                # a loopback address is refused in an Endpoints object: without --netns this one is never written
                '--advertise-address=' + srv['advertise'],
                '--endpoint-reconciler-type=' + ('lease' if self.s['netns'] else 'none')]
        argv += self.s['apiserver_args']
        self.spawn(name, argv)
        end = time.time() + 120
        while time.time() < end:
            try:
                if self.api('GET', '/readyz', server=srv)[0] == 200:
                    break
            except OSError:
                pass
            if not self.alive(name):
                die('%s died, see %s' % (name, self.p('logs', name + '.log')))
            time.sleep(0.2)
        else:
            die(name + ' did not become ready')

    # ---- objects -----------------------------------------------------------------------------------------------
    def create_objects(self):
        s = self.s
        ns, sa, cl = s['namespace'], s['cluster'], s['cluster']
        core, rbac = '/api/v1/namespaces/%s/' % ns, '/apis/rbac.authorization.k8s.io/v1/'
        labels = {'application': 'patroni', 'cluster-name': cl}

        def rule(resource, *verbs):
            return {'apiGroups': [''], 'resources': [resource], 'verbs': list(verbs)}
        self.create('/api/v1/namespaces', {'metadata': {'name': ns}})
        self.create('/api/v1/namespaces', {'metadata': {'name': 'default'}})
        self.create(core + 'serviceaccounts', {'metadata': {'name': sa}})
        every = ('create', 'get', 'list', 'patch', 'update', 'watch', 'delete', 'deletecollection')
        rules = [rule('configmaps', *every), rule('endpoints', *every),
                 rule('pods', 'get', 'list', 'patch', 'update', 'watch'), rule('services', 'create')]
        if s.get('leases'):
            rules += [dict(rule('leases', 'create', 'get', 'list', 'patch', 'watch'), apiGroups=['coordination.k8s.io']),
                      dict(rule('endpointslices', 'create', 'get', 'patch'), apiGroups=['discovery.k8s.io'])]
        self.create(rbac + 'namespaces/%s/roles' % ns, {'metadata': {'name': sa}, 'rules': rules})
        subject = {'kind': 'ServiceAccount', 'name': sa, 'namespace': ns}
        self.create(rbac + 'namespaces/%s/rolebindings' % ns, {
            'metadata': {'name': sa}, 'subjects': [subject],
            'roleRef': {'apiGroup': 'rbac.authorization.k8s.io', 'kind': 'Role', 'name': sa}})
        # for bypass_api_service: read of the endpoint default/kubernetes
        self.create(rbac + 'clusterroles', {'metadata': {'name': 'patroni-k8s-ep-access'}, 'rules': [
            {'apiGroups': [''], 'resources': ['endpoints'], 'resourceNames': ['kubernetes'], 'verbs': ['get']}]})
        if s['ep_access']:
            self.create(rbac + 'namespaces/default/rolebindings', {
                'metadata': {'name': 'patroni-k8s-ep-access-' + ns}, 'subjects': [subject],
                'roleRef': {'apiGroup': 'rbac.authorization.k8s.io', 'kind': 'ClusterRole',
                            'name': 'patroni-k8s-ep-access'}})
        if s['manifest']:  # what the usual manifest creates beside the pods
            self.create(core + 'services', {'metadata': {'name': cl + '-config', 'labels': labels},
                                            'spec': {'clusterIP': 'None'}})
            self.create(core + 'endpoints', {'metadata': {'name': cl, 'labels': labels}, 'subsets': []})
            port = [{'port': 5432, 'targetPort': 5432}]
            self.create(core + 'services', {'metadata': {'name': cl, 'labels': labels},
                                            'spec': {'type': 'ClusterIP', 'ports': port}})
            self.create(core + 'services', {
                'metadata': {'name': cl + '-repl', 'labels': dict(labels, role='replica')},
                'spec': {'type': 'ClusterIP', 'selector': dict(labels, role='replica'), 'ports': port}})
        for m in s['members']:
            self.create_pod(m)
            self.new_token(m)

    def create_pod(self, m):
        """The Pod as a StatefulSet controller would make it, then the status that a kubelet would report."""
        s = self.s
        ns, cl, name = s['namespace'], s['cluster'], m['name']
        pods = '/api/v1/namespaces/%s/pods' % ns
        self.create(pods, {
            'metadata': {'name': name, 'generateName': cl + '-', 'labels': {
                'application': 'patroni', 'cluster-name': cl, 'statefulset.kubernetes.io/pod-name': name,
                'apps.kubernetes.io/pod-index': name.rsplit('-', 1)[1]}},
            'spec': {'hostname': name, 'subdomain': cl, 'serviceAccountName': cl, 'nodeName': 'lab-node',
                     'automountServiceAccountToken': False, 'terminationGracePeriodSeconds': 0,
                     'containers': [{'name': cl, 'image': 'patroni', 'imagePullPolicy': 'IfNotPresent',
                                     'ports': [{'containerPort': 8008}, {'containerPort': 5432}]}]}})
        now = time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())
        cond = [{'type': t, 'status': 'True', 'lastTransitionTime': now}
                for t in ('Initialized', 'Ready', 'ContainersReady', 'PodScheduled')]
        status = {'phase': 'Running', 'podIP': m['ip'], 'podIPs': [{'ip': m['ip']}], 'hostIP': '10.77.0.200',
                  'startTime': now, 'conditions': cond}
        self.api('PATCH', pods + '/' + name + '/status', {'status': status}, 'application/merge-patch+json', ok=(200,),
                 server=self.any_server())

    def new_token(self, m, seconds=86400, bind=True):
        s = self.s
        ns = s['namespace']
        spec = {'expirationSeconds': seconds, 'audiences': [ISSUER]}
        if bind:
            pod = self.api('GET', '/api/v1/namespaces/%s/pods/%s' % (ns, m['name']), ok=(200,),
                           server=self.any_server())[1]
            spec['boundObjectRef'] = {'kind': 'Pod', 'apiVersion': 'v1', 'name': m['name'],
                                      'uid': pod['metadata']['uid']}
        _, r = self.api('POST', '/api/v1/namespaces/%s/serviceaccounts/%s/token' % (ns, s['cluster']),
                        {'apiVersion': 'authentication.k8s.io/v1', 'kind': 'TokenRequest', 'spec': spec}, ok=(201,),
                        server=self.any_server())
        token = r['status']['token']
        d = 'pods/%s/' % m['name']
        self.write(d + 'token', token)
        self.write(d + 'namespace', ns)
        with open(self.p('pki', 'ca.crt')) as f:
            self.write(d + 'ca.crt', f.read())
        return token

    # ---- files for clients -------------------------------------------------------------------------------------
    def write_client_files(self):
        s = self.s
        host, port = s['service']
        pods = self.p('pods', s['members'][0]['name'])
        env = {'KUBERNETES_SERVICE_HOST': host, 'KUBERNETES_SERVICE_PORT': port, 'KUBERNETES_SERVICE_PORT_HTTPS': port,
               'KUBERNETES_PORT': 'tcp://%s:%s' % (host, port)}
        self.write('env', ''.join('%s=%s\n' % kv for kv in env.items()))

        def b64(f):
            with open(f, 'rb') as fh:
                return base64.b64encode(fh.read()).decode()

        def kubeconfig(server, user):
            return json.dumps({  # JSON is YAML
                'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'lab', 'preferences': {},
                'clusters': [{'name': 'lab', 'cluster': {
                    'server': server, 'certificate-authority-data': b64(self.p('pki', 'ca.crt')),
                    'tls-server-name': 'kubernetes.default.svc'}}],
                'users': [{'name': 'lab', 'user': user}],
                'contexts': [{'name': 'lab', 'context': {'cluster': 'lab', 'user': 'lab',
                                                         'namespace': s['namespace']}}]}, indent=1) + '\n'
        direct = 'https://%s:%d' % (s['servers'][0]['bind'], s['servers'][0]['port'])
        self.write('admin.kubeconfig', kubeconfig(direct, {
            'client-certificate-data': b64(self.p('pki', 'admin.crt')),
            'client-key-data': b64(self.p('pki', 'admin.key'))}), 0o600)
        with open(os.path.join(pods, 'token')) as f:
            token = f.read()
        self.write('kubeconfig', kubeconfig('https://%s:%s' % (host, port), {'token': token}))
        self.write('token', token)
        shutil.copy(self.p('pki', 'ca.crt'), self.p('ca.crt'))
        os.chmod(self.dir, 0o755)
        os.chmod(self.p('pods'), 0o755)
        if s['sa_dir']:
            marker = os.path.join(SA_DIR, '.k8s-lab')
            if os.path.isdir(SA_DIR) and os.listdir(SA_DIR) and not os.path.exists(marker):
                die('%s is there and not ours' % SA_DIR)
            os.makedirs(SA_DIR, exist_ok=True)
            for f in ('token', 'ca.crt', 'namespace'):
                shutil.copy(os.path.join(pods, f), os.path.join(SA_DIR, f))
            with open(marker, 'w') as f:
                f.write(self.dir)


def api_server():
    """The program that KUBE_APISERVER names, or PATH has, or conda-forge (kept in the user's cache)."""
    found = shutil.which(os.environ.get('KUBE_APISERVER', 'kube-apiserver'))
    if found:
        return found
    cache = os.environ.get('XDG_CACHE_HOME') or os.path.expanduser('~/.cache')
    programs = os.path.join(cache, 'patroni-kubernetes')
    found = os.path.join(programs, 'bin', 'kube-apiserver')
    if not os.path.exists(found):
        if not shutil.which('micromamba'):
            die('there is no kube-apiserver in PATH, and no micromamba to fetch it: install one of both, or set KUBE_APISERVER')
        sh('micromamba', 'create', '-y', '-q', '-p', programs, '-c', 'conda-forge', 'kubernetes-server')
    return found


def cmd_up(lab, a):
    if os.geteuid() != 0:
        die('needs root')
    if os.path.exists(lab.state_file):
        die('%s is in use: run `down` first' % lab.dir)
    kas, etcd = api_server(), shutil.which(os.environ.get('ETCD', 'etcd'))
    if not etcd:
        die('there is no etcd in PATH: install it, or set ETCD')
    for d in ('logs', 'pods'):
        os.makedirs(lab.p(d), exist_ok=True)
    n = a.apiservers
    pods = [{'name': '%s-%d' % (a.cluster, i), 'ip': '10.77.0.%d' % (11 + i)} for i in range(a.members)]
    s = lab.s = {'kube_apiserver': kas, 'etcd': etcd, 'netns': None, 'namespace': a.namespace, 'cluster': a.cluster,
                 'members': pods, 'procs': {}, 'manifest': not a.no_manifest,
                 'ep_access': not a.no_ep_access, 'sa_dir': not a.no_sa_dir, 'apiserver_args': a.apiserver_arg or [],
                 'etcd_servers': a.etcd_servers, 'leases': a.leases}
    if a.netns:
        s['netns'] = a.netns
        sh('ip', 'netns', 'add', a.netns)
        lab.save()
        enter_netns(a.netns)
        sh('ip', 'link', 'set', 'lo', 'up')
        addrs = [VIP] + ['10.77.0.%d' % (i + 1) for i in range(n)] + [p['ip'] for p in pods]
        for ip in addrs:
            sh('ip', 'addr', 'add', ip + '/32', 'dev', 'lo')
        # the network namespace is ours alone: ports are fixed
        s['etcd_port'], s['etcd_peer_port'] = 2379, 2380
        s['servers'] = [{'bind': '10.77.0.%d' % (i + 1), 'port': 6443, 'advertise': '10.77.0.%d' % (i + 1)}
                        for i in range(n)]
        s['service'] = [VIP, 443]
        # As with many real clusters the certificate names the service, not the single apiservers.
        node_sans = ['IP:' + x['advertise'] for x in s['servers']] if a.node_ip_in_cert else []
    else:
        ips = [a.address] + ['127.0.0.%d' % (i + 1) for i in range(1, n)]
        s['etcd_port'], s['etcd_peer_port'] = free_port(['127.0.0.1']), free_port(['127.0.0.1'])
        port = a.port or free_port(ips)
        s['servers'] = [{'bind': ip, 'port': port, 'advertise': '10.77.0.%d' % (i + 1)} for i, ip in enumerate(ips)]
        s['service'] = [a.address, port]
        node_sans = ['IP:' + ip for ip in ips]
    lab.save()
    lab.make_certs(['DNS:kubernetes', 'DNS:kubernetes.default', 'DNS:kubernetes.default.svc',
                    'DNS:kubernetes.default.svc.cluster.local', 'IP:' + VIP] + node_sans)
    if not a.etcd_servers:
        lab.start_etcd()
    for i in range(n):
        lab.start_apiserver(i)
    if a.netns:
        lab.spawn('service-vip', [sys.executable, os.path.join(HERE, 'vip.py'), VIP, '443'] +
                  ['%s:%d' % (x['bind'], x['port']) for x in s['servers']])
        if not poll(lambda: is_listening(443, VIP), 15):
            die('nothing listens on %s:443' % VIP)
    lab.create_objects()
    lab.write_client_files()
    lab.save()
    _, v = lab.api('GET', '/version')
    print('up: kubernetes %s, %d apiserver(s), %s:%s, files in %s%s' % (
        v['gitVersion'], n, s['service'][0], s['service'][1], lab.dir, ', netns ' + a.netns if a.netns else ''))


def cmd_down(lab, a):
    if not os.path.exists(lab.state_file):
        return
    try:
        lab.load()
    except OSError:  # the netns is gone
        pass
    s = lab.s
    order = sorted(s['procs'], key=lambda n: n == 'etcd')
    for name in order:
        lab.stop(name)
    if s.get('netns'):
        subprocess.run(['ip', 'netns', 'del', s['netns']], stderr=subprocess.DEVNULL)
    marker = os.path.join(SA_DIR, '.k8s-lab')
    if os.path.exists(marker):
        with open(marker) as f:
            if f.read() == lab.dir:
                shutil.rmtree(os.path.dirname(SA_DIR))
    if a.keep:
        os.rename(lab.state_file, lab.state_file + '.old')
    else:
        shutil.rmtree(lab.dir)
    print('down')


def cmd_kill(lab, a):
    lab.load()
    name = 'apiserver-%d' % a.n
    if not a.freeze:
        lab.stop(name, signal.SIGTERM if a.term else signal.SIGKILL, wait=70)
    elif lab.alive(name):
        os.kill(lab.s['procs'][name]['pid'], signal.SIGSTOP)
    print('apiserver-%d %s' % (a.n, 'frozen' if a.freeze else 'killed'))


def cmd_start(lab, a):
    lab.load()
    name = 'apiserver-%d' % a.n
    if lab.alive(name):
        os.kill(lab.s['procs'][name]['pid'], signal.SIGCONT)
    else:
        lab.start_apiserver(a.n - 1)
    print(name + ' runs')


def cmd_etcd(lab, a):
    lab.load()
    if a.action == 'stop':
        lab.stop('etcd')
    else:
        lab.start_etcd()
    print('etcd ' + a.action)


def find_member(lab, name):
    for m in lab.s['members']:
        if m['name'] == name or m['name'].rsplit('-', 1)[1] == name:
            return m
    die('no member ' + name)


def cmd_token(lab, a):
    lab.load()
    lab.new_token(find_member(lab, a.member), a.seconds, not a.unbound)
    print(lab.p('pods', find_member(lab, a.member)['name'], 'token'))


def cmd_exec(lab, a):
    """Runs a command as a process of the pod would run: its network, its service account files, its environment."""
    lab.load()
    m = find_member(lab, a.member)
    s = lab.s
    sys_call(libc.unshare(CLONE_NEWNS), 'unshare')
    sys_call(libc.mount(b'none', b'/', None, MS_REC | MS_PRIVATE, None), 'mount private')
    os.makedirs(SA_DIR, exist_ok=True)
    sys_call(libc.mount(lab.p('pods', m['name']).encode(), os.path.realpath(SA_DIR).encode(), None, MS_BIND, None),
             'bind mount')
    env = dict(os.environ)
    env.pop('KUBECONFIG', None)
    with open(lab.p('env')) as f:
        env.update(line.rstrip('\n').split('=', 1) for line in f)
    env.update({'POD_NAME': m['name'], 'POD_IP': m['ip'], 'POD_NAMESPACE': s['namespace'], 'HOSTNAME': m['name']})
    if a.user:
        u = pwd.getpwnam(a.user)
        os.initgroups(a.user, u.pw_gid)
        os.setgid(u.pw_gid)
        os.setuid(u.pw_uid)
        env.update({'HOME': u.pw_dir, 'USER': a.user, 'LOGNAME': a.user})
    os.execvpe(a.command[0], a.command, env)


def cmd_api(lab, a):
    lab.load()
    body = json.loads(sys.stdin.read() if a.body == '-' else a.body) if a.body else None
    token = None
    if a.member:
        with open(lab.p('pods', find_member(lab, a.member)['name'], 'token')) as f:
            token = f.read()
    st, r = lab.api(a.method, a.path, body, a.type, token=a.token or token,
                    server=a.server - 1 if a.server else lab.any_server())
    print(json.dumps(r, indent=1) if not isinstance(r, str) else r)
    sys.exit(0 if st < 400 else 1)


def cmd_kubectl(lab, a):
    lab.load()
    os.execvp(os.environ.get('KUBECTL', 'kubectl'), ['kubectl', '--kubeconfig', lab.p('admin.kubeconfig')] + a.args)


def cmd_reset(lab, a):
    """Removes what Patroni wrote, so that the next cluster bootstraps afresh."""
    lab.load()
    s = lab.s
    core = '/api/v1/namespaces/%s/' % s['namespace']
    sel = '?labelSelector=application%3Dpatroni,cluster-name%3D' + s['cluster']
    i = lab.any_server()
    for kind in ('endpoints', 'configmaps'):
        lab.api('DELETE', core + kind + sel, ok=(200,), server=i)
    for name in [s['cluster'] + x for x in ('', '-config', '-repl')]:
        lab.api('DELETE', core + 'services/' + name, server=i)
    for m in s['members']:
        lab.api('DELETE', core + 'pods/%s?gracePeriodSeconds=0' % m['name'], server=i)
    for _ in range(100):
        if not lab.api('GET', core + 'pods', ok=(200,), server=i)[1]['items']:
            break
        time.sleep(0.1)
    if a.no_manifest is not None:
        s['manifest'] = not a.no_manifest
    lab.save()
    lab.create_objects()
    lab.write_client_files()
    print('reset')


def main():
    ap = argparse.ArgumentParser(prog='lab.py', description=__doc__)
    ap.add_argument('--dir', default=DEFAULT_DIR, help='state directory (default: $K8S_LAB_DIR or TMPDIR/k8s-lab)')
    sp = ap.add_subparsers(dest='cmd', required=True)
    p = sp.add_parser('up')
    p.add_argument('--apiservers', type=int, default=1, choices=(1, 2, 3))
    p.add_argument('--netns', metavar='NAME', help='put everything into a new network namespace of this name, with '
                   'addresses as in a real cluster (needed for bypass_api_service)')
    p.add_argument('--port', type=int, help='apiserver port (without --netns; default: any free one)')
    p.add_argument('--address', default='127.0.0.1', help='address of the first apiserver (without --netns)')
    p.add_argument('--etcd-servers', metavar='URLS', help='use this etcd cluster instead of starting one')
    p.add_argument('--members', type=int, default=3)
    p.add_argument('--namespace', default='patroni-lab')
    p.add_argument('--cluster', default='patronidemo', help='scope; also the name of the ServiceAccount')
    p.add_argument('--no-manifest', action='store_true', help='only pods: no services, no endpoints made in advance')
    p.add_argument('--no-ep-access', action='store_true', help='no right to read the endpoint default/kubernetes')
    p.add_argument('--leases', action='store_true', help='grant the permissions for leader_object: lease')
    p.add_argument('--node-ip-in-cert', action='store_true', help='--netns: certificates name the apiserver addresses')
    p.add_argument('--no-sa-dir', action='store_true', help='leave %s alone' % SA_DIR)
    p.add_argument('--apiserver-arg', action='append', help='more flags for kube-apiserver (repeat)')
    p = sp.add_parser('down')
    p.add_argument('--keep', action='store_true', help='keep logs and data')
    p = sp.add_parser('kill-apiserver')
    p.add_argument('n', type=int)
    p.add_argument('--freeze', action='store_true', help='SIGSTOP instead of SIGKILL (start-apiserver continues it)')
    p.add_argument('--term', action='store_true', help='SIGTERM instead of SIGKILL')
    p = sp.add_parser('start-apiserver')
    p.add_argument('n', type=int)
    p = sp.add_parser('etcd')
    p.add_argument('action', choices=('stop', 'start'))
    p = sp.add_parser('token', help='new token for a pod')
    p.add_argument('member')
    p.add_argument('--seconds', type=int, default=86400)
    p.add_argument('--unbound', action='store_true')
    p = sp.add_parser('exec', help='run a command as inside a pod')
    p.add_argument('--user')
    p.add_argument('member')
    p.add_argument('command', nargs=argparse.REMAINDER)
    p = sp.add_parser('api', help='one request')
    p.add_argument('--server', type=int)
    p.add_argument('--member', help="with this pod's token instead of as administrator")
    p.add_argument('--token')
    p.add_argument('--type', default='application/json')
    p.add_argument('method')
    p.add_argument('path')
    p.add_argument('body', nargs='?')
    p = sp.add_parser('kubectl')
    p.add_argument('args', nargs=argparse.REMAINDER)
    p = sp.add_parser('reset')
    p.add_argument('--no-manifest', action='store_true', default=None)
    a = ap.parse_args()
    if getattr(a, 'command', None) and a.command[:1] == ['--']:
        a.command = a.command[1:]
    lab = Lab(a.dir)
    if a.cmd == 'up':
        new = not os.path.exists(lab.state_file)
        try:
            return cmd_up(lab, a)
        except BaseException:
            if new and not os.environ.get('K8S_LAB_KEEP'):  # leave nothing half-started behind; logs stay
                cmd_down(lab, argparse.Namespace(keep=True))
            raise
    {'down': cmd_down, 'kill-apiserver': cmd_kill, 'start-apiserver': cmd_start, 'etcd': cmd_etcd,
     'token': cmd_token, 'exec': cmd_exec, 'api': cmd_api, 'kubectl': cmd_kubectl, 'reset': cmd_reset}[a.cmd](lab, a)


if __name__ == '__main__':
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    main()
