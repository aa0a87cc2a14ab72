"""The expected contents of the databases, derived only from acknowledged statements."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

# The rows of each table, keyed by database and table name.
Contents = Mapping[str, Mapping[str, frozenset[int]]]


@dataclass(frozen=True)
class State:
    """`uncertain` has the rows whose commit was in progress. `commits` lists this branch's transactions that have a known ID."""

    contents: Contents
    uncertain: frozenset[int] = frozenset()
    commits: tuple[Commit, ...] = ()

    def with_table(self, database: str, table: str, rows: frozenset[int] | None) -> State:
        """Return the state with these rows in the table, or without the table."""
        tables = {name: other for name, other in self.contents[database].items() if name != table}
        return self.with_database(database, tables if rows is None else tables | {table: rows})

    def with_database(self, database: str, tables: Mapping[str, frozenset[int]] | None) -> State:
        others = {name: other for name, other in self.contents.items() if name != database}
        return replace(self, contents=others if tables is None else others | {database: tables})

    def matches(self, actual: Contents) -> bool:
        def certain(contents: Contents) -> Contents:
            return {name: {table: rows - self.uncertain for table, rows in tables.items()} for name, tables in contents.items()}

        return certain(actual) == certain(self.contents)


@dataclass(frozen=True)
class Commit:
    xid: str
    before: State
    after: State


@dataclass(frozen=True)
class Target:
    """The options of `patronictl restore` that must produce `state`."""

    options: tuple[str, str]
    state: State
