"""The configuration of the members."""

from pathlib import Path
from typing import Any

from .archive import archive_settings
from .cluster_setup import MemberSetup, Setup
from .sql import PORT

REST_PORT = 8008
INITIAL_PARAMETERS = {'work_mem': 4096, 'max_connections': 60}
# The slot through which a standby cluster replicates.
SITE_SLOT = 'other_site'


def dynamic_configuration(setup: Setup) -> dict[str, Any]:
    # `archive_timeout` uses up WAL segments, and a standby cluster can be far behind.
    keeps_little_wal = setup.removes_data_directory and not setup.has_standby_cluster and not setup.has_fast_archive
    parameters = {
        **INITIAL_PARAMETERS,
        'max_prepared_transactions': 5,
        # The smaller value lets a bulk write remove WAL that a replica needs. The larger one is the default.
        'wal_keep_size': '16MB' if keeps_little_wal else '128MB',
        'max_wal_size': setup.max_wal_size,
        'min_wal_size': '2MB',
        'max_standby_streaming_delay': setup.standby_delay,
    }
    if setup.has_backups:
        parameters['archive_mode'] = 'on'
    if setup.has_fast_archive:
        parameters['archive_timeout'] = '5s'
    if setup.has_disk_limits:
        parameters['max_slot_wal_keep_size'] = '256MB'
    slots = {}
    if setup.has_consumer:
        parameters['wal_level'] = 'logical'
        slots['consumer'] = {'type': 'logical', 'database': 'postgres', 'plugin': 'test_decoding'}
    if setup.has_standby_cluster:
        slots[SITE_SLOT] = {'type': 'physical', 'cluster_type': 'primary'}
    removals = ('remove_data_directory_on_rewind_failure', 'remove_data_directory_on_diverged_timelines')
    return {
        **setup.settings,
        **({'slots': slots} if slots else {}),
        # A setting with Patroni's default value is omitted, so that the product's own default applies.
        'postgresql': {
            **({'use_pg_rewind': True} if setup.uses_rewind else {}),
            **({} if setup.uses_slots else {'use_slots': False}),
            **(dict.fromkeys(removals, True) if setup.removes_data_directory else {}),
            **({'wal_reserve_size': '16MB'} if setup.has_disk_limits else {}),
            'parameters': parameters,
        },
    }


def local_configuration(setup: Setup, member: MemberSetup, address: str, directory: Path) -> dict[str, Any]:
    """Return a member's configuration without `scope` and the DCS section."""
    credentials = {'password': 'secret'}
    wal = [{'waldir': f'{directory}/disk/wal'}] if setup.has_linked_wal else []
    parameters, recovery = archive_settings(directory.parent) if setup.uses_archive else ({}, {})
    if member.apply_delay:
        recovery['recovery_min_apply_delay'] = f'{member.apply_delay}s'
    return {
        'name': member.name,
        **({'site': member.site} if member.site else {}),
        'tags': dict(member.tags),
        # The operator's host is not a member.
        'restapi': {**dict.fromkeys(('listen', 'connect_address'), f'{address}:{REST_PORT}'), 'allowlist': ['10.77.0.0/24']},
        'watchdog': {'mode': 'off'},
        # With small WAL segments, a light workload makes PostgreSQL archive and remove segments.
        'bootstrap': {
            'dcs': dynamic_configuration(setup),
            'initdb': [{'encoding': 'UTF8'}, {'locale': 'C.UTF-8'}, {'wal-segsize': '1'}, 'data-checksums', 'no-sync', *wal],
        },
        'postgresql': {
            **dict.fromkeys(('listen', 'connect_address'), f'{address}:{PORT}'),
            'data_dir': f'{directory}/disk/data',
            'bin_dir': f'{directory}/bin',
            'pgpass': f'{directory}/pgpass',
            'basebackup': [{'checkpoint': 'fast'}, *wal],
            **({'recovery_conf': recovery} if recovery else {}),
            'callbacks': {'on_reload': f'{directory}/bin/on-reload'},
            'pg_hba': [
                'local all all trust',
                'local replication all trust',
                'host all all 10.77.0.0/24 trust',
                'host replication replicator 10.77.0.0/24 md5',
                'host replication all 10.77.0.0/24 trust',
            ],
            'authentication': {
                'superuser': {'username': 'postgres', **credentials},
                'replication': {'username': 'replicator', **credentials},
                'rewind': {'username': 'rewinder', **credentials},
            },
            'parameters': {
                'unix_socket_directories': str(directory),
                'shared_buffers': setup.shared_buffers,
                'temp_buffers': 1024,
                **parameters,
            },
        },
    }
