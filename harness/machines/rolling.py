"""Parts of scripts/test-machines for `patronictl restart --rolling`."""
import json
import re
import statistics
import time
from collections.abc import Sequence

from .checks import cluster, expect, healthy, primary, refuses, shows, sql
from .site import Machine, Site, say, until
from .writer import ContinuousWriter

Nodes = Sequence[Machine]
RESTART = 'patronictl restart shop --rolling --force'
PENDING = f'{RESTART} --pending'


def configure(nodes: Nodes, options: str) -> None:
    nodes[0].run(f'patronictl edit-config --force {options}')


def set_parameters(nodes: Nodes, **parameters: int) -> None:
    configure(nodes, ' '.join(f'-p {name}={value}' for name, value in parameters.items()))


def expect_parameters(nodes: Nodes, **parameters: int) -> None:
    for name, value in parameters.items():
        found = [sql(node, f'SHOW {name}') for node in nodes]
        expect(set(found) == {str(value)}, f'{name} is {found} instead of {value}')


def apply(nodes: Nodes, writer: ContinuousWriter, loud: bool = True, **parameters: int) -> float:
    """Change the parameters with a rolling restart, and return the write downtime."""
    set_parameters(nodes, **parameters)
    start = time.monotonic()
    nodes[0].run(PENDING, loud=loud)
    writer.verify(start)
    downtime = writer.downtime(start)
    expect_parameters(nodes, **parameters)
    return downtime


def start_times(nodes: Nodes) -> list[str]:
    return [sql(node, 'SELECT pg_postmaster_start_time()') for node in nodes]


def kill_at_step(node: Machine, step: int, delay: float) -> bool:
    """Kill the command `delay` seconds after it has announced the step. Return False if the plan has fewer steps."""
    process = node.start(f'exec {PENDING}')
    output = ''
    for line in process.stdout:
        output += line
        if line.startswith(f'[{step}/'):
            time.sleep(delay)
            node.kill(process)
            say(f'killed {delay:.1f} s after: {line.strip()}')
            return True
    expect(process.wait() == 0, output)
    return False


def interruptions(nodes: Nodes, writer: ContinuousWriter) -> None:
    """Kills the command in every step of both orders. The second order has five steps, because one limit is raised."""
    for step in range(1, 6):
        changes = [{'max_connections': 120 - step, 'max_wal_senders': 20 + step}]
        for parameters in ([{'max_connections': 200 + step}] if step <= 3 else []) + changes:
            set_parameters(nodes, **parameters)
            expect(kill_at_step(nodes[0], step, 0.1 * step), f'the plan for {parameters} has no step {step}')
            nodes[1].run(PENDING, loud=True)
            expect_parameters(nodes, **parameters)
            writer.verify()


def concurrency(nodes: Nodes, writer: ContinuousWriter) -> None:
    say('two commands for different replicas start at the same time')
    leader = healthy(nodes)
    replicas = [node for node in nodes if node is not leader]
    processes = [node.start(f'{RESTART} {node.name}') for node in replicas]
    while any(process.poll() is None for process in processes):
        expect(sql(leader, 'SELECT count(*) FROM pg_stat_replication') != '0', 'both replicas are down')
    outputs = [process.communicate()[0] for process in processes]
    expect(any('Success' in output for output in outputs), f'no command has succeeded: {outputs}')
    expect(all('Success' in output or re.search('another rolling restart|rolling restart is in progress', output)
               for output in outputs), str(outputs))
    writer.verify()


def failures(nodes: Nodes, writer: ContinuousWriter) -> None:
    leader = healthy(nodes)
    started = start_times([leader])
    say('PostgreSQL cannot start with a setting, which is changed together with a lowered limit')
    configure(nodes, '-p shared_preload_libraries=missing -p max_connections=90')
    refuses(leader, PENDING, 'could not access file "missing"')
    expect(sql(leader, 'SELECT count(*) FROM pg_stat_replication') == '1', 'more than one replica is down')
    expect(start_times([leader]) == started, 'the primary was restarted')
    configure(nodes, '-p shared_preload_libraries=null')
    leader.run(PENDING, loud=True)
    expect_parameters(nodes, max_connections=90)

    refuses(leader, f'{RESTART} --pg-version 15.99', 'which is older than 15.99')
    shows(leader, f'{RESTART} --pg-version 15.0', 'No member needs a restart')
    leader.run('patronictl pause --wait')
    refuses(leader, RESTART, 'maintenance mode')
    leader.run('patronictl resume --wait; patronictl switchover --force --scheduled 2099-01-01T00:00+00:00')
    refuses(leader, RESTART, 'a switchover is scheduled')
    leader.run('patronictl flush shop switchover --force')

    say('the primary node fails during the first step')
    set_parameters(nodes, max_connections=95)
    other = next(node for node in nodes if node is not leader)
    process = other.start(PENDING)
    next(line for line in process.stdout if line.startswith('[1/'))
    leader.die()
    output = process.communicate()[0]
    expect(process.returncode == 1 and 'rolling restart stopped' in output, output)
    say(output)
    writer.verify()
    until(lambda: refuses(other, RESTART, 'some members are down'))
    leader.boot()
    healthy(nodes)
    other.run(PENDING, loud=True)
    expect_parameters(nodes, max_connections=95)
    writer.verify()


def prepared_transaction(nodes: Nodes, writer: ContinuousWriter) -> None:
    say('max_prepared_transactions is lowered below the number of prepared transactions')
    apply(nodes, writer, max_prepared_transactions=10)
    leader = healthy(nodes)
    sql(leader, "BEGIN; PREPARE TRANSACTION 'open'")
    set_parameters(nodes, max_prepared_transactions=0)
    refuses(leader, PENDING, 'still has a pending restart')
    expect(primary(nodes) is leader, 'the primary has changed')
    sql(leader, "COMMIT PREPARED 'open'")
    apply(nodes, writer, max_prepared_transactions=0)


def tag(node: Machine, tags: dict[str, object], delay: str = '0') -> None:
    settings = json.dumps({'tags': tags, 'postgresql': {'recovery_conf': {'recovery_min_apply_delay': delay}}})
    node.run(f"echo '{settings}' > /etc/patroni/test.yml; systemctl reload patroni")


def topologies(nodes: Nodes, writer: ContinuousWriter) -> None:
    for number, mode in enumerate(('quorum -s synchronous_node_count=2', 'true', 'quorum -s synchronous_node_count=1')):
        say(f'strict mode, synchronous_mode={mode}')
        configure(nodes, f'-s synchronous_mode_strict=true -s synchronous_mode={mode}')
        apply(nodes, writer, max_connections=130 + number)
        apply(nodes, writer, max_connections=110 + number)

    say('one replica cascades from the other')
    leader = healthy(nodes)
    first, second = (node for node in nodes if node is not leader)
    tag(second, {'replicatefrom': first.name})
    until(lambda: expect(sql(first, 'SELECT count(*) FROM pg_stat_replication') == '1', 'no replica cascades'))
    refuses(leader, RESTART, 'only possible synchronous standby')
    configure(nodes, '-s synchronous_mode_strict=false -s synchronous_mode=true')
    apply(nodes, writer, max_connections=140)

    say('one replica is delayed')
    tag(second, {'nofailover': True, 'nosync': True}, delay='1h')
    apply(nodes, writer, max_connections=150)
    set_parameters(nodes, max_connections=135)
    refuses(leader, PENDING, 'only after it has replayed the change')
    expect_parameters([leader, first], max_connections=135)

    say('no replica can be promoted')
    leader = primary(nodes)
    for node in nodes:
        tag(node, {'nofailover': node is not leader})
    leader.run(PENDING, loud=True)
    apply(nodes, writer, max_connections=160)
    expect(primary(nodes) is leader, 'a replica tagged nofailover was promoted')


def rolling(site: Site) -> None:
    nodes, _ = cluster(site, 3)
    healthy(nodes)
    with ContinuousWriter(nodes) as writer:
        before = start_times(nodes)
        nodes[0].run(RESTART, loud=True)
        expect(not set(before) & set(start_times(nodes)), 'a member was not restarted')
        for scenario in (interruptions, concurrency, failures, prepared_transaction, topologies):
            scenario(nodes, writer)
        writer.verify()


def measure(nodes: Nodes, runs: int) -> None:
    with ContinuousWriter(nodes, interval=0.005) as writer:
        for mode in ('false', 'true', 'quorum', 'true -s synchronous_mode_strict=true'):
            configure(nodes, f'-s synchronous_mode={mode}')
            results = [[apply(nodes, writer, loud=False, max_connections=value) for value in (120, 100)] for _ in range(runs)]
            for order, values in zip(('switchover', 'lowered limit'), zip(*results)):
                say(f'measured: synchronous_mode={mode}, {order}: write downtime {statistics.median(values):.2f} s'
                    f' (median of {runs}, {min(values):.2f} to {max(values):.2f})')


def rolling_downtime(site: Site) -> None:
    nodes, _ = cluster(site, 3, options='')
    healthy(nodes)
    measure(nodes, site.options.runs)
