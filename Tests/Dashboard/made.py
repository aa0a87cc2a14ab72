"""Situations that a cluster of three on one machine can't show, or not on demand: what the agent would tell, and what the first
lines of the page must say about it."""
import math
import random
import time

from page import iso

NOW = time.time()


def member(name, role='replica', **more):
    one = {'name': name, 'role': role, 'state': 'running' if 'leader' in role else 'streaming', 'api_url': 'http://10.0.0.9:8008/patroni',
           'host': '10.0.0.9', 'port': 5432, 'timeline': 4, 'guards': 'fencer'}
    if 'leader' not in role:
        one.update(lag=0, receive_lag=0, replay_lag=0, receive_lsn='2/8A000060', replay_lsn='2/8A000060')
    return {**one, **more}


def samples(names, leader, before):
    """An hour of writes, with a new leader after half of it."""
    chance, wal, found = random.Random(3), 10 << 30, []
    for index in range(360):
        leads = before if index < 168 else None if index < 170 else leader
        wal += int((2 + math.sin(index / 40)) * 3e6 * chance.uniform(.6, 1.4)) if leads else 0
        lag = {name: int(max(0, chance.gauss(0, 30000))) for name in names if name != leads}
        found.append({'t': int(NOW) - 3600 + 10 * index, 'leader': leads, 'wal': wal, 'lag': lag})
    return found


def told(members, says, todo, *items, level='good', waits=False, troubles=(), pause=False, settings=(), patroni=(), **more):
    """An agent's event. `troubles`: member → what is wrong with it, in a few words; the level is that of its card."""
    names, troubles = [one['name'] for one in members], dict(troubles)
    leader = next((one['name'] for one in members if 'leader' in one['role']), None)
    before = next((name for name in names if name != leader), leader)
    values = {'ttl': 30, 'loop_wait': 10, 'maximum_lag_on_failover': 1048576, 'postgresql.use_pg_rewind': True, **dict(settings)}
    judged = {name: {'leads': name == leader, 'silent': 'not responding' in troubles.get(name, ''), 'candidate': name != leader and name not in troubles,
                     **({'level': 'bad' if 'not responding' in troubles[name] else 'warn', 'trouble': troubles[name]} if name in troubles and name != leader else {})}
              for name in [*names, *(name for name in troubles if name not in names)]}
    for one in members:
        if one['name'] == leader and (judged[leader]['silent'] or one['role'] == 'leader' and one['state'] != 'running'):
            judged[leader]['level'] = 'bad'
    return {
        'at': iso(NOW), 'member': names[-1], 'cluster': {'members': members, 'scope': 'batman', **({'pause': True} if pause else {})},
        'patroni': {'dcs_last_seen': int(NOW), 'patroni': {'version': '4.1.6', 'scope': 'batman', 'name': names[-1]},
                    'program': {'name': 'patroni-swift', 'version': '1.1.0'}, **dict(patroni)},
        'why': {'nobody_leads': None}, 'history': [[3, 83886416, 'no recovery target specified', iso(NOW - 1900), leader or before]],
        'headline': {'level': level, 'says': says, 'todo': todo, 'items': list(items), 'waits_for_lease': waits}, 'judged': judged,
        'changes': [], 'lease': {'until': iso(NOW + 24), 'ttl': 30} if leader else None,
        'settings': [{'name': name, 'value': value, 'from': 'cluster'} for name, value in values.items()],
        'samples': samples(names, leader, before), **more}


def three(**gamma):
    return [member('alpha', 'leader'), member('beta'), member('gamma', **gamma)]


def quiet(**more):
    """The replicas of a leader that has gone."""
    return [member('beta', state='running'), member('gamma', state='running', **more)]


LONG = 'postgresql-production-frankfurt-az2-node-0007.internal.example'
TWELVE = [
    member('pg-a-1', 'leader'), *[member(f'pg-a-{n}') for n in range(2, 7)], member(LONG, tags={'replicatefrom': 'pg-a-2'}, pending_restart=True),
    *[member(f'pg-b-{n}', tags={'replicatefrom': 'pg-a-3', 'nofailover': True}, lag=20000 * n) for n in range(8, 12)],
    member('pg-c-12', state='creating replica', tags={'replicatefrom': 'pg-b-8'}, lag='unknown')]
WORKS = 'Writes OK. Leader: alpha.'
# The agent has just started, five minutes after a failover that only another member has recorded.
RESTARTED = {
    'samples': [{'t': int(NOW) - 20, 'wal': None}, *({'t': int(NOW) - age, 'leader': 'alpha', 'wal': 1 << 30, 'lag': {}} for age in (10, 0))],
    'history': [[3, 83886416, 'no recovery target specified', iso(NOW - 300), 'alpha']],
    'changes': [{'member': 'alpha', 'timeline': 4, 'began': iso(NOW - 309), 'summary': 'alpha took over from beta',
                 'cause': 'on beta: PostgreSQL is not responding',
                 'steps': [{'at': iso(NOW - 309), 'text': 'on beta: PostgreSQL is not responding'}],
                 'before': {'role': 'follower', 'leader': 'beta'}, 'after': {'role': 'leader'}},
                {'member': 'beta', 'began': iso(NOW - 309), 'ended': iso(NOW - 290), 'before': {'role': 'leader'},
                 'after': {'role': 'follower', 'leader': 'alpha'},
                 'steps': [{'at': iso(NOW - 309), 'text': 'PostgreSQL is not responding'}]}]}
# A restore was undone on timeline 3, and the promotion after the failure of beta has skipped timelines 4 and 5.
SKIPPED = [[1, 18874528, 'no recovery target specified', iso(NOW - 900), 'beta'], [3, 27263136, 'no recovery target specified', iso(NOW - 300), 'alpha'],
           [5, 27263136, 'timeline IDs up to 5 were skipped', iso(NOW - 300), 'alpha']]
TIMELINES = {'three': ['4  alpha'], 'skipped': ['6  alpha', '3  beta']}
LEADER_STRIPS = {'restarted': ['beta', 'no leader', 'alpha', 'unknown', 'alpha']}

# Name: the reported data, and expected parts of the page. docs/dev/status-messages.md has the texts, and this tests the look.
MADE = {
    'one': (told([member('alpha', 'leader')], WORKS, 'No action needed. The cluster has no replicas, so failover is not possible.'), [WORKS, 'no replica']),
    'three': (told(three(), WORKS, 'No action needed. Failover candidates: beta, gamma.'), [WORKS, 'No action needed.']),
    'twelve': (told(TWELVE, 'Writes OK. Leader: pg-a-1.', 'pg-c-12 is being initialized. 6 replicas are failover candidates.',
                    level='warning', troubles={'pg-c-12': 'initializing'}), ['Writes OK. Leader: pg-a-1.', 'pg-c-12 is being initialized.']),
    'behind': (told(three(lag=330000000), WORKS, 'The replication lag of gamma is 315 MB, which exceeds maximum_lag_on_failover. Failover candidate: beta.',
                    level='warning', troubles={'gamma': 'lag too high'}), [WORKS, 'lag of gamma is 315 MB']),
    'commits-wait': (told(three(), 'Writes blocked. Commits on alpha are waiting for a synchronous standby.',
                          'WAL replay is paused on beta and gamma. To resume replay, run "SELECT pg_wal_replay_resume()" there.', level='bad',
                          troubles={'beta': 'replay paused', 'gamma': 'replay paused'}), ['Writes blocked.', 'pg_wal_replay_resume']),
    'leader-silent': (told([member('alpha', 'leader'), *quiet()], 'Writes might be unavailable. The leader alpha is not responding.',
                           'beta or gamma will be promoted when the leader lock expires', level='bad', waits=True, troubles={'alpha': 'not responding'}),
                      ['Writes might be unavailable.', 'when the leader lock expires, in', 's at the latest']),
    'nobody': (told([member('alpha', state='stopped'), *quiet(lag=21235024)], 'Writes unavailable. The cluster has no leader.',
                    'No member can be promoted. Fix one of these problems:', 'alpha is not responding', 'beta is tagged nofailover', 'gamma is 20 MB behind',
                    level='bad', troubles={'alpha': 'not responding'}), ['The cluster has no leader.', 'beta is tagged nofailover']),
    'standby-cluster': (told([member('alpha', 'standby_leader', state='streaming'), member('beta')],
                             'This is a read-only standby cluster. Standby leader: alpha.', 'No action needed. Failover candidate: beta.'), ['read-only standby cluster']),
    'no-store': (told(three(), 'The DCS is unreachable. alpha is still accepting writes in failsafe mode.',
                      'Bring the DCS back online. Until then, failover is not possible.',
                      'etcd: connection refused', level='warning', patroni={'failsafe_mode_is_active': True}), ['The DCS is unreachable.', 'connection refused']),
    'unknown': (told(three(), 'Write status unknown. None of the 3 agents is responding.', 'Check that the database nodes are up.',
                     level='unknown', troubles={name: 'not responding' for name in ('alpha', 'beta', 'gamma')}), ['Write status unknown']),
    'gone': (told(three()[:2], WORKS, 'gamma has been missing from the DCS for 5 min. Failover candidate: beta.', level='warning', troubles={'gamma': 'missing for 5 min'}),
             ['gamma has been missing']),
    'restarted': (told(three(), WORKS, 'No action needed.', **RESTARTED), [WORKS]),
    'skipped': (told(three(), WORKS, 'No action needed.', history=SKIPPED), [WORKS]),
    'not-understood': (told(three(guards=5), WORKS, 'No action needed.'), ['The dashboard could not display the cluster status.', 'patronictl list']),
    'circle': (told([member('alpha', 'leader'), member('beta', tags={'replicatefrom': 'gamma'}), member('gamma', tags={'replicatefrom': 'beta'})],
                    WORKS, 'No action needed.'), [WORKS]),
    'hostile': (told([member('<script>alert(1)</script>', 'leader', api_url='javascript:alert(1)'),
                      member('"><img src=x onerror=alert(1)>', api_url='javascript:alert(1)', guards='<b>none')],
                     'Writes OK. Leader: <script>alert(1)</script>.', 'No action needed.'), ['Writes OK. Leader: <script>alert(1)</script>.']),
}
