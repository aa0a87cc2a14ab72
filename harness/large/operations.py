"""The operations that are measured with each product, and without an agent."""

from __future__ import annotations

import contextlib
import os
import random
import re
import shutil
import time
from collections import defaultdict
from collections.abc import Iterator

from lab import Failed
from lab.wait import wait_until

from .cluster import SCOPE, TIMEOUT, Cluster, Server
from .load import Load

# The samples by the name of the measurement.
Results = defaultdict[str, list[float]]
SWITCHOVER, STREAMING_AGAIN = 'Switchover: write downtime (s)', 'Switchover: until the old primary streams (s)'
REJOIN, BASE_BACKUP = 'Rejoin of a killed primary (s)', 'Rebuild by base backup (s)'
FAULTS = ('killed', 'frozen', 'isolated')


@contextlib.contextmanager
def timing(results: Results, name: str) -> Iterator[float]:
    start = time.monotonic()
    yield start
    results[name].append(time.monotonic() - start)


def _settle(cluster: Cluster) -> Server:
    """Return the primary after a pause, which varies the phase of heartbeats and lock renewals."""
    primary = cluster.wait_until_settled()
    time.sleep(2 + 2 * random.random())
    return primary


def switch_over(cluster: Cluster, load: Load, results: Results) -> None:
    old = _settle(cluster)
    new, start = cluster.replicas(old)[0], time.monotonic()
    # The response can come long after the old primary is streaming again.
    old.request_in_background('switchover', {'leader': old.name, 'candidate': new.name})
    wait_until('the primary has stopped', lambda: old.query('SELECT pg_is_in_recovery()') != [['f']], TIMEOUT, 0.02)
    with timing(results, STREAMING_AGAIN):
        cluster.wait_until_streaming(old, new)
    results[SWITCHOVER].append(load.downtime(start))


def fail(cluster: Cluster, load: Load, results: Results, role: str, fault: str) -> None:
    old = _settle(cluster)
    victim, start = old if role == 'Primary' else cluster.replicas(old)[0], time.monotonic()
    with victim.isolated(), victim.frozen if fault == 'frozen' else contextlib.nullcontext():
        if fault == 'killed':
            victim.kill()
        time.sleep(0.5 if victim is old else 3)
        results[f'{role} {fault}: write downtime (s)'].append(load.downtime(start))
        new = next(server for server in cluster.replicas(victim) if server.query('SELECT pg_is_in_recovery()') == [['f']])
    if fault == 'killed':
        with timing(results, REJOIN if victim is old else 'Rejoin of a killed replica (s)'):
            victim.start()
            cluster.wait_until_streaming(victim, new)


def rebuild(cluster: Cluster, results: Results, name: str, *options: str) -> None:
    """Measure the time, and the bytes from the network and the repository, until the replica streams again."""
    primary = _settle(cluster)
    replica = cluster.replicas(primary)[0]
    files = [path for path in cluster.repository.rglob('*') if path.is_file()]
    for path in files:
        os.utime(path, (0, path.stat().st_mtime))
    received, started = replica.received_bytes, replica.query('SELECT pg_postmaster_start_time()')
    with timing(results, f'{name} (s)'):
        cluster.control('reinit', SCOPE, replica.name, '--force', *options)
        wait_until('a new server runs', lambda: replica.query('SELECT pg_postmaster_start_time()') not in ([], started), TIMEOUT)
        cluster.wait_until_streaming(replica, primary)
    # A file counts in full if any part of it was read. WAL that was archived during the rebuild always counts.
    read = sum(path.stat().st_size for path in cluster.repository.rglob('*') if path.is_file() and path.stat().st_atime)
    results[f'{name}: transferred (MB)'].append((read + replica.received_bytes - received) / (1 << 20))


def read_after_switchover(cluster: Cluster, results: Results, rows: int, prewarm_timeout: int) -> None:
    """Measure random reads of a table that only the old primary has cached."""
    name = f'Cold candidate, prewarm_timeout {prewarm_timeout}'
    cluster.control('edit-config', '--force', '-s', f'postgresql.prewarm_timeout={prewarm_timeout}')
    old = _settle(cluster)
    new = cluster.replicas(old)[0]
    cluster.control('restart', SCOPE, new.name, '--force')
    cluster.wait_until_settled()
    new.drop_cache()
    old.query("SELECT pg_prewarm(name) FROM unnest('{t0,t0_pkey,t1,t1_pkey}'::text[]) name")
    with timing(results, f'{name}: switchover command (s)'):
        cluster.control('switchover', '--force', '--candidate', new.name)
    script = new.dir / 'read.sql'
    script.write_text(f'\\set id random(1, {rows})\nSELECT t0.n, t1.n FROM t0 JOIN t1 USING (id) WHERE id = :id\n')
    offset = new.log.stat().st_size
    new.run('pgbench', '-n', '-h', new.dir, '-M', 'prepared', '-c', 2, '-T', 15, '-P', 1, '-f', script, 'postgres')
    rates = [float(rate) for rate in re.findall(rb'progress: \S+ s, (\S+) tps', new.log.read_bytes()[offset:])]
    if not rates:
        raise Failed('pgbench has reported no progress')
    results[f'{name}: queries in the first second'].append(rates[0])
    results[f'{name}: queries per second at the end'].append(sum(rates[-3:]) / 3)


def measure_without_agent(cluster: Cluster, primary: Server, rows: int, trials: int) -> Results:
    """Run the same steps with PostgreSQL's tools on two of the stopped servers."""
    results: Results = defaultdict(list)
    replica, other = cluster.replicas(primary)

    def start(server: Server, upstream: Server | None) -> None:
        conninfo = f'host={upstream.address} user=replicator application_name={server.name}' if upstream else ''
        settings = {
            'listen_addresses': server.address,
            'unix_socket_directories': server.dir,
            'primary_conninfo': conninfo,
            'primary_slot_name': '',
            'synchronous_standby_names': '',
            'archive_command': 'true',
            'wal_retrieve_retry_interval': '50ms',
            'hba_file': server.data / 'pg_hba.conf',
            'ident_file': server.data / 'pg_ident.conf',
        }
        (server.data / 'postgresql.auto.conf').write_text(''.join(f"{name} = '{value}'\n" for name, value in settings.items()))
        if upstream:
            (server.data / 'standby.signal').touch()
        server.run('pg_ctl', '-D', server.data, '--no-wait', 'start')
        if upstream:
            cluster.wait_until_streaming(server, upstream)

    def promote(server: Server) -> None:
        server.query('SELECT pg_promote(false)')
        wait_until('the promotion has completed', lambda: server.query('SELECT pg_is_in_recovery()') == [['f']], TIMEOUT, 0.01)

    shutil.rmtree(other.data)
    start(primary, None)
    start(replica, primary)
    load = Load([primary, replica], rows)
    for _ in range(trials):
        time.sleep(5)
        began = time.monotonic()
        primary.query('CHECKPOINT')
        primary.run('pg_ctl', '-D', primary.data, '--no-wait', 'stop')
        pid_file = primary.data / 'postmaster.pid'
        wait_until('the primary has stopped', lambda: not pid_file.exists(), TIMEOUT, 0.01)  # noqa: B023
        with timing(results, STREAMING_AGAIN):
            promote(replica)
            primary, replica = replica, primary
            start(replica, primary)
        results[SWITCHOVER].append(load.downtime(began))
    time.sleep(10)
    primary.kill()
    # The killed postmaster can remain a zombie for a while, which PostgreSQL would take for a running server.
    for path in [primary.data / 'postmaster.pid', *primary.dir.glob('.s.PGSQL.*.lock')]:
        path.unlink()
    promote(replica)
    primary, replica = replica, primary
    with timing(results, REJOIN):
        primary.query('CHECKPOINT')
        replica.run('pg_rewind', '-D', replica.data, f'--source-server=host={primary.address} user=postgres')
        start(replica, primary)
    with timing(results, BASE_BACKUP):
        replica.run('pg_ctl', '-D', replica.data, '-m', 'immediate', 'stop')
        shutil.rmtree(replica.data)
        replica.run('pg_basebackup', '-D', replica.data, '-h', primary.address, '-U', 'replicator', '--checkpoint=fast')
        start(replica, primary)
    load.stop()
    return results
