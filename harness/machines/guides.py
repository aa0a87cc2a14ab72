"""Parts of scripts/test-machines that run the commands of the tutorial, the how-to guides and the runbooks."""
import re
import shutil

from .checks import expect, healthy, invitation, primary, shows, sql
from .pages import Page
from .site import Failure, call, until


def token_of(output):
    return invitation(output).split()[-1]


def stop_abruptly(machine):
    """Kills the agent and PostgreSQL without a handover. The node's etcd member keeps running."""
    machine.run('systemctl kill --signal=KILL patroni; systemctl stop patroni')


def change_address(machine, address):
    call('ip', '-n', machine.network, 'address', 'flush', 'dev', 'eth0')
    machine.add_address(address)
    machine.address = address


def tutorial(site):
    machines = pg1, pg2, _ = [site.machine(f'pg{n}', n) for n in (1, 2, 3)]
    with Page('tutorial.md', machines) as page:
        page.section('Create the cluster')
        # Site has installed the packages with the same command.
        page.skip(1)
        page.run(3, token=token_of(page.run(2)))
        page.wait_for(4, r'pg1 .* Leader .*pg2 .* Quorum Standby .*pg3 .* Quorum Standby')
        page.section('Create a user and a database')
        expect(pg1.address in page.run(1, 2, 3), 'pg1 has not written the first row')
        page.section('Switch over')
        page.run(1)
        page.wait_for(2, pg2.address)
        page.section('Kill the primary')
        page.wait_for(1, 'Ready')
        pg2.die()
        page.wait_for(3, 'tea.*coffee.*milk')
        page.wait_for(4, 'sealed-failover/seal')
        pg2.boot()
        page.wait_for(6, 'streaming.*streaming')
    expect(healthy(machines, machines) is not pg2, 'pg2 has not rejoined as a replica')
    arrange_roles(machines)
    follow_delayed_replica(machines)
    follow_address_change(machines)


def follow_delayed_replica(machines):
    pg3 = machines[2]

    def query(statement):
        return pg3.run(f'HOME=/root psql service=shop -XAtc "{statement}"').strip()

    with Page('delayed-replica.md', machines) as page:
        page.section('Setting up a delayed replica')
        page.run(1, 2)
        page.wait_for(3, 'pg3 is a delayed replica')
        query("DELETE FROM orders WHERE item <> 'tea'")
        page.section('Recovering deleted rows')
        page.run(1, 2, 3, 5)
        expect(query('SELECT count(*) FROM orders') == '3', 'the deleted rows are not back')
        page.section('Removing the delay')
        page.run(1)
    healthy(machines)


def follow_address_change(machines):
    pg1 = machines[0]

    def join_again():
        page.section('Joining again')
        page.wait_for(3, 'pg1', token=token_of(page.run(1, 2)))
        page.wait_for(4, r'pg1 +\| 10.0.0.4 [^\n]*streaming')
        healthy(machines, machines)

    with Page('changing-an-address.md', machines) as page:
        page.section('Planned change')
        until(lambda: pg1.run('patronictl ready'))
        page.run(2)
        change_address(pg1, '10.0.0.4')
        join_again()

        pg1.run('rm -r /var/lib/postgresql/shop.old')
        change_address(pg1, '10.0.0.5')
        page.section('If the address has already changed')
        page.wait_for(1, r'pg[23] [^\n]*Leader')
        page.run(2, 3)
        # The page joins with this address.
        change_address(pg1, '10.0.0.4')
        join_again()


def runbooks(site):
    machines = [site.machine(f'pg{n}', n) for n in (1, 2, 3)]
    for machine in machines:
        # PostgreSQL and etcd share a volume that is small enough to fill.
        machine.run('systemctl stop postgresql@15-main; mkdir /srv/volume /var/lib/patroni;'
                    ' mount -t tmpfs -o size=500M tmpfs /srv/volume;'
                    ' cd /srv/volume; install -d -o postgres -g postgres postgresql; mkdir patroni;'
                    ' for name in *; do mount --bind $name /var/lib/$name; done')
    join = invitation(machines[0].run('patroni init shop --yes --synchronous'))
    for machine in machines[1:]:
        machine.run(join)
    machines[0].run('patronictl edit-config --force -s synchronous_mode=on')
    # `patronictl lost` exits with 3 if any earlier failover has left no record, so its runbook comes first.
    for follow in (follow_lost_transactions, follow_full_disk, follow_etcd_restore, follow_no_leader, follow_etcd_quorum):
        arrange_roles(machines)
        follow(machines)


def arrange_roles(machines):
    """Makes pg1 the primary and pg2 the synchronous standby, as the examples assume."""
    pg1, _, pg3 = machines
    healthy(machines, machines)
    pg3.run("echo 'tags: {nosync: true}' > /etc/patroni/tags.yml; systemctl reload patroni")

    def check():
        members = pg1.run('patronictl list')
        if re.search('pg1 .* (Sync|Quorum) Standby', members):
            pg1.attempt('patronictl switchover --force --candidate pg1')
        elif re.search('pg3 .* Leader', members):
            pg1.attempt('patronictl switchover --force --candidate pg2')
        expect(re.search('pg1 .* Leader.*\n(.*\n)?.*pg2 .* (Sync|Quorum) Standby', members), f'the roles are {members}')
    until(check, 180)
    pg3.run('rm /etc/patroni/tags.yml; systemctl reload patroni')
    healthy(machines)


def follow_full_disk(machines):
    pg1 = machines[0]
    create_slot = "SELECT pg_create_physical_replication_slot('old_backup', true)"
    find_slot = "SELECT 1 FROM pg_replication_slots WHERE slot_name = 'old_backup'"
    pg1.run("echo 'ignore_slots: [{name: old_backup}]' | patronictl edit-config --force --apply -")
    sql(pg1, create_slot)
    pg1.attempt('while runuser -u postgres -- timeout 20 psql -c "INSERT INTO rows DEFAULT VALUES"'
                ' -c "SELECT pg_switch_wal()"; do :; done')
    shows(pg1, 'patronictl top', 'disk full')
    with Page('runbooks/full-disk.md', machines) as page:
        page.section('Restoring service')
        page.run(1, 2)
        for machine in machines:
            machine.run('mount -o remount,size=1G /srv/volume')
        page.wait_for(4, 'streaming.*streaming')
        healthy(machines)
        # pg_rewind removes the slot if there was a failover.
        if not sql(pg1, find_slot):
            sql(pg1, create_slot)
        page.section('If `pg_wal` keeps growing')
        expect('old_backup' in page.run(1), 'the slot is not listed')
        page.run(2, 3, 4)
        expect(not sql(pg1, find_slot), 'the slot still exists')


def follow_etcd_restore(machines):
    pg1 = machines[0]
    snapshot = pg1.run('patroni etcd snapshot').strip()
    pg1.run(f'cp {snapshot} /root/snapshot.db; patronictl edit-config --force -s primary_start_timeout=299')
    with Page('runbooks/etcd-restore.md', machines) as page:
        page.section('Restoring a snapshot')
        expect(snapshot.split('/')[-1] in page.run(1), 'the snapshot is not listed')
        shutil.copy(pg1.disk / 'upper/root/snapshot.db', pg1.site.shared / 'runbook.db')
        for machine in machines:
            machine.run('cp /mnt/runbook.db /root/snapshot.db')
        page.run(3)
        expect('primary_start_timeout' not in page.wait_for(4, 'Leader'), 'the configuration is not that of the snapshot')
        page.run(5)
    expect(healthy(machines, machines) is pg1, 'the primary has changed')


def follow_no_leader(machines):
    pg1, pg2, pg3 = machines

    def lose_eligible_members():
        # A running agent on pg1 would make pg3 the synchronous standby as soon as pg2 is gone.
        pg1.run('systemctl kill --kill-who=main --signal=STOP patroni')
        stop_abruptly(pg2)
        stop_abruptly(pg1)
        until(lambda: expect('Leader' not in pg3.run('patronictl list'), 'the cluster still has a leader'))

    with Page('runbooks/no-leader.md', machines) as page:
        lose_eligible_members()
        page.section('Restoring an eligible member')
        page.wait_for(1, 'pg3 [^\n]*synchronous')
        page.run(2, 3)
        page.wait_for(4, 'Leader')

        arrange_roles(machines)
        lose_eligible_members()
        page.section('Forcing a failover')
        page.run(2, 3, answers=('y', 'y'))
    expect(healthy([pg3]) is pg3, 'pg3 is not the primary')
    for machine in (pg1, pg2):
        machine.run('systemctl start patroni')


def follow_lost_transactions(machines):
    pg1, pg2, pg3 = machines
    pg1.run('patronictl edit-config --force -s synchronous_mode=off')
    until(lambda: expect(not sql(pg1, 'SHOW synchronous_standby_names'), 'commits still wait for a standby'))
    for machine in (pg2, pg3):
        machine.run('systemctl stop patroni')
    row = sql(pg1, 'INSERT INTO rows DEFAULT VALUES RETURNING n')
    stop_abruptly(pg1)
    pg2.run('systemctl start patroni')
    until(lambda: expect(primary([pg2]), 'pg2 is not promoted'), 120)
    pg3.run('systemctl start patroni')
    count = f'SELECT count(*) FROM rows WHERE n = {row}'
    expect(sql(pg2, count) == '0', 'the row was not lost')
    with Page('runbooks/lost-transactions.md', machines) as page:
        page.section('Replaying lost transactions')
        page.run(1)
        page.wait_for(2, r'public\.rows \+1')
        expect(page.run(3).split()[-1] == '0', 'the script is incomplete')
        page.run(6)
    expect(sql(pg2, count) == '1', 'the row was not recovered')
    pg2.run('patronictl edit-config --force -s synchronous_mode=on')


def follow_etcd_quorum(machines):
    pg1, pg2, pg3 = machines
    with Page('runbooks/etcd-quorum.md', machines) as page:
        for machine in (pg1, pg2):
            machine.run('systemctl stop patroni-etcd')
        page.section('Restoring quorum')
        page.wait_for(1, 'etcd[^\n]*pg1')
        page.run(3, 4)
        page.wait_for(5, 'Leader')
        expect(healthy(machines, machines) is pg1, 'the primary has changed')

        pg1.die()
        pg2.die()
        page.section('If most nodes are permanently lost')
        try:
            page.run(3)
        except Failure as refusal:
            expect('--accept-data-loss' in str(refusal), str(refusal))
        expect(not primary([pg3]), 'pg3 was promoted without --accept-data-loss')
        page.run(4)
        page.wait_for(5, 'pg3 .* Leader')
        invitation(page.run(6))
    healthy([pg3], [pg3])


def copy_file(source, path, target, target_path):
    source.run(f'cp {path} /srv/shared/copy')
    target.run(f'mv /srv/shared/copy {target_path}')
