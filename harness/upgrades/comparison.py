"""Compares a member's data with the acknowledged transactions, while the member is disconnected from all others."""

from __future__ import annotations

from pathlib import Path

from lab import Failed

from .cluster import Node
from .scenario import Scenario
from .workload import ARCHIVE_DIGEST, Contents, Workload, psql, read_contents

VISIBILITY_ERRORS = """CREATE EXTENSION pg_visibility;
    SELECT relname FROM pg_class, LATERAL (SELECT pg_check_visible(oid) UNION ALL SELECT pg_check_frozen(oid)) errors
    WHERE relkind = 'r' AND oid > 16383"""


class WrongData(Failed):
    """A member does not have exactly the acknowledged rows."""


def describe_differences(actual: Contents, expected: Contents) -> list[str]:
    found = []
    for table, rows in expected.items():
        if keys := sorted(key for key in rows.keys() | actual[table].keys() if rows.get(key) != actual[table].get(key)):
            example = f'row {keys[0]} is {actual[table].get(keys[0])!r} instead of {rows.get(keys[0])!r}'
            found.append(f'{len(keys)} rows of "{table}" differ ({example})')
    return found


def compare(node: Node, scenario: Scenario, binaries: Path, workload: Workload, archive_digest: str) -> set[int]:
    """Start a stopped member without its agent and without a network, and promote it. Return its committed transactions."""
    is_replica = (node.data / 'standby.signal').exists()
    options = '-c listen_addresses= -c primary_conninfo= -c synchronous_standby_names= -c recovery_min_apply_delay=0 -c fsync=off'
    node.run(binaries / 'pg_ctl', 'start', '-D', node.data, '-l', node.dir / 'comparison.log', '-o', options)
    if is_replica:
        node.run(binaries / 'pg_ctl', 'promote', '-D', node.data)
    try:
        with node.session() as session:
            contents = read_contents(session)
            journal = set(contents['journal'])
            if differences := describe_differences(contents, workload.expected_contents(journal)):
                raise WrongData(f'wrong data on {node.name}: {"; ".join(differences)}')
            if tables := session.query(VISIBILITY_ERRORS):
                raise Failed(f'the visibility map of "{tables[0][0]}" is wrong on {node.name}')
            if scenario.has_unlogged_table:
                rows = session.query("INSERT INTO scratch (id) VALUES (0); SELECT count(*) FROM scratch")
                if is_replica and rows != [['1']]:
                    raise WrongData(f'wrong data on {node.name}: the unlogged table is not empty after the promotion')
    except OSError as error:
        raise Failed(f'could not read the tables of {node.name}: {error}') from error
    if psql(node, binaries, 'archive', ARCHIVE_DIGEST) != archive_digest:
        raise WrongData(f'wrong data on {node.name}: the database "archive" has changed')
    node.run(binaries / 'pg_amcheck', '-h', node.dir, '-d', 'postgres', '-d', 'archive', '--install-missing', '--heapallindexed')
    node.run(binaries / 'pg_ctl', 'stop', '-D', node.data)
    if scenario.has_checksums:
        node.run(binaries / 'pg_checksums', '--check', node.data)
    return journal
