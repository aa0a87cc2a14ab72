"""The part of scripts/test-machines in which the virtual IP itself fails."""
import subprocess
import time
from collections.abc import Sequence

from .checks import CONTROL, expect, healthy, invitation, shows, sql
from .site import Machine, Site, call, say, until
from .vip import TTL, expect_holder, keeping_address, ready

ADDRESS = '10.0.1.10'
METRICS = ("printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' | timeout 10 openssl s_client -quiet -connect {}:8008"
           ' | grep -o "^patroni_virtual_ip.*" | sed "s/{{.*}}//"')


def client_port(node: Machine, state: str) -> None:
    call('ip', '-n', node.site.switch, 'link', 'set', f'{node.name}-clients', 'master', 'clients', state)


def add_client_interface(node: Machine) -> None:
    """Give the node a second interface, which the DCS and replication do not use."""
    call('ip', '-n', node.site.switch, 'link', 'add', f'{node.name}-clients', 'type', 'veth', 'peer', 'eth1', 'netns', node.network)
    client_port(node, 'up')
    node.run(f'ip address add 10.0.1.{node.name[2:]}/24 dev eth1; ip link set eth1 up')


def check_lost_carrier(nodes: Sequence[Machine]) -> None:
    old = ready(nodes)
    shows(old, METRICS.format(old.address), 'patroni_virtual_ip_serving 1')
    client_port(old, 'down')
    start = time.monotonic()
    shows(old, f'{CONTROL} why', 'is down or has no carrier')
    shows(old, METRICS.format(old.address), 'patroni_virtual_ip_serving 0 patroni_virtual_ip_ready 0')
    until(lambda: expect(healthy(nodes) is not old, 'the leader has not switched over'))
    say(f'{old.name} had no carrier, and had switched over after {time.monotonic() - start:.0f} s')
    new = ready(nodes)
    expect_holder(nodes, new, [ADDRESS])
    for node in nodes:
        client_port(node, 'down')
    time.sleep(20)
    expect(healthy(nodes) is new, 'the leader has switched over to a member without a carrier')
    for node in sorted(nodes, key=lambda node: node is new):
        client_port(node, 'up')
        time.sleep(2)
    time.sleep(10)
    expect(healthy(nodes) is new, 'the leader has switched over because its carrier returned last')


def check_service(nodes: Sequence[Machine]) -> None:
    leader = ready(nodes)
    with keeping_address(leader, 'while patroni-vip was frozen', ADDRESS):
        leader.run('systemctl kill -s STOP patroni-vip')
        time.sleep(TTL + 5)
    with keeping_address(leader, 'after a restart with a file that postgres owns', ADDRESS):
        leader.run('chown postgres /etc/patroni/patroni.yml; patroni vip --check-start; systemctl restart patroni-vip')
        shows(leader, f'{CONTROL} why', 'using the virtual IP settings from the last start')
        time.sleep(8)
    leader.run('chown root /etc/patroni/patroni.yml; systemctl restart patroni-vip')


def check_waiting_client(nodes: Sequence[Machine]) -> None:
    """A client without keepalives is waiting for a result when its primary is fenced."""
    old = ready(nodes)
    other = next(node for node in nodes if node is not old)
    sql(old, "CREATE ROLE waiter LOGIN PASSWORD 'waiter'")
    client = other.start(f'psql "host={ADDRESS} user=waiter password=waiter dbname=postgres" -c "SELECT pg_sleep(3600)"')
    until(lambda: expect(sql(old, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'waiter'") == '1', 'no session'))
    old.run('systemctl kill --kill-who=main -s STOP patroni')
    try:
        client.communicate(timeout=TTL + 10)
    except subprocess.TimeoutExpired:
        other.kill(client)
        raise AssertionError('the client is still waiting after the fencing') from None
    say('the waiting client received an error')
    old.run('systemctl kill --kill-who=main -s KILL patroni')
    expect_holder(nodes, ready(nodes), [ADDRESS])


def vip_failures(site: Site) -> None:
    nodes = [site.machine(f'pg{number}', number) for number in (1, 2, 3)]
    call('ip', '-n', site.switch, 'link', 'add', 'clients', 'up', 'type', 'bridge')
    for node in nodes:
        add_client_interface(node)
    join = invitation(nodes[0].run(f'patroni init shop --yes --synchronous --address {nodes[0].address} --vip {ADDRESS}/24'))
    for node in nodes[1:]:
        node.run(f'{join} --address {node.address}')
    nodes[0].run(f'{CONTROL} edit-config --force -s ttl={TTL} -s loop_wait=5 -s retry_timeout=5')
    check_lost_carrier(nodes)
    check_service(nodes)
    check_waiting_client(nodes)
