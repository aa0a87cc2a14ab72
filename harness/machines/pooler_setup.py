"""What `init` and `join` refuse of the production options, and `patroni pooler setup` on a cluster that `init` has not created."""
from collections.abc import Mapping

from .checks import expect, healthy, invitation, shows, sql
from .client_tls import write
from .migration import CONFIG, INSTALL, create_debian_cluster, migrate, replicas, switch_over
from .production import REQUEST, TIMEOUTS, Company, copy, reports_stopped_poolers, serves, spread
from .sessions import TABLE, Sessions
from .site import Machine, Site, say, until

STATE = (
    'cd /; find etc var/lib/patroni var/lib/pooler var/lib/postgresql -maxdepth 4 ! -path "var/lib/postgresql/*/*/*"'
    ' \\( -type f -printf "%p %T@\\n" -o -print \\) 2> /dev/null | grep -vx var/lib/patroni | sort;'
    ' systemctl show -p Id,MainPID,UnitFileState pgbouncer etcd postgresql@15-main patroni patroni-{etcd,pooler}'
)


def certificate(crt: str = 'server.crt', key: str = 'server.key') -> str:
    return f'--server-cert {crt} --server-key {key}'


def create_unsuitable_certificates(node: Machine, company: Company) -> None:
    for name in ('issuer.crt', 'issuer.key'):
        copy(company.host, f'/root/{name}', node, f'/root/{name}')
    node.run(
        f'cd /root; {REQUEST} -subj /CN=other -keyout other.key -out other.crt; openssl x509 -in server.crt -out alone.crt;'
        ' openssl req -new -key server.key -subj /CN=expired | openssl x509 -req -CA issuer.crt -CAkey issuer.key -days -1'
        ' -out expired.crt; cat issuer.crt >> expired.crt;'
        ' openssl pkey -in server.key -aes256 -passout pass:secret -out encrypted.key'
    )


def refuses_without_changes(node: Machine, command: str, cases: Mapping[str, str]) -> None:
    """`cases` maps further options to a part of the error message."""
    before = set(node.run(STATE).splitlines())
    for options, words in cases.items():
        status, output = node.attempt(f'cd /root; {command} {options}')
        expect(status and words in output, f'{options} on {node.name} should be refused with "{words}": {status} {output}')
        changes = before ^ set(node.run(STATE).splitlines())
        expect(not changes, f'the refusal of {options} has changed {sorted(changes)}')
        say(f'refused: {" ".join(output.split())}')


def refuses_faulty_pgbouncer(node: Machine, command: str) -> None:
    """A script stands in for that version, which no Debian release has."""
    node.run('mv /usr/sbin/pgbouncer /root/pgbouncer')
    write(node, '/usr/sbin/pgbouncer', '#!/bin/sh\necho PgBouncer 1.25.1\n')
    node.run('chmod 755 /usr/sbin/pgbouncer')
    refuses_without_changes(node, command, {'': 'Install PgBouncer 1.24.1'})
    node.run('rm /usr/sbin/pgbouncer')
    refuses_without_changes(node, command, {'': 'PgBouncer is not installed'})
    node.run('mv /root/pgbouncer /usr/sbin/pgbouncer')


def production_options(site: Site) -> None:
    pg1, pg2, outsider = site.machine('pg1', 1), site.machine('pg2', 2), site.machine('pg3', 20)
    company = Company(outsider)
    for node in (pg1, pg2):
        node.run('apt-get install -y pgbouncer')
        company.issue(node)
        create_unsuitable_certificates(node, company)
    unsuitable = {
        certificate(key='other.key'): 'does not match',
        certificate(key='encrypted.key'): 'not an unencrypted private key',
        certificate('alone.crt'): 'unable to get local issuer certificate',
        certificate('expired.crt'): 'certificate has expired',
        certificate('other.crt', 'other.key'): 'could not verify --server-cert',
        certificate('missing.crt'): 'missing.crt',
    }
    init = 'patroni init shop --yes --pooler'
    refuses_without_changes(pg1, f'{init} --server-ca company-ca.crt', unsuitable)
    refuses_without_changes(pg1, init, {
        certificate(): 'requires --server-ca',
        '--allow-network 10.0.1.0/24': 'does not contain the address of this node',
        '--allow-network 10.0.0.0/33': 'invalid value',
    })
    refuses_faulty_pgbouncer(pg1, init)
    init += f' {certificate()} --server-ca company-ca.crt --allow-network 10.0.0.0/28'
    pg1.run(f'cd /root; {init}')
    say('init can be repeated')
    join = invitation(pg1.run(f'cd /root; {init}'))
    refuses_faulty_pgbouncer(pg1, 'patroni pooler setup')
    refuses_without_changes(pg2, join, unsuitable)
    refuses_faulty_pgbouncer(pg2, f'{join} {certificate()}')
    refuses_without_changes(outsider, join, {'': 'accepts replication connections only from 10.0.0.0/28'})
    pg2.run(f'cd /root; {join} {certificate()}')
    sql(healthy([pg1, pg2], [pg1, pg2]), "CREATE ROLE app LOGIN PASSWORD 'app'")
    say('a host outside the network can connect only through PgBouncer')
    login = 'user=app password=app dbname=postgres sslmode=verify-full sslrootcert=/root/company-ca.crt'
    for node in (pg1, pg2):
        shows(outsider, f"psql 'host={node.name}.example.com {login}' -c ''", 'no pg_hba.conf entry')
        shows(outsider, f"psql 'host={node.name}.example.com port=6432 {login}' -c 'SELECT inet_server_addr()'", pg1.address)


def pooler_migrated(site: Site) -> None:
    nodes, app = create_debian_cluster(site), site.machine('app1', 20)
    migrate(nodes)
    company = Company(app)
    leader = healthy(nodes)
    sql(leader, "CREATE ROLE app LOGIN PASSWORD 'app'")
    sql(leader, 'CREATE DATABASE app OWNER app')
    for node in nodes:
        company.issue(node)
        node.run('install -m 600 -o postgres /root/server.{crt,key} /var/lib/postgresql')
    leader.run(f'patronictl -c {CONFIG} edit-config --force -p ssl=on -p ssl_cert_file=/var/lib/postgresql/server.crt'
               ' -p ssl_key_file=/var/lib/postgresql/server.key')
    for node in nodes:
        shows(node, "cd /; runuser -u postgres -- psql -c 'SHOW ssl_cert_file'", 'server.crt')
        node.run(f'{INSTALL} pgbouncer; cp {CONFIG} /root/before.yml')
        node.run('patroni pooler setup', loud=True)
        node.run(f'cmp {CONFIG} /root/before.yml; ! grep "^ *certfile:" {CONFIG}')
        serves(app, node, '/root/server.crt')
    conninfo = (f'host={",".join(f"{node.name}.example.com" for node in nodes)} port=6432 user=app password=app'
                f' sslmode=verify-full sslrootcert=/root/company-ca.crt {TIMEOUTS}')
    app.run(f'psql "{conninfo}" -c "{TABLE}"')
    with Sessions(app, spread(conninfo)) as sessions:
        for candidate in replicas(nodes):
            with sessions.during(f'switchover to {candidate.name}'):
                switch_over(nodes, candidate)
        with sessions.during('boot of a replica', disconnects=True):
            leader.die()
            leader.boot()
            until(lambda: app.run(f'psql "{conninfo} host={leader.name}.example.com" -c "SELECT 1"'))
        sessions.verify(healthy(nodes))
    with reports_stopped_poolers(nodes):
        pass
