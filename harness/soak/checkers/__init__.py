"""The checks after each episode. They use SQL, etcd and the history, and none of the product's code."""

from .availability import Availability
from .base import Checker, Period
from .configuration import Configuration
from .contents import Contents
from .durability import Durability, LogicalDelivery, StrictMode
from .processes import Processes
from .rebuilds import Fallbacks, RebuiltReplicas
from .split_brain import SplitBrain

CHECKERS: list[type[Checker]] = [
    SplitBrain,
    Durability,
    StrictMode,
    LogicalDelivery,
    Contents,
    Fallbacks,
    RebuiltReplicas,
    Configuration,
    Availability,
    Processes,
]

__all__ = ['CHECKERS', 'Checker', 'Period']
