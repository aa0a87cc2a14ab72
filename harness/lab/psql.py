"""A persistent PostgreSQL session without a driver."""
from __future__ import annotations

import contextlib
import os
import select
import subprocess
import time

from .processes import Process


class Psql:
    """A psql process that connects on the first query, and again after an error or a timeout."""

    def __init__(self, program: str, conninfo: str) -> None:
        self.command = [program, '-XAtqw', '-v', 'ON_ERROR_STOP=1', '-d', conninfo]
        self.process: Process | None = None

    def query(self, sql: str, timeout: float) -> list[str] | None:
        """Return the result rows, or None after an error or a timeout."""
        self.process = self.process or subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                        stderr=subprocess.DEVNULL, start_new_session=True)
        stdin, stdout, deadline, output = self.process.stdin, self.process.stdout, time.monotonic() + timeout, b''
        assert stdin and stdout
        try:
            stdin.write(f'{sql};\n\\echo END\n'.encode())
            stdin.flush()
            while not output.endswith(b'END\n'):
                remaining = deadline - time.monotonic()
                if remaining <= 0 or not select.select([stdout], [], [], remaining)[0]:
                    raise TimeoutError
                if not (chunk := os.read(stdout.fileno(), 1 << 16)):
                    raise ConnectionError
                output += chunk
            return output.decode().split('\n')[:-2]
        except (OSError, ValueError):
            self.close()
            return None

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            for pipe in filter(None, (self.process.stdin, self.process.stdout)):
                with contextlib.suppress(OSError):
                    pipe.close()
        self.process = None
