"""Parts of scripts/test-machines for certificates, the service sandboxes, TLS and etcd snapshots."""
import re
import shutil
import time

from .checks import CONTROL, cluster, expect, healthy, invitation, primary, refuses, shows, sql
from .site import call, say, until

MEMBER = '/etc/patroni/tls/member.pem'
CA_KEY = '/var/lib/patroni/ca.key'
METRICS = "printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' | timeout 10 openssl s_client -quiet -connect 127.0.0.1:8008"
# libfaketime cannot be used, because it makes absolute timers on CLOCK_BOOTTIME fail.
SHIFTED_CLOCK = """
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && clock == CLOCK_REALTIME && getenv("OFFSET")) now->tv_sec += atol(getenv("OFFSET"));
    return result;
}
time_t time(time_t *copy) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return copy ? *copy = now.tv_sec : now.tv_sec;
}
"""


def fingerprint(machine):
    return machine.run(f'openssl x509 -noout -fingerprint -in {MEMBER}')


def shift_care_clock(machine, days):
    """Restarts patroni-care with a wall clock that is wrong by so many days."""
    if not (library := machine.site.shared / 'clock.so').exists():
        call('cc', '-shared', '-fPIC', '-o', library, '-xc', '-', input=SHIFTED_CLOCK)
    settings = f'LD_PRELOAD=/mnt/clock.so OFFSET={days * 86400}' if days else ''
    machine.run('mkdir -p /run/systemd/system/patroni-care.service.d; cd /run/systemd/system/patroni-care.service.d;'
                f" printf '[Service]\\nEnvironment={settings}\\n' > clock.conf;"
                ' systemctl daemon-reload; systemctl restart patroni-care')


def check_tls(leader, replica):
    password = replica.run("sed -n '/superuser:/,/password:/s/^ *password: //p' /etc/patroni/patroni.yml").strip()
    login = f'PGPASSWORD={password} psql -XAtc "SELECT 1" "host={leader.address} user=postgres'
    replica.run(f'{login} sslmode=verify-full sslrootcert=/etc/patroni/tls/ca.crt"')
    expect('rejects connection' in replica.attempt(f'{login} sslmode=disable"')[1], 'a superuser logs in without TLS')
    expect('sslmode=verify-full' in sql(replica, 'SHOW primary_conninfo'), 'replication does not verify the certificate')


def check_sandboxes(machine):
    for unit, writable in (('care', '/var/lib/patroni'), ('door', '/run/patroni-door')):
        pid = machine.run(f'systemctl show -p MainPID --value patroni-{unit}').strip()
        machine.run(f'grep -q "^Seccomp:.2" /proc/{pid}/status; nsenter -t {pid} -m test -w {writable}')
        for path in ('/etc', '/usr/bin', '/run', '/var/lib/postgresql'):
            expect(machine.attempt(f'nsenter -t {pid} -m test -w {path}')[0] == 1, f'patroni-{unit} can write to {path}')
        say(machine.run(f'systemd-analyze security patroni-{unit} | tail -n 1').strip())


def certificates(site):
    machines, _ = cluster(site, 2, 1)
    pg1, pg2, witness = machines
    healthy([pg1, pg2], machines)
    witness.run(f'! test -e {CA_KEY}')
    check_tls(pg1, pg2)
    check_sandboxes(pg1)
    for metric in ('patroni_etcd_has_quorum{scope="shop",name="pg1"} 1', 'name="pg1",node="pg3"}',
                   'patroni_maintenance_failing_jobs{scope="shop",name="pg1"} 0'):
        shows(pg1, METRICS, metric)

    say('the clock of each maintenance service is 300 days ahead, and then 400 days behind')
    for machine in (witness, pg2, pg1):
        before = fingerprint(machine)
        shift_care_clock(machine, 300)
        until(lambda m=machine, b=before: expect(fingerprint(m) != b, f'{m.name} has no new certificate'), 120)
        shift_care_clock(machine, -400)
        time.sleep(6)
        shift_care_clock(machine, 0)
        machine.run(f'openssl verify -CAfile /etc/patroni/tls/ca.crt {MEMBER} /etc/patroni-etcd/etcd.pem')
    witness.run(f'! test -e {CA_KEY}')
    shows(pg1, f'{CONTROL} why', 'No action needed')

    say('the primary dies, and is rewound over a verified connection')
    until(lambda: pg1.run(f'{CONTROL} ready'))
    pg2.run('systemctl restart patroni-etcd')
    healthy([pg1, pg2], machines)
    pg1.die()
    healthy([pg2], machines)
    shows(pg2, METRICS, 'patroni_etcd_healthy_voters{scope="shop",name="pg2"} 2')
    pg1.boot()
    healthy([pg1, pg2], machines)
    pg1.run('journalctl -u patroni | grep "running pg_rewind.*sslmode=verify-full"')
    # After a boot, the service has to create its lock file, which it needs to record etcd's versions.
    pg1.run('rm /etc/patroni-etcd/versions.json')
    until(lambda: pg1.run('test -s /etc/patroni-etcd/versions.json'))

    say('etcd 3.6 is refused while it is running, and at its next start')
    witness.run("cp /usr/bin/etcd /opt; rm /usr/bin/etcd; printf '#!/bin/sh\\necho etcd Version: 3.6.4\\n' > /usr/bin/etcd;"
                ' chmod +x /usr/bin/etcd')
    shows(witness, 'journalctl -u patroni-care', 'etcd 3.6.4 is installed on pg3')
    witness.attempt('systemctl restart patroni-etcd')
    shows(witness, 'journalctl -u patroni-etcd', 'cannot start etcd 3.6.4')
    witness.run('mv /opt/etcd /usr/bin/etcd')
    shows(pg2, METRICS, 'patroni_etcd_healthy_voters{scope="shop",name="pg2"} 3')

    output = pg1.run('apt-get purge -y patroni-swift', loud=True)
    for path in (CA_KEY, '/etc/patroni/patroni.yml', '/var/lib/postgresql/shop'):
        expect(f'{path}: ' in output, f'the purge does not report {path}')
        pg1.run(f'test -e {path}')


def restore(site):
    machines, _ = cluster(site, 3)
    pg1 = machines[0]
    healthy(machines, machines)
    until(lambda: pg1.run(f'{CONTROL} ready'))
    snapshot = pg1.run('patroni etcd snapshot').strip()
    shutil.copy(f'{pg1.disk}/upper{snapshot}', site.shared / 'snapshot.db')
    until(lambda: pg1.run(f'{CONTROL} switchover --force | grep Successfully'))
    leader = healthy(machines, machines)
    leader.run(f'{CONTROL} edit-config --force -s primary_start_timeout=299')
    refuses(pg1, 'head -c 16384 /mnt/snapshot.db > /tmp/short.db; patroni etcd restore /tmp/short.db --yes', 'snapshot')
    refuses(pg1, 'cd /mnt; echo n | patroni etcd restore snapshot.db', 'nothing was changed')

    say('the snapshot names pg1 as the leader, and is restored under writes to another primary')
    writer = leader.start('cd /; until test -e /tmp/stop; do sleep 0.2; runuser -u postgres -- psql -XAtqc'
                          ' "INSERT INTO rows DEFAULT VALUES RETURNING n" 2>/dev/null || echo failed; done > /tmp/written')
    command = 'patroni etcd restore /mnt/snapshot.db --yes'
    ids = {re.search(r'Restore (\w+) is complete', machine.run(command, loud=True))[1] for machine in machines}
    expect(len(ids) == 1, f'the restore IDs differ: {ids}')
    expect('already restored' in pg1.run(command), 'a repeated restore replaces the data')
    shows(pg1, f'{CONTROL} why', 'No action needed')
    leader.run('touch /tmp/stop')
    writer.communicate()
    written = leader.run('cat /tmp/written').split()
    say(f'measured: {written.count("failed")} of {len(written)} writes failed')
    expect(healthy(machines, machines) is leader, 'the primary has changed')
    expect(set(written) - {'failed'} <= set(sql(leader, 'SELECT n FROM rows').split()), 'commits are lost')
    expect('299' not in pg1.run(f'{CONTROL} show-config'), 'the configuration is not that of the snapshot')

    say("all nodes lose etcd's data and reboot; pg1, the snapshot's leader, lacks the last commit")
    pg1.die()
    until(lambda: leader.run(f'{CONTROL} list | grep "Quorum Standby" | grep -v pg1'), 90)
    healthy(machines[1:])
    rows = sql(leader, 'SELECT count(*) FROM rows')
    for machine in machines:
        machine.die()
    for machine in machines:
        shutil.rmtree(machine.disk / 'upper/var/lib/patroni/etcd/member')
    pg1.boot()
    shows(pg1, 'journalctl -b -u patroni-etcd', '/var/lib/patroni/etcd" is missing')
    refuses(pg1, command, '--attempt')
    refuses(pg1, command + ' --attempt 2', 'is not responding')
    for machine in machines[1:]:
        machine.boot()
    for machine in machines:
        until(lambda m=machine: m.run(command + ' --attempt 2', loud=True), 90)
    until(lambda: expect(primary(machines), 'no primary'), 180)
    expect(sql(primary(machines), 'SELECT count(*) FROM rows') == rows, 'commits are lost')
    survivor = healthy(machines, machines)

    say('only the primary survives, without etcd data')
    lost = [machine for machine in machines if machine is not survivor]
    for machine in lost:
        machine.die()
    survivor.run(f'systemctl stop patroni-etcd; rm -r /var/lib/patroni/etcd/member; {command} --attempt 3 --force')
    survivor.run(f'patroni remove --force --accept-data-loss --yes {lost[0].name} {lost[1].name}', loud=True)
    healthy([survivor], [survivor])


def mixed(site):
    if not site.options.earlier:
        return say('skipped: --earlier is not given')
    pg1, pg2, witness, pg4 = (site.machine(f'pg{n}', n) for n in (1, 2, 3, 4))
    for machine in (pg1, witness, pg4):
        machine.run('install /mnt/patroni-earlier /usr/bin/patroni')
    join = invitation(pg1.run('patroni init shop --yes'))
    expect('issued by an earlier release' in pg2.run(join, loud=True), 'the weaker verification is not reported')
    witness.run(f'{join} --witness; test -e {CA_KEY}')
    healthy([pg1, pg2], [pg1, pg2, witness])

    say('the witness is upgraded, and deletes the CA key')
    witness.run('dpkg -i /mnt/patroni-swift.deb')
    until(lambda: witness.run(f'! test -e {CA_KEY}'), 120)
    witness.run('systemctl restart patroni-etcd')
    shows(pg2, f'{CONTROL} why', 'No problem was found, but pg1 reported no checks')

    say('the earlier version issues certificates that are not valid yet, and the upgrade replaces them')
    verify = f'openssl verify -CAfile /etc/patroni/tls/ca.crt {MEMBER} /etc/patroni-etcd/etcd.pem'
    shift_care_clock(pg1, 300)
    shows(pg1, verify, 'not yet valid')
    shift_care_clock(pg1, 0)
    pg1.run('dpkg -i /mnt/patroni-swift.deb')
    until(lambda: pg1.run(verify))
    shows(pg2, f'{CONTROL} why', 'No action needed')

    say('an earlier version joins through a current one')
    join = invitation(pg2.run('patroni token'))
    refuses(pg4, join + ' --witness', 'Upgrade the patroni-swift package')
    pg4.run(join, loud=True)
    healthy([pg1, pg2, pg4], [pg1, pg2, witness, pg4])
