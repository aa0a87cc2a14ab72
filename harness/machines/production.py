"""The setup of docs/production.md as a whole, and the PgBouncer recipe of earlier releases. Commands come from the pages."""

import contextlib
import json
import os
import re
import shlex
import shutil
import textwrap
import time
from collections.abc import Iterator, Sequence

from .checks import cluster, expect, healthy, invitation, refuses, shows, sql
from .client_tls import MEMBER_LOGINS, SERVER_CERTIFICATE, write
from .guides import token_of
from .pages import Page
from .sessions import TABLE, Sessions
from .site import PROJECT, Machine, Site, call, say, until

EXAMPLES = '/usr/share/doc/patroni-swift/examples/pgbouncer'
SETUP = 'patroni pooler setup'
# A release whose recipe copied the password hashes once, and listed the members in pooler.ini.
EARLIER_RECIPE = 'fea339b2'
# The last release whose controller was a Python script.
PYTHON_RECIPE = 'c49e972b'
CERTIFICATE_STEPS = ('client-tls.md', 'Changing an existing cluster')
TIMEOUTS = ' '.join(re.search(r'connect_timeout=[^"]+', (PROJECT / 'docs/production.md').read_text())[0].split())
REQUEST = 'openssl req -x509 -newkey rsa:2048 -nodes'


def indented_blocks(text, heading):
    """Maps the number of each step below the heading to its indented code, for pages without `sh` blocks."""
    body = re.search(rf'(?ms)^## {re.escape(heading)}\n(.*?)(?=^## |\Z)', text)[1]
    steps = re.findall(r'(?ms)^(\d+)\. (.*?)(?=^\S|\Z)', body)
    steps = [(int(number), re.sub(r'(?s)```.*?```', '', step)) for number, step in steps]
    return {number: textwrap.dedent(''.join(re.findall(r'(?m)^ {7}.*\n', step))) for number, step in steps}


def manual(page, heading):
    return indented_blocks((PROJECT / 'docs' / page).read_text(), heading)


def type_in(machine, commands):
    expect(commands.strip(), 'the step has no command')
    return machine.run(f'export HOME=/root; cd; exec <<< y\n{commands}')


def copy(source, path, target, name):
    write(target, name, source.run(f'cat {path}'))


def mount_backup_volume(node):
    node.run('install -d -o postgres /srv/shared/backup /backup; mount --bind /srv/shared/backup /backup;'
             " echo '/srv/shared/backup /backup none bind' >> /etc/fstab")  # fmt: skip


class Company:
    """A root CA with an intermediate CA, and the DNS. Both are on the application host."""

    def __init__(self, host):
        self.host = host
        host.run(
            f'cd /root; {REQUEST} -subj /CN=root -keyout root.key -out company-ca.crt;'
            f' {REQUEST} -subj /CN=issuer -CA company-ca.crt -CAkey root.key -keyout issuer.key -out issuer.crt'
        )

    def issue(self, node):
        """Leaves server.crt, server.key and company-ca.crt in the node's /root. The certificate has no IP address."""
        name = f'{node.name}.example.com'
        self.host.run(
            f'cd /root; {REQUEST} -subj /CN={name} -CA issuer.crt -CAkey issuer.key -addext subjectAltName=DNS:{name}'
            ' -addext basicConstraints=CA:false -keyout server.key -out server.crt; cat issuer.crt >> server.crt;'
            f" sed -i '/ {name}$/d' /etc/hosts; echo {node.address} {name} >> /etc/hosts"
        )
        for file in ('server.crt', 'server.key', 'company-ca.crt'):
            copy(self.host, f'/root/{file}', node, f'/root/{file}')


def install_certificates(nodes):
    steps = manual(*CERTIFICATE_STEPS)
    for node in nodes:
        type_in(node, 'cp company-ca.crt server-ca.crt\n' + steps[1])
    for node in nodes:
        write(node, '/etc/patroni/tls-logins.yml', MEMBER_LOGINS)
        node.run('systemctl reload patroni')
    for node in nodes:
        type_in(node, steps[3])
        write(node, '/etc/patroni/tls-server.yml', SERVER_CERTIFICATE)
        node.run('systemctl reload patroni')


def serves(client, node, certificate):
    """Waits until PostgreSQL and PgBouncer on the node both present the certificate in that file of the node."""
    wanted = node.run(f'openssl x509 -noout -fingerprint -in {certificate}')
    for port in (5432, 6432):
        command = f'openssl s_client -connect {node.address}:{port} -starttls postgres 2>&1 | openssl x509 -noout -fingerprint'
        shows(client, command, wanted.strip())


def allow_prometheus(host):
    # The test machines lack the terminal devices that systemd copies into a private /dev.
    host.run('mkdir /etc/systemd/system/prometheus.service.d')
    write(host, '/etc/systemd/system/prometheus.service.d/devices.conf', '[Service]\nPrivateDevices=false\n')


def set_up_prometheus(host, node):
    steps = manual('monitoring.md', 'Setting up Prometheus')
    allow_prometheus(host)
    # The nodes have no SSH server for step 1.
    host.run('cp -r /usr/share/doc/patroni-swift/examples/prometheus /root')
    copy(node, '/etc/patroni/tls/ca.crt', host, '/root/ca.crt')
    for number in (2, 3, 4):
        type_in(host, steps[number])
    until(lambda: type_in(host, steps[5]))


def monitors(host, nodes, alert=None, is_firing=False):
    """Waits until Prometheus scrapes exactly these nodes, and has the alert or otherwise none, not even a pending one."""

    def query(expression):
        return json.loads(host.run(f'promtool query instant -o json http://localhost:9090 {shlex.quote(expression)}'))

    def check():
        scraped = {row['metric']['instance'] for row in query('up{job="patroni"} == 1')}
        expect(scraped == {f'{node.address}:8008' for node in nodes}, f'Prometheus scrapes {scraped}')
        rows = query('ALERTS{alertstate="firing"}' if is_firing else 'ALERTS')
        # The test itself changes the primary often.
        alerts = {row['metric']['alertname'] for row in rows} - {'PatroniChangesPrimaryOften'}
        expect(alert in alerts if alert else not alerts, f'the alerts are {alerts}')

    until(check, 240)
    say(f'Prometheus scrapes {len(nodes)} members, with {alert or "no alert"}')


def reports_pooler_metric(nodes: Sequence[Machine], value: int) -> None:
    """The nodes have no HTTP client. The first request is for a REST API with TLS, and the second for one without."""
    request = r"printf 'GET /metrics HTTP/1.0\r\n\r\n'"
    for node in nodes:
        command = (f'{request} | openssl s_client -quiet -connect {node.address}:8008 2> /dev/null'
                   f' || {{ exec 3<> /dev/tcp/{node.address}/8008; {request} >&3; cat <&3; }}')  # fmt: skip
        until(lambda node=node, command=command: node.run(f"({command}) | grep '^patroni_pooler_up{{.*}} {value}$'"))


@contextlib.contextmanager
def reports_stopped_poolers(nodes: Sequence[Machine]) -> Iterator[None]:
    """Every PgBouncer is stopped while the block runs. Before that, one PgBouncer is stopped, and then one controller."""
    first, last = nodes[0], nodes[-1]
    reports_pooler_metric(nodes, 1)
    for unit, words in (('pgbouncer', 'is not running'), ('patroni-pooler', 'would not follow a new primary')):
        last.run(f'systemctl stop {unit}')
        for command in ('why', 'ready'):
            shows(first, f'patronictl {command}', f'PgBouncer on {last.name} {words}')
        expect(first.attempt('patronictl ready')[0], f'the cluster is ready without {unit} on {last.name}')
        # Without its controller, PgBouncer still serves clients.
        reports_pooler_metric([last], int(unit != 'pgbouncer'))
        reports_pooler_metric([first], 1)
        last.run(f'systemctl start {unit}')
    for node in nodes:
        node.run('systemctl stop pgbouncer')
    shows(first, 'patronictl why', 'Clients cannot connect through PgBouncer.')
    say(f'with every PgBouncer stopped:\n{first.attempt("patronictl why")[1]}{first.attempt("patronictl ready")[1]}')
    expect(first.attempt('patronictl ready')[0], 'the cluster is ready without any PgBouncer')
    reports_pooler_metric(nodes, 0)
    yield
    for node in nodes:
        node.run('systemctl start pgbouncer')
    reports_pooler_metric(nodes, 1)
    shows(first, 'patronictl why', 'Writes OK.')


def spread(conninfo):
    """Nine connection strings with rotated host lists, so that every PgBouncer has clients."""
    hosts = re.search(r'host=(\S+)', conninfo)[1].split(',')
    return [f'{conninfo} host={",".join(hosts[first:] + hosts[:first])}' for first in range(3) for _ in range(3)]


def switch_over(nodes, candidate):
    if healthy(nodes) is not candidate:
        until(lambda: candidate.run(f'patronictl switchover --force --candidate {candidate.name} | grep Successfully'))
    expect(healthy(nodes) is candidate, f'{candidate.name} is not the primary')


def rotate(node):
    commands = re.search(r'(?m)^    patroni rotate ca\n    patroni rotate passwords\n', (PROJECT / 'docs/rotation.md').read_text())
    for command in commands[0].splitlines():
        type_in(node, command)


def follow_checklist(page, nodes, app, company):
    """Creates the cluster, and returns the application's connection string."""
    for node in nodes:
        mount_backup_volume(node)
        company.issue(node)
    page.section('Create the cluster')
    page.run(3, token=token_of(page.run(1, 2)))
    page.run(4)
    say(nodes[0].run('pgbouncer --version').splitlines()[0])
    page.section('Connect the application')
    page.run(1)
    expect(page.wait_for(2, '.', seconds=5).strip() == nodes[0].address, 'the query has not reached the primary')
    conninfo = ' '.join(shlex.split(page.steps[page.heading, 2][1])[1].split()).replace('sslrootcert=', 'sslrootcert=/root/')
    app.run(f'psql "{conninfo}" -c "{TABLE}"')
    return conninfo


def expect_no_python(nodes: Sequence[Machine]) -> None:
    for node in nodes:
        found = node.run("find / -xdev -name 'python*' ! -type d -executable")
        expect(not found, f'{node.name} has Python: {found}')
    say('no database node has Python')


def routes_to(primary: Machine, nodes: Sequence[Machine], app: Machine, conninfo: str) -> None:
    """A host list would hide a PgBouncer that accepts no connections."""
    for node in nodes:
        shows(app, f'psql "{conninfo} host={node.name}.example.com" -c "SELECT inet_server_addr()"', f' {primary.address} ')


def roles_follow(leader, app, conninfo):
    def logs_in(password, expected):
        for each in spread(conninfo)[::3]:
            command = f"psql -w '{each} user=late password={password} dbname=app' -c 'SELECT 1'"
            until(lambda command=command: expect((app.attempt(command)[0] == 0) == expected, f'{command}: wrong result'))

    sql(leader, "CREATE ROLE late LOGIN PASSWORD 'first'")
    logs_in('first', True)
    sql(leader, "ALTER ROLE late PASSWORD 'second'")
    logs_in('second', True)
    logs_in('first', False)
    for change in ('NOLOGIN', "VALID UNTIL '2000-01-01'", 'SUPERUSER', 'REPLICATION'):
        sql(leader, f'ALTER ROLE late {change}')
        logs_in('second', False)
        sql(leader, "ALTER ROLE late LOGIN NOSUPERUSER NOREPLICATION VALID UNTIL 'infinity'")
        logs_in('second', True)


def renew_certificate(node, app, company):
    company.issue(node)
    say('a certificate without its key does not reach PgBouncer')
    before = node.run('cat /var/lib/pooler/tls.ini')
    node.run('install -m 640 -g postgres /root/server.crt /etc/patroni/tls/')
    shows(node, 'journalctl -u patroni-pooler', 'could not load the certificates')
    expect(node.run('cat /var/lib/pooler/tls.ini') == before, 'tls.ini has changed')
    type_in(node, manual(*CERTIFICATE_STEPS)[3] + 'systemctl reload patroni')
    serves(app, node, '/root/server.crt')


def replace_pg1(site, survivors, app, company):
    """The new node has another address. Returns the three nodes."""
    new = site.machine('pg1', 4)
    mount_backup_volume(new)
    checklist = Page('production.md', [new])
    checklist.section('Create the cluster')
    checklist.run(1)
    nodes = [new, *survivors]
    page = Page('node-maintenance.md', nodes)
    page.section('Replacing a failed node')
    company.issue(new)
    token = token_of(page.run(1, 2, 4))
    page.wait_for(5, 'PgBouncer is running', token=token, options='--server-cert server.crt --server-key server.key')
    page.wait_for(8, 'Ready')
    app.run(f"sed -i 's/10.0.0.1:/{new.address}:/' /etc/prometheus/prometheus.yml; systemctl reload prometheus")
    return nodes


def production(site):
    nodes = pg1, pg2, pg3 = [site.machine(f'pg{number}', number) for number in (1, 2, 3)]
    app = site.machine('app1', 20)
    company = Company(app)
    page = Page('production.md', [*nodes, app])
    with page:
        conninfo = follow_checklist(page, nodes, app, company)
        set_up_prometheus(app, pg1)
        with Sessions(app, spread(conninfo)) as sessions:
            page.section('Test before you go live')
            with sessions.during('backup and restore test'):
                page.run(1)
                page.wait_for(2, '^Ready')
            monitors(app, nodes)
            with sessions.during('switchover'):
                page.run(3)
                expect(healthy(nodes) is not pg1, 'pg1 is still the primary')
                switch_over(nodes, pg2)
            with sessions.during('failure of pg2, the primary', disconnects=True):
                until(lambda: pg2.run('patronictl ready'))
                pg2.die()
            with sessions.during('return of pg2'):
                pg2.boot()
                leader = healthy(nodes, nodes)
            sessions.verify(leader)
    with Sessions(app, spread(conninfo)) as sessions:
        with sessions.during('role changes and a renewed certificate'):
            roles_follow(leader, app, conninfo)
            renew_certificate(leader, app, company)
        with sessions.during('rolling restart'):
            leader.run('patronictl restart shop --rolling --force')
            switch_over(nodes, pg1)
        with sessions.during('failure of pg1, the primary', disconnects=True):
            until(lambda: pg1.run('patronictl ready'))
            pg1.die()
        monitors(app, [pg2, pg3], 'PatroniSilent')
        with sessions.during('replacement of pg1'):
            nodes = replace_pg1(site, [pg2, pg3], app, company)
        with Sessions(app, spread(conninfo)) as later:
            operate_after_replacement(nodes, app, sessions, later)
            routes_to(nodes[0], nodes, app, conninfo)
            for each in (sessions, later):
                each.verify(healthy(nodes, nodes))
    nodes[0].run('patronictl backup && patronictl restore --verify')
    with reports_stopped_poolers(nodes):
        monitors(app, nodes, 'PatroniPoolerDown')
        monitors(app, nodes, 'PatroniPoolerUnavailable', is_firing=True)
    monitors(app, nodes)
    expect_no_python(nodes)


def operate_after_replacement(nodes, app, sessions, later):
    """`later` includes clients of the new node's PgBouncer."""
    new, pg2, pg3 = nodes
    with sessions.during('switchover to the new node'), later.during('the same, for later sessions'):
        switch_over(nodes, new)
    with sessions.during('rotation'), later.during('the same, for later sessions'):
        rotate(pg2)
        copy(pg2, '/etc/patroni/tls/ca.crt', app, '/etc/prometheus/patroni-ca.crt')
    with sessions.during('switchover after the rotation'), later.during('the same, for later sessions'):
        switch_over(nodes, pg2)
    with sessions.during('stopped agent, then a switchover'), later.during('the same, for later sessions'):
        pg3.run('systemctl stop patroni; sleep 12')
        switch_over([new, pg2], new)
        pg3.run('systemctl start patroni')
    for node in nodes:
        node.run('grep -q 10.0.0.4 /var/lib/pooler/members; test "$(wc -w < /var/lib/pooler/members)" = 3')
        serves(app, node, '/root/server.crt')


def follow_earlier_recipe(nodes):
    def earlier(name):
        return call('git', '-C', PROJECT, 'show', f'{EARLIER_RECIPE}:examples/pgbouncer/{name}')

    steps = indented_blocks(earlier('README.md'), 'Setup')
    for node in nodes:
        node.run('mkdir /root/earlier')
        for name in ('pooler', 'pooler.ini', 'pooler.service', 'pgbouncer.ini'):
            write(node, f'/root/earlier/{name}', earlier(name))
        commands = ''.join(steps[number] for number in range(1, 6))
        type_in(node, commands.replace(EXAMPLES, '/root/earlier'))


def create_application(nodes: Sequence[Machine], app: Machine) -> str:
    """Returns a connection string for a cluster that uses its own CA."""
    leader = healthy(nodes)
    sql(leader, "CREATE ROLE app LOGIN PASSWORD 'app'")
    sql(leader, 'CREATE DATABASE app OWNER app')
    leader.run(f'cd /; runuser -u postgres -- psql app -c "SET ROLE app; {TABLE}"')
    healthy(nodes)
    copy(leader, '/etc/patroni/tls/ca.crt', app, '/root/ca.crt')
    hosts = ','.join(node.address for node in nodes)
    return f'host={hosts} port=6432 user=app password=app sslmode=verify-full sslrootcert=/root/ca.crt {TIMEOUTS}'


def main_process(node: Machine, unit: str) -> str:
    return str(node.run(f'systemctl show --value -p MainPID {unit}')).strip()


def upgrade_package(node: Machine, units: Sequence[str]) -> None:
    """Installs the package, which must replace the processes of the units and leave PostgreSQL and PgBouncer running."""

    def servers() -> tuple[str, str]:
        return sql(node, 'SELECT pg_postmaster_start_time()'), main_process(node, 'pgbouncer')

    before = servers()
    node.run('apt-get install -y --reinstall --allow-downgrades /mnt/patroni-swift.deb')
    for unit in units:
        until(lambda unit=unit: node.run(f'test /proc/{main_process(node, unit)}/exe -ef /usr/bin/patroni'))
    shows(node, 'patronictl ready', 'can tolerate the failure')
    expect(servers() == before, f'PostgreSQL or PgBouncer was restarted on {node.name}')


def upgrade_python_recipe(site: Site) -> None:
    """Without --earlier-package, the agents run the current release from the start."""
    nodes = pg1, pg2, pg3 = [site.machine(f'pg{number}', number) for number in (1, 2, 3)]
    app = site.machine('app1', 20)
    if site.options.earlier_package:
        shutil.copy(site.options.earlier_package, site.shared / 'earlier.deb')
        for node in nodes:
            node.run('dpkg --purge patroni-swift; apt-get install -y --no-install-recommends /mnt/earlier.deb')
    join = invitation(pg1.run('patroni init shop --yes --synchronous'))
    pg2.run(join)
    pg3.run(join)
    conninfo = create_application(nodes, app)
    call('git', '-C', PROJECT, 'archive', '-o', site.shared / 'recipe.tar', f'{PYTHON_RECIPE}:examples/pgbouncer')
    for node in nodes:
        node.run('apt-get install -y pgbouncer python3; tar -xf /mnt/recipe.tar -C /root; /root/setup')
    with Sessions(app, spread(conninfo)) as sessions:
        with sessions.during('package upgrade with the Python script'):
            for node in reversed(nodes):
                upgrade_package(node, ['patroni'])
                node.run(f'readlink /proc/{main_process(node, "pooler")}/exe | grep python')
        with sessions.during('switchover with the Python script'):
            switch_over(nodes, pg2)
        for changed, candidate in (([pg2], pg3), ([], pg2), ([pg1, pg3], pg1)):
            with sessions.during(f'setup on {[node.name for node in changed]}, and a switchover to {candidate.name}'):
                for node in changed:
                    pgbouncer = main_process(node, 'pgbouncer')
                    node.run(SETUP, loud=True)
                    expect(main_process(node, 'pgbouncer') == pgbouncer, f'PgBouncer was restarted on {node.name}')
                    node.run(f'test /proc/{main_process(node, "pooler")}/exe -ef /usr/bin/patroni; ! pgrep python')
                switch_over(nodes, candidate)
        with sessions.during('switchover without Python'):
            for node in nodes:
                node.run("apt-get purge -y 'python3*'")
            expect_no_python(nodes)
            switch_over(nodes, pg2)
        with sessions.during('boot of pg3', disconnects=True):
            pg3.die()
            pg3.boot()
            reports_pooler_metric(nodes, 1)
        sessions.verify(healthy(nodes))


def pooler_upgrade(site: Site) -> None:
    upgrade_python_recipe(site)
    site.clear()
    upgrade_first_recipe(site)


def upgrade_first_recipe(site):
    nodes, _ = cluster(site, 3, options='--synchronous --vip 10.0.0.10/24')
    pg1, pg2, pg3 = nodes
    app = site.machine('app1', 20)
    conninfo = create_application(nodes, app)
    refuses(pg1, f'{EXAMPLES}/setup', 'is not installed')
    follow_earlier_recipe(nodes)
    with Sessions(app, spread(conninfo)) as sessions:
        with sessions.during('switchover with the earlier recipe'):
            switch_over(nodes, pg2)
        with sessions.during('the current pooler with the earlier settings'):
            for node in nodes:
                node.run(f'install {EXAMPLES}/pooler /usr/local/bin; systemctl restart pooler')
            switch_over(nodes, pg3)
        refuses(pg1, SETUP, 'has been edited')
        with sessions.during('setup --replace on one node, a switchover, and setup on the others'):
            pg1.run(f'{EXAMPLES}/setup --replace')
            switch_over(nodes, pg1)
            for node in nodes:
                expect('through the virtual IP' in node.run(f'{SETUP} --replace', loud=True), 'setup does not warn')
            pg1.run(f"echo '; mine' | tee -a /etc/pooler.ini /etc/pgbouncer/pgbouncer.ini; {SETUP};"
                    ' grep mine /etc/pooler.ini; grep mine /etc/pgbouncer/pgbouncer.ini')  # fmt: skip
        with sessions.during("rotation, with the cluster's CA"):
            rotate(pg1)
            for node in nodes:
                serves(app, node, '/etc/patroni/tls/member.pem')
            copy(pg1, '/etc/patroni/tls/ca.crt', app, '/root/ca.crt')
        with (
            Sessions(app, [f'{conninfo} host=10.0.0.10'] * 9) as moved,
            moved.during('switchover, through the virtual IP', disconnects=True),
            sessions.during('the same switchover, with a host list'),
        ):
            switch_over(nodes, pg2)
        with sessions.during("change to a company's CA"):
            company = Company(app)
            for node in nodes:
                company.issue(node)
            install_certificates(nodes)
            for node in nodes:
                serves(app, node, '/root/server.crt')
            switch_over(nodes, pg3)
        sessions.verify(pg3)


def wait_for_poolers(nodes: list[Machine]) -> Machine:
    """Returns the primary when a failover is possible and every PgBouncer is running."""
    leader = healthy(nodes, nodes)
    until(lambda: leader.run('patronictl ready'))
    for node in nodes:
        until(lambda node=node: node.run('systemctl is-active pgbouncer'))
    return leader


def boot_all(nodes: list[Machine], sessions: Sessions) -> None:
    """A tag delays the election until every PostgreSQL is running as a replica."""
    leader = wait_for_poolers(nodes)
    with sessions.during('boot of all nodes', disconnects=True):
        for node in sorted(nodes, key=lambda node: node is leader):
            node.run('systemctl stop patroni; echo "tags: {nofailover: true}" > /etc/patroni/tags.yml')
        for node in nodes:
            node.die()
        for node in nodes:
            node.boot()
        for node in nodes:
            until(lambda node=node: expect(sql(node, 'SELECT pg_is_in_recovery()') == 't', f'{node.name} is not a replica'), 120)
        time.sleep(5)
        for node in nodes:
            node.run('rm /etc/patroni/tags.yml; systemctl reload patroni')
        wait_for_poolers(nodes)
    expect(not any('read-only' in line for line in sessions.messages()), f'clients reached a replica: {sessions.messages()}')


def isolate_from_peers(node: Machine, nodes: list[Machine], app: Machine, conninfo: str, seconds: int) -> None:
    """The application still reaches the node, and has to move to another PgBouncer within `seconds`."""
    others = [other.address for other in nodes if other is not node]
    with Sessions(app, spread(conninfo)) as sessions:
        sessions.wait_for_commits()
        began = time.monotonic()
        with node.firewall(f'ip saddr {{ {", ".join(others)} }} drop'):
            until(lambda: expect(node.attempt('systemctl is-active pgbouncer')[0], 'PgBouncer is still running'), 120)
            took = time.monotonic() - began
            sessions.wait_for_commits()
        say(f'the PgBouncer of the isolated {node.name} stopped after {took:.0f} s')
        sessions.verify(wait_for_poolers(nodes))
    expect(took < seconds, f'the limit is {seconds} s')


def leave(node: Machine, app: Machine, conninfo: str) -> None:
    with Sessions(app, spread(conninfo)) as sessions, sessions.during(f'{node.name} leaves', disconnects=True):
        node.run('patroni leave --yes')
        states = node.attempt('systemctl is-active pgbouncer patroni-pooler')[1].split()
        expect('active' not in states, f'PgBouncer or its controller is still running: {states}')


def pooler_outages(site: Site) -> None:
    nodes, _ = cluster(site, 3)
    app = site.machine('app1', 20)
    conninfo = create_application(nodes, app)
    for node in nodes:
        node.run(f'apt-get install -y pgbouncer; {SETUP}')
    with Sessions(app, spread(conninfo)) as sessions:
        boot_all(nodes, sessions)
    leader = wait_for_poolers(nodes)
    replica = next(node for node in nodes if node is not leader)
    isolate_from_peers(replica, nodes, app, conninfo, 25)
    isolate_from_peers(leader, nodes, app, conninfo, 55)
    leave(leader, app, conninfo)


def playground(site):
    """Not a test. Provides the checklist's prerequisites until the process is interrupted."""
    app = site.machine('app1', 20)
    company = Company(app)
    nodes = [site.machine(f'pg{number}', number) for number in (1, 2, 3, 4)]
    allow_prometheus(app)
    for node in nodes:
        mount_backup_volume(node)
        company.issue(node)
    say('Certificates are in /root, /srv/shared is shared instead of scp, and pg4 is a spare node.')
    say(f'To switch a machine off or on, write its name to {site.work}/power. "kill {os.getpid()}" removes all machines.')
    os.mkfifo(site.work / 'power')
    while True:
        for machine in site.machines:
            if machine.process:
                say(f'{machine.name}, {machine.address}: nsenter -t {machine.first} -m -u -i -n -p -r -w env -i HOME=/root bash -l')
        names = (site.work / 'power').read_text().split()
        for machine in site.machines:
            if machine.name in names:
                (machine.die if machine.process else machine.boot)()
