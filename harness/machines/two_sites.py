"""The procedures of docs/standby-clusters.md on two clusters of three nodes."""
import contextlib
import statistics
from functools import partial

from .checks import cluster, expect, healthy, primary, refuses, sql
from .guides import copy_file, token_of
from .pages import Page
from .site import say, until
from .vip import ApplicationHost

PAGE = 'standby-clusters.md'


def create(site):
    """Return the primary cluster, the standby cluster and the page, whose first procedure has run."""
    first, _ = cluster(site, 3)
    return first, *add_standby_cluster(site, first)


def add_standby_cluster(site, first):
    """Run the page's first procedure for the cluster `first`. Return the standby cluster and the page."""
    second = [site.machine(f'dr{n}', 10 + n) for n in (1, 2, 3)]
    healthy(first, first)
    page = Page(PAGE, first + second)
    page.section('Creating a standby cluster')
    page.run(1)
    copy_file(first[0], '/etc/patroni/patroni.yml', second[0], '/root/patroni.yml')
    copy_file(first[0], '/etc/patroni/tls/ca.crt', second[0], '/root/ca.crt')
    page.run(4, token=token_of(page.run(3)))
    for machine in first:
        copy_file(second[0], '/etc/patroni/tls/ca.crt', machine, '/etc/patroni/tls/other-site-ca.crt')
    page.run(6)
    wait_for_replication(first, second)
    return second, page


def running(machines):
    return [machine for machine in machines if machine.process]


def wait_for_replication(source, standby):
    until(lambda: expect(primary(running(source)), 'no primary'), 120)
    row = sql(primary(running(source)), 'INSERT INTO rows DEFAULT VALUES RETURNING n')
    for machine in running(source + standby):
        until(lambda m=machine: expect(sql(m, 'SELECT max(n) FROM rows') == row, f'{m.name} lacks row {row}'), 180)


def demote(machines, source):
    hosts = ','.join(machine.address for machine in source)
    running(machines)[0].run(f'patronictl demote-cluster --force --host {hosts} --port 5432 --primary-slot-name other_site')


def switch_over(old, new):
    demote(old, new)
    output = running(new)[0].run('patronictl promote-cluster --no-data-loss')
    expect('No commit was lost' in output, output)


def sites(site):
    first, second, page = create(site)
    with page:
        page.section('Drill')
        refuses(second[0], 'patronictl promote-cluster --no-data-loss', 'is accepting writes')
        page.run(2)
        sql(primary(second), 'CREATE TABLE drill ()')
        page.run(4)
        wait_for_replication(first, second)
        page.wait_for(5, 'No action needed.*is accepting writes')

        page.section('Site switchover')
        expect('No commit was lost' in page.run(1, 2, 3, 4), 'the promotion was not verified')
        wait_for_replication(second, first)
        expect(sql(primary(second), "SELECT to_regclass('drill')") == '', "the drill's table is left")
        switch_over(second, first)
        wait_for_replication(first, second)

        for machine in first:
            machine.die()
        page.section('Site failover')
        expect('The source is unreachable' in page.run(2), 'the promotion gave no warning')
        healthy(second, second)
        for machine in first:
            machine.boot()
        healthy(first, first)
        page.section('Failback')
        page.run(2)
        page.wait_for(3, 'streaming.*streaming.*streaming', 180)
        wait_for_replication(second, first)
        switch_over(second, first)
        wait_for_replication(first, second)


def drill(host, source, standby):
    # The clients list both sites, and must not reach the drill's primary.
    for machine in standby:
        host.ip(f'route add unreachable {machine.address}')
    standby[0].run('patronictl promote-cluster --force')
    sql(primary(standby), 'CREATE TABLE drill ()')
    demote(standby, source)
    for machine in standby:
        host.ip(f'route delete unreachable {machine.address}')


def site_switchovers(site):
    """Each switchover follows a drill, a failure of the primary or a failure of the standby leader, in turn."""
    old, new, _ = create(site)
    downtimes = []
    with contextlib.ExitStack() as cleanup:
        host = ApplicationHost(primary(old), cleanup)
        (site.work / 'app-ca.crt').write_text(old[0].run('cat /etc/patroni/tls/sites.crt'))
        host.start_writer('client', f'host={",".join(m.address for m in old + new)} target_session_attrs=read-write')
        for run in range(site.options.runs):
            if run % 3 == 0:
                drill(host, old, new)
            else:
                affected = old if run % 3 == 1 else new
                until(partial(old[0].run, 'patronictl ready'), 120)
                address = affected[0].run('patronictl dsn --role leader').split()[0].removeprefix('host=')
                leader = next(machine for machine in affected if machine.address == address)
                leader.die()
                wait_for_replication(old, new)
                leader.boot()
            wait_for_replication(old, new)
            sql(primary(old), 'CHECKPOINT')
            downtimes.append(host.downtime(partial(switch_over, old, new))['client'])
            say(f'{run + 1}: write downtime {downtimes[-1]:.1f} s')
            old, new = new, old
            wait_for_replication(old, new)
        host.verify(primary(old))
    say(f'measured: median {statistics.median(downtimes):.1f} s (from {min(downtimes):.1f} to {max(downtimes):.1f} s)')
