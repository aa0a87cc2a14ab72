"""Everything that a schedule can do to a cluster. Importing a module registers its actions."""

from . import backups, commands, crashes, diagnostics, faults, load, membership, outages, overload, slowness, standby, upgrades
from .registry import ACTIONS, FAULT, LOAD, OPERATOR, Action, Context, Skipped, Targets

__all__ = [
    'ACTIONS',
    'FAULT',
    'LOAD',
    'OPERATOR',
    'Action',
    'Context',
    'Skipped',
    'Targets',
    'backups',
    'commands',
    'crashes',
    'diagnostics',
    'faults',
    'load',
    'membership',
    'outages',
    'overload',
    'slowness',
    'standby',
    'upgrades',
]
