"""The setup of docs/production.md through the maintenance that affects all nodes, with PgBouncer in use throughout."""
import time

from .checks import expect, healthy, shows, sql
from .migration import NEW_VERSION, expect_new_version, install_new_version
from .pages import Page
from .production import (
    Company,
    expect_no_python,
    follow_checklist,
    reports_pooler_metric,
    routes_to,
    spread,
    switch_over,
    upgrade_package,
    wait_for_poolers,
)
from .sessions import Sessions
from .site import Machine, Site, say


def boot_cold(nodes: list[Machine], sessions: Sessions) -> None:
    with sessions.during('power failure of all nodes', disconnects=True):
        for node in nodes:
            node.die()
        for node in nodes:
            node.boot()
        wait_for_poolers(nodes)
    expect(not any('read-only' in line for line in sessions.messages()), f'clients reached a replica: {sessions.messages()}')


def change_password(nodes: list[Machine], app: Machine, conninfo: str) -> str:
    """Open connections can fail, but must not hang. Returns the new connection string."""
    changed = f'{conninfo} password=changed'
    with Sessions(app, spread(conninfo)) as sessions:
        sessions.wait_for_commits()
        sql(healthy(nodes), "ALTER ROLE app PASSWORD 'changed'")
        # A login with the new password would repair the open connections.
        time.sleep(12)
        for each in spread(conninfo)[::3]:
            shows(app, f'psql "{each}" -c "SELECT 1"', 'authentication failed')
        routes_to(healthy(nodes), nodes, app, changed)
    failed = [session for session in sessions.all if session.errors]
    delay = max(session.longest_delay for session in sessions.all)
    say(f'password change: {len(failed)} of {len(sessions.all)} sessions had an error, longest delay {delay:.1f} s')
    expect(delay < 10, 'a session has hung')
    sessions.verify(healthy(nodes))
    return changed


def load_dump(app: Machine, conninfo: str) -> None:
    """Uses the direct route, on which the dump's search_path cannot reach other clients."""
    direct = f'{conninfo} port=5432 target_session_attrs=read-write'
    app.run(f'psql "{direct}" -c "CREATE TABLE orders AS SELECT 1 AS n"; pg_dump "{direct}" --clean -t orders > /root/orders.sql;'
            f' psql "{direct}" -v ON_ERROR_STOP=1 -f /root/orders.sql')


def restore(nodes: list[Machine], app: Machine, conninfo: str) -> None:
    leader = healthy(nodes)
    with Sessions(app, spread(conninfo)) as sessions:
        sessions.wait_for_commits()
        kept = [list(session.acknowledged) for session in sessions.all]
        target = sql(leader, 'SELECT clock_timestamp()')
        app.run(f'psql "{conninfo}" -c "DROP TABLE orders"')
        with sessions.during('point-in-time recovery', disconnects=None):
            leader.run(f"patronictl restore --force --to '{target}'")
        for each in spread(conninfo)[::3]:
            app.run(f'psql "{each}" -c "TABLE orders"')
    for session, rows in zip(sessions.all, kept):
        session.acknowledged = rows + session.acknowledged[-1:]
    sessions.verify(healthy(nodes))


def production_maintenance(site: Site) -> None:
    nodes = [site.machine(f'pg{number}', number) for number in (1, 2, 3)]
    app = site.machine('app1', 20)
    conninfo = follow_checklist(Page('production.md', [*nodes, app]), nodes, app, Company(app))
    wait_for_poolers(nodes)
    conninfo = change_password(nodes, app, conninfo)
    with Sessions(app, spread(conninfo)) as sessions:
        boot_cold(nodes, sessions)
        routes_to(healthy(nodes), nodes, app, conninfo)
        with sessions.during('package upgrade'):
            for node in nodes:
                upgrade_package(node, ['patroni', 'patroni-care', 'patroni-pooler'])
        with sessions.during('dump and its restore'):
            load_dump(app, conninfo)
        sessions.verify(healthy(nodes))
    restore(nodes, app, conninfo)
    install_new_version(site, nodes)
    leader = wait_for_poolers(nodes)
    with Sessions(app, spread(conninfo)) as sessions:
        with sessions.during(f'upgrade to PostgreSQL {NEW_VERSION}', disconnects=None):
            leader.run(f'patronictl upgrade {NEW_VERSION} --force')
            expect_new_version(nodes)
        with sessions.during('switchover after the upgrade'):
            switch_over(nodes, next(node for node in nodes if node is not leader))
        sessions.verify(healthy(nodes))
    leader = wait_for_poolers(nodes)
    say("the controllers still copy their servers' roles")
    sql(leader, "CREATE ROLE late LOGIN PASSWORD 'late'")
    routes_to(leader, nodes, app, f'{conninfo} user=late password=late dbname=app')
    reports_pooler_metric(nodes, 1)
    expect_no_python(nodes)
