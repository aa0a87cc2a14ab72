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
    judged = {name: {'leads': name == leader, 'silent': 'not answer' in troubles.get(name, ''), 'candidate': name != leader and name not in troubles,
                     **({'level': 'bad' if 'not answer' in troubles[name] else 'warn', 'trouble': troubles[name]} if name in troubles and name != leader else {})}
              for name in [*names, *(name for name in troubles if name not in names)]}
    for one in members:
        if one['name'] == leader and (judged[leader]['silent'] or one['role'] == 'leader' and one['state'] != 'running'):
            judged[leader]['level'] = 'bad'
    return {
        'at': iso(NOW), 'member': names[-1], 'cluster': {'members': members, 'scope': 'batman', **({'pause': True} if pause else {})},
        'patroni': {'dcs_last_seen': int(NOW), 'patroni': {'version': '4.1.5', 'scope': 'batman', 'name': names[-1]}, **dict(patroni)},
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
WORKS = 'Writes work. alpha leads.'

# Name: what is told, and pieces of the page. What an agent says when stands in docs/headlines.md; here is how it looks.
MADE = {
    'one': (told([member('alpha', 'leader')], WORKS, 'Nothing to do. There is no replica that could take over.'), [WORKS, 'no replica']),
    'three': (told(three(), WORKS, 'Nothing to do. beta or gamma can take over.'), [WORKS, 'Nothing to do.']),
    'twelve': (told(TWELVE, 'Writes work. pg-a-1 leads.', 'pg-c-12 is being copied. Wait until it is done. One of 6 replicas can take over.',
                    level='warning', troubles={'pg-c-12': 'is being copied'}), ['Writes work. pg-a-1 leads.', 'pg-c-12 is being copied.']),
    'behind': (told(three(lag=330000000), WORKS, 'gamma is 315 MB behind. If it does not catch up, look at disk and network of gamma. beta can take over.',
                    level='warning', troubles={'gamma': 'too far behind'}), [WORKS, 'gamma is 315 MB behind.']),
    'commits-wait': (told(three(), 'Writes wait. alpha leads, but no standby confirms its commits.',
                          'synchronous_commit is remote_apply, and replay is paused on beta and gamma: SELECT pg_wal_replay_resume() there.', level='bad',
                          troubles={'beta': 'replay is paused', 'gamma': 'replay is paused'}), ['Writes wait.', 'pg_wal_replay_resume']),
    'leader-silent': (told([member('alpha', 'leader'), *quiet()], 'Writes may not work. alpha leads, but does not answer.',
                           'Wait. beta or gamma takes over when the lease ends', level='bad', waits=True, troubles={'alpha': 'does not answer'}),
                      ['Writes may not work.', 'takes over when the lease ends, in', 's at the latest']),
    'nobody': (told([member('alpha', state='stopped'), *quiet(lag=21235024)], "Writes don't work. No member leads.",
                    'No member can take over. Mend one of these:', 'alpha does not answer', 'beta is tagged nofailover', 'gamma is 20 MB behind',
                    level='bad', troubles={'alpha': 'does not answer'}), ['No member leads.', 'beta is tagged nofailover']),
    'standby-cluster': (told([member('alpha', 'standby_leader', state='streaming'), member('beta')],
                             'This is a standby cluster: it takes no writes. alpha leads it.', 'Nothing to do. beta can take over.'), ['This is a standby cluster']),
    'no-store': (told(three(), 'The store does not answer. alpha takes writes all the same, as all members agree.',
                      'Bring the store back: until then no other member can take over, and writes stop when one of them falls silent.',
                      'etcd: connection refused', level='warning', patroni={'failsafe_mode_is_active': True}), ['The store does not answer.', 'connection refused']),
    'unknown': (told(three(), 'Whether writes work is not known. None of the 3 agents answers.', 'Look at the members: are their machines up?',
                     level='unknown', troubles={name: 'does not answer' for name in ('alpha', 'beta', 'gamma')}), ['is not known']),
    'gone': (told(three()[:2], WORKS, 'gamma has been gone for 5 min. beta can take over.', level='warning', troubles={'gamma': 'gone for 5 min'}),
             ['gamma has been gone']),
    'not-understood': (told(three(guards=5), WORKS, 'Nothing to do.'), ['This page can’t show what the agent says.', 'patronictl list']),
    'circle': (told([member('alpha', 'leader'), member('beta', tags={'replicatefrom': 'gamma'}), member('gamma', tags={'replicatefrom': 'beta'})],
                    WORKS, 'Nothing to do.'), [WORKS]),
    'hostile': (told([member('<script>alert(1)</script>', 'leader', api_url='javascript:alert(1)'),
                      member('"><img src=x onerror=alert(1)>', api_url='javascript:alert(1)', guards='<b>none')],
                     'Writes work. <script>alert(1)</script> leads.', 'Nothing to do.'), ['Writes work. <script>alert(1)</script> leads.']),
}
