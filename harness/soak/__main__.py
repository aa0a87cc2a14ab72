"""The entry point of scripts/soak."""

import sys

from .cli import main

sys.exit(main())
