"""Loses transactions in a real failover, and copies the kept WAL to a new directory as the seed of scripts/fuzz-wal."""

import argparse
import shutil
import sys
from pathlib import Path

from lab.cluster import Cluster

TABLE = """CREATE TABLE t (id int PRIMARY KEY, label text, amount numeric, ratio float8, created timestamptz, period interval,
    tags text[], document jsonb, raw bytea, key uuid)"""
INSERT = """INSERT INTO t SELECT n, 'é' || n, n / 7.0, n / 3.0, now(), n * interval '1 hour', ARRAY['a', NULL],
    jsonb_build_object('n', ARRAY[n, 1.5]), 'ab', md5(n::text)::uuid FROM generate_series(1, 5) n"""
LOST = (
    INSERT,
    # PostgreSQL compresses the first value, and moves the second to the TOAST table.
    "UPDATE t SET label = repeat('x', 5000) WHERE id = 1",
    "UPDATE t SET label = (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 200) n) WHERE id = 2",
    "COPY t (id) FROM PROGRAM 'seq 10 20'",
    'BEGIN; SAVEPOINT s; DELETE FROM t WHERE id = 3; RELEASE s; COMMIT',
    'TRUNCATE t',
    'ALTER TABLE t ADD extra int',
)


class DivergingCluster(Cluster):
    size = 2

    def lose_transactions(self) -> Path:
        """Return the directory in which the former primary has kept their WAL."""
        self.prepare()
        old, new = self.members.values()
        old.start()
        self.until('the first member is the primary', old.is_primary)
        old.sql(TABLE)
        new.start()
        self.until('the replica has the table', lambda: new.query('SELECT count(*) FROM t', 5))
        new.stop()
        for statement in LOST:
            old.sql(statement)
        old.stop()
        new.start()
        self.until('the replica is promoted', new.is_primary)
        old.start()
        self.until('the former primary is rewound', lambda: new.query('SELECT 1 FROM pg_stat_replication', 5))
        return self.until('its WAL is kept', lambda: next(old.dir.glob('data.lost/*/catalog.json'), None)).parent


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument('directory', type=Path)
parser.set_defaults(dcs='embedded', seed=0)
options = parser.parse_args()
cluster = DivergingCluster(options)
sys.exit(cluster.run_test(lambda: shutil.copytree(cluster.lose_transactions(), options.directory)))
