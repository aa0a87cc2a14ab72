"""Clients that verify the server by a DNS name, with the cluster's CA and with a company's CA, as docs/client-tls.md describes."""

import re
import shlex
import textwrap
from functools import partial

from .checks import CONTROL, expect, healthy, invitation, sql
from .site import PROJECT, say, until

NAME = 'shop.db.example.com'
DNS_NAMES, MEMBER_LOGINS, SERVER_CERTIFICATE = re.findall(r'(?s)```yaml\n(.*?)```', (PROJECT / 'docs/client-tls.md').read_text())


def write(machine, path, text):
    machine.run(f'printf %s {shlex.quote(textwrap.dedent(text))} > {path}')


def connects(client, server, ca):
    conninfo = f'host={NAME} hostaddr={server.address} user=app password=app dbname=postgres sslmode=verify-full sslrootcert={ca}'
    return client.attempt(f"psql -XAt '{conninfo}' -c 'SELECT 1'") == (0, '1\n')


def expect_all(nodes, ca):
    for node in nodes:
        until(partial(lambda node: expect(connects(nodes[0], node, ca), f'{node.name} is not verified with {ca}'), node))


def client_tls(site):
    nodes = [site.machine(f'pg{number}', number) for number in (1, 2, 3)]
    join = invitation(nodes[0].run('patroni init shop --yes --synchronous'))
    nodes[1].run(join)
    sql(healthy(nodes[:2]), "CREATE ROLE app LOGIN PASSWORD 'app'")
    cluster_ca, company_ca = '/etc/patroni/tls/ca.crt', '/root/company.crt'
    expect(not connects(nodes[0], nodes[0], cluster_ca), 'the name is accepted before it is configured')
    for node in nodes[:2]:
        write(node, '/etc/patroni/tls-names.yml', DNS_NAMES)
    nodes[2].run(join)
    expect_all(nodes, cluster_ca)
    say('the DNS name is in the certificates, including that of a node that joined later')

    for node in nodes:
        write(node, '/etc/patroni/tls-logins.yml', MEMBER_LOGINS)
        node.run('systemctl reload patroni')
    request = 'openssl req -x509 -newkey rsa:2048 -nodes'
    nodes[0].run(
        f'cd /root && {request} -subj /CN=company -keyout company.key -out company.crt && {request} -subj /CN={NAME} -CA company.crt'
        f' -CAkey company.key -addext subjectAltName=DNS:{NAME} -addext basicConstraints=CA:false -keyout server.key -out server.crt'
    )
    for node in nodes:
        for name in ('server.crt', 'server.key'):
            write(node, f'/root/{name}.copy', nodes[0].run(f'cat /root/{name}'))
            node.run(f'install -m 640 -g postgres /root/{name}.copy /etc/patroni/tls/{name}')
        write(node, '/etc/patroni/tls-server.yml', SERVER_CERTIFICATE)
        node.run('systemctl reload patroni')
    expect_all(nodes, company_ca)
    leader = healthy(nodes)
    leader.run(f'{CONTROL} switchover --force')
    healthy(nodes)
    leader.run(f'{CONTROL} reinit shop {leader.name} --force --wait')
    healthy(nodes)
    say("with a company's certificate, clients verify the server, and a switchover and a base backup work")
