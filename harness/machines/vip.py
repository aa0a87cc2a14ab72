"""The virtual IP on clean nodes: its behaviour in failures, and the write downtime through it and through HAProxy."""
import contextlib
import ctypes
import itertools
import random
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from lab.libpq import LibpqSession
from lab.writer import Writer

from .checks import CONTROL, cluster, expect, healthy, invitation, refuses, shows, sql
from .site import PROJECT, Machine, Site, call, say, until

IPV4, IPV6 = '10.0.0.10', 'fd00::10'
# The settings that docs/virtual-ip.md recommends.
TIMEOUTS = 'connect_timeout=2 tcp_user_timeout=2000 keepalives_idle=1 keepalives_interval=1'
TTL = 20
_libc = ctypes.CDLL(None, use_errno=True)


class ApplicationHost:
    """A network namespace on the nodes' bridge, in which clients and HAProxy run."""

    def __init__(self, primary: Machine, cleanup: contextlib.ExitStack) -> None:
        switch, self._cleanup = primary.site.switch, cleanup
        self.namespace, self._work = f'{switch}-app', primary.site.work
        call('ip', 'netns', 'add', self.namespace)
        cleanup.callback(call, 'ip', 'netns', 'delete', self.namespace)
        call('ip', '-n', switch, 'link', 'add', 'app', 'type', 'veth', 'peer', 'eth0', 'netns', self.namespace)
        cleanup.callback(call, 'ip', '-n', switch, 'link', 'delete', 'app')
        call('ip', '-n', switch, 'link', 'set', 'app', 'master', 'switch', 'up')
        for command in ('link set lo up', 'link set eth0 address 02:00:00:00:00:f0 up', 'address add 10.0.0.240/24 dev eth0',
                        'address add fd00::240/64 dev eth0 nodad'):
            self.ip(command)
        self.ca = self._work / 'app-ca.crt'
        self.ca.write_text(primary.run('cat /etc/patroni/tls/ca.crt'))
        self._primary, self.writers = primary, dict[str, Writer]()

    def ip(self, command: str) -> None:
        call('ip', '-n', self.namespace, *command.split())

    def start_haproxy(self, more: Sequence[Machine] = ()) -> None:
        """`more` lists the nodes in addition to the three of the example."""
        text = (PROJECT / 'examples/haproxy/haproxy.cfg').read_text()
        for node in more:
            text = text.replace('    server pg1', f'    server {node.name} {node.address}:5432 check\n    server pg1')
        path = self._work / 'haproxy.cfg'
        path.write_text(text.replace('#TLS ', '').replace('/etc/haproxy/patroni-ca.crt', str(self.ca)))
        program = shutil.which('haproxy') or '/usr/sbin/haproxy'
        process = subprocess.Popen(['nsenter', f'--net=/run/netns/{self.namespace}', program, '-db', '-q', '-f', path])
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)

    def start_writer(self, name: str, target: str) -> None:
        """Start a client that commits a row every 10 ms, and retries every 20 ms after an error."""
        sql(self._primary, f"CREATE ROLE {name} LOGIN PASSWORD '{name}';"
                           f' CREATE SCHEMA AUTHORIZATION {name} CREATE TABLE rows (id integer PRIMARY KEY)')
        session = LibpqSession(f'{target} user={name} password={name} dbname=postgres sslmode=verify-full'
                               f' sslrootcert={self.ca} options=-cclient_min_messages=error {TIMEOUTS}')
        self.add_writer(name, Writer(session.execute, 0.01, 0.02, session.close))

    def add_writer(self, name: str, writer: Writer) -> None:
        """Start a writer whose rows are in the schema `name`."""
        self.writers[name] = writer
        # A thread inherits the network namespace of the thread that starts it.
        with open('/proc/thread-self/ns/net') as own, open(f'/run/netns/{self.namespace}') as other:
            expect(_libc.setns(other.fileno(), 0) == 0, 'could not enter the network namespace')
            writer.start()
            expect(_libc.setns(own.fileno(), 0) == 0, 'could not leave the network namespace')
        self._cleanup.callback(writer.stop)

    def wait_for_commits(self) -> None:
        start = time.monotonic()
        while waiting := [name for name, writer in self.writers.items() if not writer.has_written_since(start)]:
            expect(time.monotonic() < start + 90, f'no commit was acknowledged to {waiting}')
            time.sleep(0.1)

    def downtime(self, event: Callable[[], object]) -> dict[str, float]:
        """Return each client's longest interval between two commits, from before `event` until writes have resumed."""
        self.wait_for_commits()
        first = {name: len(writer.times) - 1 for name, writer in self.writers.items()}
        event()
        self.wait_for_commits()
        return {name: max(after - before for before, after in itertools.pairwise(writer.times[first[name]:]))
                for name, writer in self.writers.items()}

    def verify(self, primary: Machine) -> None:
        for name, writer in self.writers.items():
            acknowledged = set(writer.acknowledged)
            lost = acknowledged - set(map(int, sql(primary, f'SELECT id FROM {name}.rows').split()))
            expect(not lost, f'{len(lost)} rows that were acknowledged to {name} are lost')
            say(f'{name}: {len(acknowledged)} acknowledged rows, none lost')


def describe(downtime: dict[str, float]) -> str:
    return ', '.join(f'{name} {seconds:.2f} s' for name, seconds in downtime.items())


def has_address(node: Machine, address: str = IPV4) -> bool:
    return bool(node.process and call('ip', '-n', node.network, 'address', 'show', 'to', address))


def expect_holder(nodes: Sequence[Machine], holder: Machine, addresses: Sequence[str] = (IPV4, IPV6)) -> None:
    def check() -> None:
        for address in addresses:
            found = [node.name for node in nodes if has_address(node, address)]
            expect(found == [holder.name], f'{address} is on {found} instead of {holder.name}')
    until(check, 15)


def expect_certificate(node: Machine, address: str) -> None:
    shows(node, f'openssl s_client -starttls postgres -connect {address}:5432 -CAfile /etc/patroni/tls/ca.crt'
                f' -verify_ip {address}', 'Verification: OK')


def add_ipv6(node: Machine) -> None:
    call('ip', '-n', node.network, 'address', 'add', f'fd00::{node.name[2:]}/64', 'dev', 'eth0', 'nodad')


def ready(nodes: Sequence[Machine]) -> Machine:
    """Return the primary as soon as a sealed failover is possible."""
    leader: Machine = healthy(nodes)
    states = 'SELECT DISTINCT sync_state FROM pg_stat_replication'
    until(lambda: expect(sql(leader, states) in ('quorum', 'sync'), 'a replica is not in the quorum'))
    shows(leader, f'{CONTROL} list', 'Quorum Standby')
    return leader


def power_off(node: Machine) -> None:
    node.die()
    # A commit that was in flight can still be acknowledged.
    time.sleep(0.2)


@contextlib.contextmanager
def keeping_address(node: Machine, situation: str, address: str = IPV4) -> Iterator[None]:
    """Fail if a virtual IP is removed from the node, however briefly, while the block runs."""
    with subprocess.Popen(['ip', '-n', node.network, '-o', 'monitor', 'address'], stdout=subprocess.PIPE, text=True) as monitor:
        try:
            yield
        finally:
            monitor.terminate()
        events = monitor.communicate()[0]
    expect('Deleted' not in events and has_address(node, address), f'{node.name} lost an address {situation}: {events[-500:]}')
    say(f'{node.name} kept the addresses {situation}')


def set_up(site: Site) -> list[Machine]:
    nodes = [site.machine(f'pg{number}', number) for number in (1, 2, 3)]
    for node in nodes:
        add_ipv6(node)
    for value, reason in (('10.9.0.10/24', 'not in the subnet'), ('10.0.0.2/24', 'in use by another host'),
                          ('fd00::2/64', 'in use by another host'), ('10.0.0.1/24', 'own address'),
                          ('10.0.0.255/24', 'broadcast address'), ('10.0.0.10/16', 'prefix length'), ('db', 'expected an IP')):
        refuses(nodes[0], f'patroni init shop --yes --vip {value}', reason)
    init = f'patroni init shop --yes --synchronous --vip {IPV4}/24 --vip {IPV6}/64'
    kills = next(count for count in itertools.count() if not nodes[0].interrupt(init, 0.5 + 0.3 * count, whole=False))
    say(f'init was killed {kills} times and resumed')
    join = invitation(nodes[0].run(init))
    refuses(nodes[0], 'patroni init shop --yes --vip 10.0.0.11/24', 'different virtual IP')
    for node in nodes[1:]:
        node.run(join)
    nodes[0].run(f'{CONTROL} edit-config --force -s ttl={TTL} -s loop_wait=5 -s retry_timeout=5')
    return nodes


def check_holder_and_privileges(nodes: Sequence[Machine], leader: Machine) -> None:
    expect_holder(nodes, leader)
    for node in nodes:
        shows(node, f'{CONTROL} why', f'Virtual IP {IPV4} is on {leader.name}.')
        shows(node, 'runuser -u postgres -- patroni preflight /etc/patroni', f'Virtual IP {IPV6} is on {leader.name}.')
        shows(node, 'patroni vip --check', f"{IPV6} is in a local subnet, and the cluster's leader holds it")
    for peer, own in (('10.0.0.240', leader.address), ('fd00::240', f'fd00::{leader.name[2:]}')):
        shows(leader, f'ip route get {peer}', f'src {own} ')
    for unit, capabilities in (('patroni', '0000000000000000'), ('patroni-vip', '0000000000003000')):
        shows(leader, f'grep CapEff /proc/$(systemctl show -P MainPID {unit})/status', capabilities)
    shows(leader, 'stat -c "%U:%G %a" /run/patroni-vip/agent.sock', 'root:postgres 660')


def check_restarts(nodes: Sequence[Machine], leader: Machine) -> None:
    with keeping_address(leader, 'while the service and the agent were restarted'):
        for command in ('restart patroni-vip', 'kill -s KILL patroni-vip', 'kill --kill-who=main -s KILL patroni'):
            leader.run(f'systemctl {command}')
            time.sleep(7)
    with keeping_address(leader, 'in failsafe mode'):
        for node in nodes:
            node.run('systemctl stop patroni-etcd')
        time.sleep(TTL + 5)
        for node in nodes:
            node.run('systemctl start patroni-etcd')
        until(lambda: leader.run(f'{CONTROL} pause --wait'))
    with keeping_address(leader, 'in maintenance mode without an agent'):
        leader.run('systemctl stop patroni; systemctl restart patroni-vip')
        time.sleep(35)
        leader.run(f'systemctl start patroni; {CONTROL} resume --wait')
    leader.run(f'ip address delete {IPV4}/32 dev eth0')
    expect_holder(nodes, leader)


def check_conflicts(nodes: Sequence[Machine], leader: Machine, host: ApplicationHost) -> None:
    replica = next(node for node in nodes if node is not leader)
    for address, options in ((IPV4, ''), (IPV6, 'nodad')):
        host.ip(f'address add {address} dev eth0 {options}')
        for command in (f'{CONTROL} why', 'runuser -u postgres -- patroni preflight /etc/patroni'):
            shows(replica, command, f'another host (MAC address 02:00:00:00:00:f0) also uses virtual IP {address}.')
        host.ip(f'address flush dev eth0 to {address}')
    replica.run(f'ip address add {IPV4}/24 dev eth0')
    shows(leader, f'{CONTROL} why', 'is assigned to more than one node')
    replica.run(f'ip address delete {IPV4}/24 dev eth0')
    leader.run(f'{CONTROL} pause --wait; systemctl stop patroni-vip')
    shows(replica, f'{CONTROL} why', f'The leader {leader.name} does not hold virtual IP {IPV4}')
    shows(replica, f'{CONTROL} why', f'The patroni-vip service is not running on {leader.name}')
    leader.run('systemctl start patroni-vip')
    expect_holder(nodes, leader)
    leader.run(f'{CONTROL} resume --wait')
    say('conflicts and a missing address are reported')


def check_frozen_agent(nodes: Sequence[Machine], host: ApplicationHost, frozen_units: str) -> None:
    old = ready(nodes)
    old.run(f'systemctl kill --kill-who=main -s STOP {frozen_units}')
    start = time.monotonic()
    while has_address(old) or has_address(old, IPV6):
        expect(time.monotonic() < start + TTL + 3, f'{old.name} has an address after its lease has expired')
        time.sleep(0.2)
    say(f'with {frozen_units} frozen, the addresses were removed after {time.monotonic() - start:.1f} s')
    host.wait_for_commits()
    old.run(f'systemctl kill --kill-who=main -s KILL {frozen_units}')
    expect_holder(nodes, ready(nodes))


def check_switchover_without_service(nodes: Sequence[Machine], host: ApplicationHost) -> None:
    """The former primary must not accept connections as a replica before the kernel has removed its addresses."""
    old = ready(nodes)
    old.run('systemctl kill -s STOP patroni-vip')
    say('switchover with patroni-vip frozen: ' + describe(host.downtime(lambda: old.run(f'{CONTROL} switchover --force'))))
    deadline = time.monotonic() + 60
    while old.attempt('runuser -u postgres -- pg_isready')[0]:
        expect(time.monotonic() < deadline, f'{old.name} does not start as a replica')
        time.sleep(0.2)
    expect(not has_address(old) and not has_address(old, IPV6), f'{old.name} is a replica and has an address')
    old.run('systemctl kill -s CONT patroni-vip')
    expect_holder(nodes, ready(nodes))


def check_failover_without_agent(nodes: Sequence[Machine]) -> None:
    """In maintenance mode, a primary without an agent yields the addresses to its successor."""
    old = ready(nodes)
    standby = sql(old, "SELECT application_name FROM pg_stat_replication WHERE sync_state <> 'async' LIMIT 1")
    new = next(node for node in nodes if node.name == standby)
    old.run(f'{CONTROL} pause --wait; systemctl stop patroni')
    time.sleep(TTL + 2)
    new.run(f'{CONTROL} failover --candidate {new.name} --force')
    expect_holder(nodes, new)
    old.run('systemctl restart patroni-vip')
    time.sleep(5)
    expect(not has_address(old) and not has_address(old, IPV6), f'{old.name} has taken an address back')
    say(f'{old.name} yielded the addresses without an agent')
    old.run('systemctl kill -s INT patroni; systemctl start patroni')
    new.run(f'{CONTROL} resume')
    expect_holder(nodes, ready(nodes))


def check_standby_cluster(nodes: Sequence[Machine], leader: Machine) -> None:
    leader.run(f'{CONTROL} demote-cluster --restore-command false --force')
    shows(leader, f'{CONTROL} list', 'Standby Leader')
    row = next(line for line in leader.run(f'{CONTROL} list').splitlines() if 'Standby Leader' in line)
    leader = next(node for node in nodes if node.name in row)
    expect_holder(nodes, leader)
    with keeping_address(leader, 'as the standby leader'):
        time.sleep(TTL + 2)
    leader.run(f'{CONTROL} promote-cluster --force')
    expect_holder(nodes, healthy(nodes))


def check_partition(nodes: Sequence[Machine], host: ApplicationHost) -> None:
    old = ready(nodes)
    port = ('ip', '-n', old.site.switch, 'link', 'set', old.port)
    say('partition: ' + describe(host.downtime(lambda: (call(*port, 'nomaster'), time.sleep(0.2)))))

    def heal() -> None:
        call(*port, 'master', 'switch')
        until(lambda: expect(not has_address(old) and not has_address(old, IPV6), f'{old.name} still has an address'), 10)
    say('healed partition: ' + describe(host.downtime(heal)))
    expect_holder(nodes, ready(nodes))


def check_address_change(nodes: Sequence[Machine], leader: Machine) -> None:
    """Follow the steps for an existing cluster. The certificates must then include the new address."""
    for node in nodes:
        node.run('echo "virtual_ip: {address: 10.0.0.11/24}" > /etc/patroni/virtual-ip.yml; patroni vip --check')
    for node in nodes:
        node.run('systemctl restart patroni-vip; systemctl reload patroni')
    expect_holder(nodes, leader, ['10.0.0.11'])
    expect_certificate(leader, '10.0.0.11')
    until(lambda: expect(not has_address(leader), 'the previous address remains'), 15)


def check_adopted_certificate(site: Site) -> None:
    """An adopted server keeps Debian's certificate until the operator follows the warning."""
    node = site.machine('pg1', 1)
    until(lambda: sql(node, 'SELECT 1'))
    output = node.run(f'patroni init shop --adopt --yes --vip {IPV4}/24') + node.run('patroni vip --check')
    expect(output.count('uses its own certificate') == 2, f'no warning about the certificate: {output}')
    node.run(r'sed -Ei "s,(ssl_(cert|key)_file:).*,\1 /etc/patroni/tls/member.pem," /etc/patroni/patroni.yml;'
             ' systemctl reload patroni')
    expect_certificate(node, IPV4)
    expect('WARNING' not in node.run('patroni vip --check'), 'the warning remains')
    say("the adopted server uses the cluster's certificate")
    site.clear()


def vip(site: Site) -> None:
    check_adopted_certificate(site)
    nodes = set_up(site)
    leader = ready(nodes)
    check_holder_and_privileges(nodes, leader)
    with contextlib.ExitStack() as cleanup:
        host = ApplicationHost(leader, cleanup)
        host.start_writer('ipv4', f'host={IPV4}')
        host.start_writer('ipv6', f'host={IPV6}')
        say('switchover: ' + describe(host.downtime(partial(leader.run, f'{CONTROL} switchover --force'))))
        leader = ready(nodes)
        expect_holder(nodes, leader)
        with keeping_address(leader, 'while PostgreSQL was restarted'):
            leader.run(f'{CONTROL} restart shop {leader.name} --force')
        check_restarts(nodes, leader)
        check_conflicts(nodes, ready(nodes), host)
        check_frozen_agent(nodes, host, 'patroni')
        check_frozen_agent(nodes, host, 'patroni patroni-vip')
        check_switchover_without_service(nodes, host)
        check_partition(nodes, host)
        leader = ready(nodes)
        say('node failure: ' + describe(host.downtime(partial(power_off, leader))))
        leader.boot()
        add_ipv6(leader)
        leaving = ready(nodes)
        say('leave: ' + describe(host.downtime(lambda: leaving.run('patroni leave --yes'))))
        expect(leaving.attempt('systemctl is-enabled patroni-vip')[1] == 'disabled\n', 'patroni-vip is still enabled')
        remaining = [node for node in nodes if node is not leaving]
        leader = healthy(remaining)
        expect_holder(nodes, leader)
        host.verify(leader)
    check_failover_without_agent(remaining)
    check_standby_cluster(remaining, ready(remaining))
    check_address_change(remaining, healthy(remaining))


def vip_downtime(site: Site) -> None:
    """Measure both routes in the same events. The cluster has the settings of `patroni init --synchronous`."""
    nodes, _ = cluster(site, 3, options=f'--synchronous --vip {IPV4}/24')
    results: dict[str, list[dict[str, float]]] = {'switchover': [], 'node failure': []}
    with contextlib.ExitStack() as cleanup:
        host = ApplicationHost(ready(nodes), cleanup)
        host.start_haproxy()
        host.start_writer('vip', f'host={IPV4}')
        host.start_writer('haproxy', 'host=127.0.0.1 port=5000 target_session_attrs=read-write')
        for run, event in itertools.product(range(1, site.options.runs + 1), results):
            leader = ready(nodes)
            # The pause lets the cluster settle, and varies the phase of heartbeats and health checks.
            time.sleep(2 + random.random())
            if event == 'switchover':
                results[event].append(host.downtime(partial(leader.run, f'{CONTROL} switchover --force')))
            else:
                results[event].append(host.downtime(partial(power_off, leader)))
                leader.boot()
            say(f'{event} {run}: {describe(results[event][-1])}')
        host.verify(ready(nodes))
    say(f'client settings: sslmode=verify-full {TIMEOUTS}')
    for (event, runs), route in itertools.product(results.items(), host.writers):
        seconds = [run[route] for run in runs]
        say(f'measured: {event} through {route}: median {statistics.median(seconds):.2f} s of {len(seconds)}'
            f' (from {min(seconds):.2f} to {max(seconds):.2f} s)')
