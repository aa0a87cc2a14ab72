"""The write downtime through PgBouncer, with the timeouts of docs/production.md. Only errors and lost rows fail this part."""
import contextlib
import random
import re
import statistics
import time
from collections import defaultdict
from collections.abc import Sequence
from functools import partial

from lab.libpq import LibpqSession
from lab.writer import Writer

from .checks import cluster, expect, healthy, sql
from .production import TIMEOUTS, switch_over, wait_for_poolers
from .site import Machine, Site, say, until
from .vip import ApplicationHost, power_off

CLIENTS_PER_NODE = 2


class Client:
    """Commits a row every 10 ms, and retries 20 ms after an error. Its host list starts with `home`."""

    def __init__(self, host: ApplicationHost, name: str, nodes: Sequence[Machine], home: Machine) -> None:
        first = nodes.index(home)
        hosts = ','.join(node.address for node in (*nodes[first:], *nodes[:first]))
        self.home, self.errors, self.must_reconnect = home, 0, False
        self._session = LibpqSession(f'host={hosts} port=6432 user={name} password={name} dbname=postgres'
                                     f' sslmode=verify-full sslrootcert={host.ca} {TIMEOUTS}')
        self.name, self.writer = name, Writer(self._execute, 0.01, 0.02, self._session.close)
        host.add_writer(name, self.writer)

    def _execute(self, statement: str) -> bool:
        if self.must_reconnect:
            self.must_reconnect = False
            self._session.close()
        succeeded: bool = self._session.execute(statement)
        self.errors += not succeeded
        return succeeded

    def first_commit_after(self, moment: float) -> float:
        return next(at for at in self.writer.times if at > moment)


def return_home(host: ApplicationHost, clients: Sequence[Client]) -> None:
    """After a failover, the clients of the failed node are connected to another PgBouncer."""
    def check() -> None:
        for client in clients:
            client.must_reconnect = True
        time.sleep(0.5)
        host.wait_for_commits()
        for client in clients:
            client.home.run(f"cd /; runuser -u postgres -- psql -XAt -p 6432 pgbouncer pgbouncer -c 'SHOW CLIENTS'"
                            f" | grep '^C|{client.name}|'")
    until(check)


def logged_at(node: Machine, pattern: str, since: float) -> float:
    """Return the monotonic time at which the node's journal first received a matching line."""
    offset = time.time() - time.monotonic()
    log = node.run(f'journalctl --sync; journalctl -q -o short-unix --since @{int(since + offset)}')
    times = [float(at) - offset for at in re.findall(rf'(?m)^([\d.]+) .*{pattern}', log) if float(at) - offset > since]
    expect(times, f'{node.name} has not logged "{pattern}"')
    return times[0]


def fail_over(nodes: Sequence[Machine], leader: Machine, host: ApplicationHost, clients: Sequence[Client]) -> dict[str, float]:
    """Return the intervals in seconds. Each one counts its slowest client or node."""
    survivors = [node for node in nodes if node is not leader]
    began = time.monotonic()
    host.downtime(partial(power_off, leader))
    promoted = healthy(survivors)
    promotion = logged_at(promoted, 'database system is ready to accept connections', began)
    routed = max(logged_at(node, f'routing clients to {promoted.address}', began) for node in survivors)
    stayed = max(client.first_commit_after(promotion) for client in clients if client.home is not leader)
    moved = max(client.first_commit_after(promotion) for client in clients if client.home is leader)
    return {
        'power-off to promotion': promotion - began,
        'promotion to the new route': routed - promotion,
        'promotion to a quorum standby': logged_at(promoted, 'is now a candidate for quorum', began) - promotion,
        'promotion to a commit, surviving nodes': stayed - promotion,
        'power-off to a commit, surviving nodes': stayed - began,
        'power-off to a commit, failed node': moved - began,
    }


def pooler_downtime(site: Site) -> None:
    nodes, _ = cluster(site, 3, options='--synchronous --pooler', packages='pgbouncer')
    results: dict[str, list[float]] = defaultdict(list)
    leader = wait_for_poolers(nodes)
    with contextlib.ExitStack() as cleanup:
        host, clients = ApplicationHost(leader, cleanup), []
        for number, home in enumerate(nodes * CLIENTS_PER_NODE):
            name = f'client{number}'
            sql(leader, f"CREATE ROLE {name} LOGIN PASSWORD '{name}';"
                        f' CREATE SCHEMA AUTHORIZATION {name} CREATE TABLE rows (id integer PRIMARY KEY)')
            clients.append(Client(host, name, nodes, home))
        for run in range(1, max(1, site.options.runs // 2) + 1):
            return_home(host, clients)
            # The pause lets the cluster settle, and varies the phase of heartbeats and keepalives.
            time.sleep(2 + random.random())
            intervals = fail_over(nodes, leader, host, clients)
            say(f'failover {run}, {leader.name}: ' + '; '.join(f'{name} {seconds:.2f} s' for name, seconds in intervals.items()))
            for name, seconds in intervals.items():
                results[name].append(seconds)
            leader.boot()
            leader = wait_for_poolers(nodes)
        return_home(host, clients)
        earlier_errors = sum(client.errors for client in clients)
        for _ in range(site.options.runs):
            leader = nodes[(nodes.index(leader) + 1) % len(nodes)]
            results['switchover'].append(max(host.downtime(partial(switch_over, nodes, leader)).values()))
        errors = sum(client.errors for client in clients) - earlier_errors
        host.verify(leader)
    say(f'{leader.run("pgbouncer --version").splitlines()[0]}, client settings: sslmode=verify-full {TIMEOUTS}')
    for name, values in results.items():
        say(f'measured: {name}: median {statistics.median(values):.2f} s, worst {max(values):.2f} s, of {len(values)}')
    say(f'{errors} client errors in {site.options.runs} switchovers')
    expect(not errors, 'a switchover has caused a client error')
