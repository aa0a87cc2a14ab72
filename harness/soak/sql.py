"""A minimal PostgreSQL client. A psql process per session would use more CPU time than the cluster under test."""

from __future__ import annotations

import socket
import struct
import time
from pathlib import Path
from typing import Self

PORT = 5432
Rows = list[list[str]]


class SQLError(OSError):
    """The server has reported an error."""


class Session:
    """A superuser session on a Unix socket, which no network fault affects. All methods raise OSError."""

    def __init__(self, directory: Path, timeout: float, settings: str = '', is_replication: bool = False) -> None:
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(timeout)
        self._stream = self._socket.makefile('rb')
        try:
            self._socket.connect(f'{directory}/.s.PGSQL.{PORT}')
            # Thousands of errors are expected, and would hide the server's other log lines.
            words = ['user', 'postgres', 'database', 'postgres', 'options', f'-c log_min_messages=panic {settings}']
            words += ['replication', 'database' if is_replication else 'off', '', '']
            body = struct.pack('!i', 196608) + '\0'.join(words).encode()
            self._socket.sendall(struct.pack('!i', len(body) + 4) + body)
            self._read_response()
        except OSError:
            self.close()
            raise

    def query(self, sql: str) -> Rows:
        """Return the rows of all statements. NULL is returned as an empty string."""
        self._send(b'Q', sql.encode() + b'\0')
        return self._read_response()

    def stream_without_confirming(self, slot: str, seconds: float) -> None:
        """Read a logical slot and answer the keepalive messages, but confirm nothing after the first of them."""
        self._send(b'Q', f'START_REPLICATION SLOT {slot} LOGICAL 0/0\0'.encode())
        deadline, confirmed = time.monotonic() + seconds, b''
        while (remaining := deadline - time.monotonic()) > 0:
            self._socket.settimeout(remaining)
            kind, body = self._read_message()
            # A keepalive message has the server's LSN, its time, and a flag that requests a reply.
            if kind == b'd' and body.startswith(b'k') and (body[-1] or not confirmed):
                confirmed = confirmed or body[1:9]
                # During a shutdown, the server answers each reply with another request.
                time.sleep(0.2)
                self._send(b'd', b'r' + body[1:9] + 2 * confirmed + bytes(9))

    def _send(self, kind: bytes, body: bytes) -> None:
        self._socket.sendall(kind + struct.pack('!i', len(body) + 4) + body)

    def _read_message(self) -> tuple[bytes, bytes]:
        kind, length = struct.unpack('!ci', self._read(5))
        return kind, self._read(length - 4)

    def _read(self, count: int) -> bytes:
        if len(data := self._stream.read(count)) < count:
            raise ConnectionError('the server has closed the connection')
        return data

    def _read_response(self) -> Rows:
        rows: Rows = []
        error = ''
        while True:
            kind, body = self._read_message()
            # A commit whose wait for a standby was cancelled only causes a warning, but is not a synchronous commit.
            if kind == b'E' or (kind == b'N' and b'wait for synchronous replication' in body):
                error = next(field[1:] for field in body.split(b'\0') if field.startswith(b'M')).decode(errors='replace')
            elif kind == b'D':
                rows.append(_decode_row(body))
            elif kind == b'Z':
                if error:
                    raise SQLError(error)
                return rows

    def close(self) -> None:
        self._stream.close()
        self._socket.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _decode_row(body: bytes) -> list[str]:
    values, offset = [], 2
    for _ in range(struct.unpack_from('!h', body)[0]):
        size = max(0, struct.unpack_from('!i', body, offset)[0])
        values.append(body[offset + 4 : offset + 4 + size].decode(errors='replace'))
        offset += 4 + size
    return values
