"""The configuration of the members."""

from pathlib import Path
from typing import Any

from .cluster_setup import Setup
from .sql import PORT

REST_PORT = 8008
INITIAL_PARAMETERS = {'work_mem': 4096, 'max_connections': 60}


def dynamic_configuration(setup: Setup) -> dict[str, Any]:
    """With the two `remove_data_directory` settings, every member must rejoin without an operator."""
    parameters = {
        **INITIAL_PARAMETERS,
        'wal_keep_size': '16MB',
        'max_wal_size': '32MB',
        'min_wal_size': '4MB',
        'max_standby_streaming_delay': setup.standby_delay,
    }
    if setup.has_backups:
        parameters['archive_mode'] = 'on'
    if setup.has_consumer:
        parameters['wal_level'] = 'logical'
    slots = {'slots': {'consumer': {'type': 'logical', 'database': 'postgres', 'plugin': 'test_decoding'}}}
    return {
        **setup.settings,
        **(slots if setup.has_consumer else {}),
        'postgresql': {
            'use_pg_rewind': True,
            'use_slots': setup.uses_slots,
            'remove_data_directory_on_rewind_failure': True,
            'remove_data_directory_on_diverged_timelines': True,
            'parameters': parameters,
        },
    }


def local_configuration(setup: Setup, index: int, address: str, directory: Path) -> dict[str, Any]:
    """Return a member's configuration without `scope` and the DCS section."""
    member, credentials = setup.members[index], {'password': 'secret'}
    wal = [{'waldir': f'{directory}/disk/wal'}] if setup.has_linked_wal else []
    return {
        'name': member.name,
        **({'site': member.site} if member.site else {}),
        'tags': dict(member.tags),
        'restapi': dict.fromkeys(('listen', 'connect_address'), f'{address}:{REST_PORT}'),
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
            'callbacks': {'on_reload': f'{directory}/bin/on-reload'},
            'pg_hba': [
                'local all all trust',
                'local replication all trust',
                'host all all 10.77.0.0/24 trust',
                'host replication all 10.77.0.0/24 trust',
            ],
            'authentication': {
                'superuser': {'username': 'postgres', **credentials},
                'replication': {'username': 'replicator', **credentials},
                'rewind': {'username': 'rewinder', **credentials},
            },
            'parameters': {'unix_socket_directories': str(directory), 'shared_buffers': '16MB', 'temp_buffers': 1024},
        },
    }
