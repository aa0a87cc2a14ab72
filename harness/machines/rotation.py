"""Parts of scripts/test-machines for `patroni rotate`."""
import re
import subprocess
import time
from collections.abc import Sequence
from functools import partial

from .checks import CONTROL, ETCDCTL, cluster, expect, healthy, invitation, refuses, shows, sql
from .site import Machine, Site, say, until
from .writer import ContinuousWriter

CA = '/etc/patroni/tls/ca.crt'
MEMBER = '/etc/patroni/tls/member.pem'
STATE = '/var/lib/patroni/rotation.json'
MISSED = 'has missed a credential rotation'
# The progress lines of each rotation, in order. Every etcd restart has its own line.
STEPS = {
    'passwords': ['store the new', 'accept both', 'use the new REST', 'reject the old', 'change the PostgreSQL', 'terminate the'],
    'ca': ['store the new', ': trust both', 'pg1: restart etcd to trust', 'pg3: restart etcd to trust', 'replace the keys',
           ': stop trusting', 'pg2: restart etcd to stop'],
}


def password(node: Machine, section: str) -> str:
    found: str = node.run(f"sed -n '/^ *{section}:/,/password:/s/^ *password: //p' /etc/patroni/patroni.yml").split()[0]
    return found.strip('\'"')


def start_until(node: Machine, command: str, words: str) -> 'subprocess.Popen[str]':
    """Start a rotation, and return when it has printed the progress line with `words`."""
    process: subprocess.Popen[str] = node.start(f'exec {command}')
    output = ''
    for line in process.stdout or ():
        output += line
        if words in line and not line.startswith('  - '):
            return process
    raise AssertionError(f'{command} on {node.name} has ended before "{words}": {output}')


def wait_for_etcd(nodes: Sequence[Machine]) -> None:
    """A node completes its step after the command was killed, and a new rotation is refused while that step restarts etcd."""
    for node in nodes:
        until(partial(node.run, f'flock /run/patroni-machine.lock {ETCDCTL} endpoint health'))


def expect_unlisted(node: Machine, observer: Machine) -> None:
    expect(not re.search(rf'\| {node.name} ', observer.run(f'{CONTROL} list')), f'{node.name} is registered in the DCS')


def expect_finished(nodes: Sequence[Machine]) -> None:
    for node in nodes:
        node.run(f'! test -e {STATE} && ! test -e /etc/patroni/zz-rotation.yml && ! test -e /var/lib/patroni/tokens.json')
    expect(len({node.run(f'cat {CA}') for node in nodes}) == 1, 'the nodes trust different CAs')
    expect(nodes[0].run(f'grep -c BEGIN {CA}') == '1\n', 'more than one CA is trusted')


def access(former: Machine, node: Machine) -> set[str]:
    """Return what the credentials in /root/old on `former` open on `node`."""
    login = f'psql -XAtc "SELECT 1" "host={node.address} dbname=postgres sslmode=verify-full sslrootcert=ca.crt'
    request = ("printf 'GET /setting?name=ttl HTTP/1.0\\r\\nAuthorization: Basic %s\\r\\n\\r\\n' $(printf admin:$(cat restapi) | base64)"
               f' | timeout 10 openssl s_client -quiet -CAfile ca.crt -verify_return_error -connect {node.address}:8008')
    etcd = f'etcdctl --cacert ca.crt --endpoints https://{node.address}:2379 --dial-timeout 3s --command-timeout 3s get x'
    checks = {
        'superuser': f'PGPASSWORD=$(cat superuser) {login} user=postgres"',
        'replication': f'PGPASSWORD=$(cat replication) {login} user=replicator"',
        'restapi': f'{request} | grep "HTTP/1.. 200"',
        'etcd': f'{etcd} --cert member.pem --key member.pem',
        'etcd with a new certificate': f'{etcd} --cert new.crt --key new.key',
    }
    return {name for name, command in checks.items() if former.attempt(f'cd /root/old; {command}')[0] == 0}


def keep_credentials(node: Machine) -> None:
    """Copy a node's credentials to /root/old, and issue a further certificate with its CA key."""
    node.run(f'mkdir /root/old; cd /root/old; cp {CA} {MEMBER} /var/lib/patroni/ca.key .;'
             ' openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout new.key -out new.crt'
             ' -subj /O=patroni/OU=new -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:false')
    for section in ('superuser', 'replication', 'restapi'):
        node.run(f'printf %s {password(node, section)} > /root/old/{section}')


def rotate(site: Site) -> None:
    """After both rotations, the credentials and the sessions of a former node are useless."""
    (*nodes, former), join = cluster(site, 4)
    pg1, pg2, pg3 = nodes
    keep_credentials(former)
    expect('patroni rotate ca' in former.run('patroni leave --yes'), 'leave does not recommend a rotation')
    expect(len(access(former, pg1)) == 5, f'before the rotation, only {access(former, pg1)} can be opened')
    sessions = [former.start(f'cd /root/old; {command}') for command in (
        *(f'PGPASSWORD=$(cat superuser) psql -h {node.address} -U postgres -c "SELECT pg_sleep(3600)"' for node in (pg1, pg3)),
        f'mkdir wal; PGPASSWORD=$(cat replication) pg_receivewal --no-loop -h {pg1.address} -U replicator -D wal',
        (f'exec openssl s_client -quiet -cert member.pem -key member.pem -alpn h2 -connect {pg2.address}:2379'
         " < <(printf 'PRI * HTTP/2.0\\r\\n\\r\\nSM\\r\\n\\r\\n\\0\\0\\0\\4\\0\\0\\0\\0\\0') > /dev/null"))]
    pg2.run("echo '# edited by the operator' >> /etc/patroni/patroni.yml;"
            f" echo 'ctl: {{authentication: {{username: admin, password: {password(pg2, 'restapi')}}}}}' > /etc/patroni/own.yml")
    sql(pg1, "ALTER SYSTEM SET log_statement TO 'all'")
    pg3.run('echo PATRONI_SUPERUSER_PASSWORD=x > /etc/patroni_env.conf')
    refuses(pg1, 'patroni rotate passwords --yes', 'PATRONI_SUPERUSER_PASSWORD')
    pg3.run('rm /etc/patroni_env.conf')
    join = invitation(pg3.run('patroni token'))
    expect(all(session.poll() is None for session in sessions), 'a session has ended before the rotation')

    receivers = [sql(node, 'SELECT pid FROM pg_stat_wal_receiver') for node in (pg2, pg3)]
    with ContinuousWriter(nodes) as writer:
        for kind in ('ca', 'passwords'):
            pg2.run(f'patroni rotate {kind} --yes', loud=True)
        writer.verify()
    expect(receivers == [sql(node, 'SELECT pid FROM pg_stat_wal_receiver') for node in (pg2, pg3)], 'a WAL receiver was restarted')
    expect(healthy(nodes, nodes) is pg1, 'the primary has changed')
    expect_finished(nodes)
    for session in sessions:
        session.communicate(timeout=10)
    for node in nodes:
        expect(not access(former, node), f'the former node can still open {access(former, node)} on {node.name}')
        former.run(f'PGPASSWORD={password(node, "superuser")} psql -c "SELECT 1"'
                   f' "host={node.address} user=postgres sslmode=verify-full sslrootcert=/root/old/ca.crt"')
        expect('HTTP 401' not in node.run('journalctl -u patroni'), f'a member has rejected the REST password of {node.name}')
    old = ' '.join(f'-e {secret}' for secret in former.run('cd /root/old; paste superuser replication restapi').split())
    new = ' '.join(f'-e {password(pg1, section)}' for section in ('superuser', 'replication', 'restapi'))
    for node in nodes:
        node.run(f'! grep -r {old} /etc/patroni && ! grep -ra {new} /var/lib/patroni && ! journalctl | grep {new} -e SCRAM-SHA-256[$]')
    pg2.run('grep "edited by the operator" /etc/patroni/patroni.yml')
    former.run('rm -r /var/lib/postgresql/shop')
    refuses(former, join, 'could not reach the join service')
    former.run(invitation(pg3.run('patroni token')))
    until(lambda: pg1.run(f'{CONTROL} switchover --force | grep Successfully'))
    healthy([*nodes, former], [*nodes, former])


def rotate_killed(site: Site) -> None:
    """The command is killed at every step, and then the primary's node is."""
    nodes, _ = cluster(site, 3)
    with ContinuousWriter(nodes) as writer:
        for kind, steps in STEPS.items():
            command, before = f'patroni rotate {kind} --yes', (nodes[0].run(f'cat {CA}'), password(nodes[0], 'superuser'))
            for words in steps:
                node = nodes[steps.index(words) % 3]
                process = start_until(node, command, words)
                time.sleep(0.1)
                node.kill(process)
                say(f'killed on {node.name} at "{words}"')
                wait_for_etcd(nodes)
                expect(healthy(nodes) is nodes[0], 'the primary has changed')
            shows(nodes[0], f'{CONTROL} why', 'rotation has not finished')
            refuses(nodes[1], 'patroni token', 'rotation has not finished')
            refuses(nodes[1], f'patroni rotate {"ca" if kind == "passwords" else "passwords"} --yes', 'another rotation')
            prompting = start_until(nodes[0], f'patroni rotate {kind} < <(sleep 60 2>&-)', 'Only these nodes')
            refuses(nodes[0], command, 'already running')
            refuses(nodes[1], command, 'is running on pg1')
            nodes[0].kill(prompting)
            nodes[1].run(command)
            expect(before != (nodes[0].run(f'cat {CA}'), password(nodes[0], 'superuser')), 'nothing has changed')
            expect_finished(nodes)
        writer.verify()
        for kind, steps in STEPS.items():
            for words in steps:
                leader, command = healthy(nodes, nodes), f'patroni rotate {kind} --yes'
                shows(leader, f'{CONTROL} list', 'Quorum Standby')
                process = start_until(leader, command, words)
                time.sleep(0.2)
                leader.die()
                process.communicate()
                say(f'the primary {leader.name} has died at "{words}"')
                writer.wait_for_commit()
                leader.boot()
                healthy(nodes, nodes)
                wait_for_etcd(nodes)
            until(lambda c=command, n=leader: n.run(c))
            expect_finished(nodes)
        writer.verify()


def rotate_abort(site: Site) -> None:
    """Each rotation is killed at every step, and cancelled on another node."""
    (*nodes, witness), _ = cluster(site, 3, witnesses=1)
    refuses(nodes[0], 'patroni rotate ca --abort --yes', 'no rotation is in progress')
    keep_credentials(nodes[2])
    with ContinuousWriter(nodes) as writer:
        # The last step of a password rotation is too brief to be interrupted reliably.
        for kind, steps in (('ca', STEPS['ca']), ('passwords', STEPS['passwords'][:-1])):
            for index, words in enumerate(steps):
                process = start_until(nodes[index % 3], f'patroni rotate {kind} --yes', words)
                time.sleep(0.1)
                nodes[index % 3].kill(process)
                # The command is refused while an etcd member is still restarting.
                output = until(partial(nodes[(index + 1) % 3].run, f'patroni rotate {kind} --abort --yes'))
                expect('was cancelled' in output, output)
                say(f'cancelled at "{words}"')
                until(lambda: expect_finished([*nodes, witness]))
                expect(healthy(nodes, [*nodes, witness]) is nodes[0], 'the primary has changed')
                expect(all(len(access(nodes[2], node)) == 5 for node in nodes), 'the previous credentials do not work')
        nodes[0].run('patroni rotate passwords --yes')
        writer.verify()


def rotate_gaps(site: Site) -> None:
    """A delayed replica and a proxy do not keep sessions open, and retired passwords do not return."""
    nodes, _ = cluster(site, 3)
    pg1, pg2, pg3 = nodes
    pg3.run("echo '{tags: {nofailover: true, nosync: true}, postgresql: {recovery_conf: {recovery_min_apply_delay: 40s}}}'"
            ' > /etc/patroni/delay.yml; systemctl reload patroni')
    until(lambda: expect(sql(pg3, 'SHOW recovery_min_apply_delay') == '40s', 'the replica is not delayed'))
    pg2.run('cp /etc/patroni/patroni.yml /root/old.yml')
    pg2.run(f'{CONTROL} show-config > /tmp/dynamic.yml')
    login = f'PGPASSWORD={password(pg1, "superuser")} psql -U postgres -c "SELECT pg_sleep(3600)" -h'
    early = [pg2.start(f'{login} {pg1.address}'), pg1.start(f'{login} 127.0.0.1')]
    process = start_until(pg1, 'patroni rotate passwords --yes', 'change the PostgreSQL')
    for session in early:
        session.communicate(timeout=20)
    late = pg2.start(f'{login} {pg3.address}')
    refuses(pg2, f'{CONTROL} restart shop --rolling --force', 'a credential rotation is in progress')
    shows(pg2, f'{CONTROL} list', 'Credential rotation (patroni rotate passwords on pg1)')
    expect('Unix socket' in process.communicate()[0], 'the remaining sessions are not mentioned')
    late.communicate(timeout=10)
    pg2.run(f'{CONTROL} edit-config --replace /tmp/dynamic.yml --force; {CONTROL} show-config | grep retired')
    pg2.run('cp /etc/patroni/patroni.yml /root/new.yml; cat /root/old.yml > /etc/patroni/patroni.yml; systemctl reload patroni')
    shows(pg2, 'journalctl -u patroni', 'passwords that "patroni rotate" has replaced')
    shows(pg1, f'{CONTROL} why', 'contain credentials that a rotation has replaced')
    pg2.run('cat /root/new.yml > /etc/patroni/patroni.yml')
    until(lambda: pg1.run(f'{CONTROL} switchover --force | grep Successfully'))
    until(lambda: expect(sql(pg2, 'SELECT count(*) FROM pg_stat_replication') == '2', 'a replica is not streaming'))


def rotate_down(site: Site) -> None:
    """A former primary with diverged WAL, a replica and a witness miss rotations, and return with their data."""
    (pg1, pg2, pg3, witness), _ = cluster(site, 3, witnesses=1)
    servers = [pg1, pg2, pg3]
    with ContinuousWriter(servers) as writer:
        pg2.run('patroni rotate ca --prepare --yes', loud=True)
        expect(witness.run(f'grep -c BEGIN {CA}') == '2\n', 'the witness does not trust both CAs')
        pg3.run('patroni rotate ca --yes', loud=True)
        witness.run('! test -e /var/lib/patroni/ca.key')
        for down, kinds in ((pg1, ['passwords']), (pg3, ['ca', 'passwords']), (witness, ['ca'])):
            shows(pg2, f'{CONTROL} list', 'Quorum Standby')
            if down is pg1:
                with pg2.firewall('tcp sport 5432 drop'), pg3.firewall('tcp sport 5432 drop'):
                    sql(pg1, 'SET synchronous_commit TO local; CREATE TABLE diverged ()')
                    pg1.die()
            down.die()
            until(lambda d=down: healthy([node for node in servers if node is not d]))
            refuses(pg2, f'patroni rotate {kinds[0]} --yes', f'--skip {down.name}')
            for kind in kinds:
                outage = ' --allow-etcd-outage' if kind == 'ca' else ''
                pg2.run(f'patroni rotate {kind} --yes --skip {down.name}{outage}', loud=True)
            # The previous member key must expire first, so that a new registration can be detected.
            until(partial(expect_unlisted, down, pg2))
            down.boot()
            shows(down, 'systemctl status --full patroni-care', MISSED)
            shows(pg2, f'{CONTROL} why', f'{down.name} {MISSED}')
            if down is not witness:
                shows(down, 'systemctl status --full patroni', MISSED)
                shows(down, f'{CONTROL} why', MISSED)
                until(partial(down.run, '! runuser -u postgres -- pg_isready'))
                expect_unlisted(down, pg2)
            clones = down.run('journalctl -u patroni').count('basebackup')
            down.run(invitation(pg2.run('patroni token')), loud=True)
            pg2.run('patroni token --revoke')
            healthy(servers, [*servers, witness])
            expect(down.run('journalctl -u patroni').count('basebackup') == clones, 'the data was replaced')
            until(lambda: expect(MISSED not in pg2.attempt(f'{CONTROL} why')[1], 'the instructions remain'))
        say('a node fails during a rotation, which is finished without it')
        leader = healthy(servers)
        down, other = (node for node in servers if node is not leader)
        process = start_until(other, 'patroni rotate passwords --yes', 'use the new REST')
        down.die()
        other.kill(process)
        other.run(f'patroni rotate passwords --yes --skip {down.name}')
        down.boot()
        healthy(servers, [*servers, witness])
        expect_finished([*servers, witness])
        writer.verify()


def rotate_external(site: Site) -> None:
    """An adopted server, which has other role names, in a cluster with an external DCS. Its WAL diverges while it is down."""
    pg1, pg2, store = (site.machine(name, n) for n, name in enumerate(('pg1', 'pg2', 'store'), 1))
    store.run(f"printf 'ETCD_%s_CLIENT_URLS=http://{store.address}:2379\\n' LISTEN ADVERTISE >> /etc/default/etcd; systemctl restart etcd")
    refuses(store, 'patroni rotate passwords', 'Manually configured clusters')
    until(lambda: sql(pg1, 'SELECT 1'))
    pg1.run("echo 'host all all all scram-sha-256' >> /etc/postgresql/15/main/pg_hba.conf; systemctl reload postgresql@15-main")
    pg2.run(invitation(pg1.run(f'patroni init shop --adopt --yes --synchronous --etcd {store.address}:2379')))
    with ContinuousWriter([pg1, pg2]) as writer:
        for kind in ('ca', 'passwords'):
            pg2.run(f'patroni rotate {kind} --yes', loud=True)
        writer.verify()
        shows(pg1, f'{CONTROL} list', 'Quorum Standby')
        with pg2.firewall('tcp sport 5432 drop'):
            sql(pg1, 'SET synchronous_commit TO local; CREATE TABLE diverged ()')
            pg1.die()
        until(lambda: expect('pg1' not in pg2.run(f'{CONTROL} list'), 'pg1 is still a member'), 120)
        for kind in ('ca', 'passwords'):
            pg2.run(f'patroni rotate {kind} --yes')
        pg1.boot()
        shows(pg1, 'systemctl status --full patroni', MISSED)
        pg1.run(invitation(pg2.run('patroni token')), loud=True)
        healthy([pg1, pg2])
        pg1.run('journalctl -u patroni | grep "timeline has diverged"')
        until(lambda: pg1.run('! test -e /etc/patroni/zz-peer-login.yml'))
        until(lambda: pg2.run(f'{CONTROL} switchover --force | grep Successfully'))
        healthy([pg1, pg2])
        writer.verify()


def rotate_mutual_tls(site: Site) -> None:
    """A node misses a CA rotation while the REST API requires client certificates."""
    nodes, _ = cluster(site, 3)
    pg1, _, pg3 = nodes
    identity = f'{{certfile: {MEMBER}, keyfile: {MEMBER}}}'
    for settings in (f'ctl: {identity}', f'restapi: {{verify_client: required, cafile: {CA}}}'):
        for node in nodes:
            node.run(f'echo "{settings}" >> /etc/patroni/zz-mutual.yml && systemctl reload patroni')
    healthy(nodes)
    pg1.run(f'mv {CA} /etc/patroni/linked.crt && ln -s /etc/patroni/linked.crt {CA}')
    refuses(pg1, 'patroni rotate ca --yes', 'symbolic link')
    pg1.run(f'mv /etc/patroni/linked.crt {CA}')
    pg3.die()
    until(lambda: healthy(nodes[:2]))
    pg1.run('patroni rotate ca --yes --skip pg3 --allow-etcd-outage')
    pg3.boot()
    pg3.run(invitation(pg1.run('patroni token')), loud=True)
    healthy(nodes)
