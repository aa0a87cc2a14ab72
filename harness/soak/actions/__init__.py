"""Everything that a schedule can do to a cluster. Importing a module registers its actions."""

from . import backups, commands, diagnostics, faults, load, slowness, upgrades
from .registry import ACTIONS, FAULT, OPERATOR, Action, Context, Skipped

__all__ = [
    'ACTIONS',
    'FAULT',
    'OPERATOR',
    'Action',
    'Context',
    'Skipped',
    'backups',
    'commands',
    'diagnostics',
    'faults',
    'load',
    'slowness',
    'upgrades',
]
