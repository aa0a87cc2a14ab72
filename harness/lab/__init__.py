"""Real clusters for the scripts, harnesses and example tests. Standard library only; docs/dev/testing.md lists the modules."""
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Failed(Exception):
    """A check failed, or a server did not reach the expected state in time."""
