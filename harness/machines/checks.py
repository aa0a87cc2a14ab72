"""Steps and assertions that the parts of scripts/test-machines share."""
import re
import time

from .site import Failure, say, until

CONTROL = 'patronictl -c /etc/patroni'
ETCDCTL = ('etcdctl --cacert /etc/patroni/tls/ca.crt --cert /etc/patroni/tls/member.pem --key /etc/patroni/tls/member.pem'
           ' --endpoints https://$(hostname -I | cut -d " " -f 1):2379')


def expect(condition, what):
    if not condition:
        raise Failure(what)


def refuses(machine, command, words):
    status, output = machine.attempt(command)
    expect(status == 1 and words in output, f'{command} on {machine.name} should refuse with "{words}": {status} {output}')
    say(f'refused: {output.strip().splitlines()[-1]}')


def invitation(output):
    found = re.search(r'echo (K1\S+) \| (patroni join \S+)|patroni join \S+ --token K1\S+', output)
    expect(found, f'the command printed no join token: {output}')
    return f'{found[2]} --token {found[1]}' if found[1] else found.group()


def sql(machine, statement):
    return machine.run(f'runuser -u postgres -- psql -XAtq -c "{statement}"').strip()


def primary(servers):
    return next((m for m in servers if m.attempt("runuser -u postgres -- psql -XAtc 'SELECT pg_is_in_recovery()'")[1] == 'f\n'),
                None)


def healthy(servers, voters=None):
    """One primary, the others stream a new row from it, etcd has these voters and no learner. Returns the primary."""
    def check():
        leader = primary(servers)
        expect(leader, 'no primary')
        streams = sql(leader, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'")
        expect(streams == str(len(servers) - 1), f'{streams} standbys stream')
        return leader
    leader = until(check, 180)
    row = sql(leader, 'SET client_min_messages = error; CREATE TABLE IF NOT EXISTS rows (n serial);'
                      ' INSERT INTO rows DEFAULT VALUES RETURNING n')
    for server in servers:
        until(lambda s=server: expect(sql(s, 'SELECT max(n) FROM rows') == row, f'{s.name} lacks row {row}'))
    if voters is not None:
        rows = [line.split(', ') for line in until(lambda: leader.run(f'{ETCDCTL} member list')).splitlines()]
        found = sorted((row[2], row[5]) for row in rows)
        expect(found == sorted((m.name, 'false') for m in voters), f"etcd's members are {found}")
    return leader


def shows(machine, command, words):
    until(lambda: expect(words in (text := ' '.join(machine.attempt(command)[1].split())), f'{command} lacks "{words}": {text}'))


def cluster(site, servers, witnesses=0, options='--synchronous', packages=''):
    machines = [site.machine(f'pg{n}', n) for n in range(1, servers + witnesses + 1)]
    for machine in machines[:servers] if packages else ():
        machine.run(f'apt-get install -y {packages}')
    began = time.monotonic()
    join = invitation(machines[0].run(f'patroni init shop --yes {options}', loud=True))
    took = [time.monotonic() - began]
    for place, machine in enumerate(machines[1:], 1):
        machine.run(join + (' --witness' if place >= servers else ''), loud=True)
        took.append(time.monotonic() - began - sum(took))
    say('measured: init ' + ', join '.join(f'{seconds:.1f} s' for seconds in took))
    return machines, join
