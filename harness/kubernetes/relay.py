"""Forwards connections from this machine's loopback interface to the same port on the hub, so that kubectl works outside the hub.

The argument is the descriptor of a listening socket that was created outside the hub's network namespace.
"""

import asyncio
import contextlib
import socket
import sys


async def copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    with contextlib.closing(target), contextlib.suppress(OSError):
        while data := await source.read(65536):
            target.write(data)
            await target.drain()


async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        server_reader, server_writer = await asyncio.open_connection(*writer.get_extra_info('sockname'))
        await asyncio.gather(copy(reader, server_writer), copy(server_reader, writer))


async def serve(listener: socket.socket) -> None:
    await (await asyncio.start_server(forward, sock=listener)).serve_forever()


if __name__ == '__main__':
    asyncio.run(serve(socket.socket(fileno=int(sys.argv[1]))))
