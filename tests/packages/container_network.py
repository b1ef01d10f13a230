"""What a container engine's network provides: DNS for the containers' names, and published ports.

Usage: container_network.py GATEWAY ADDRESSES [HOST:PORT:NAME:PORT]...
ADDRESSES is a directory with a file for each running container, which holds its IP address.
"""

import asyncio
import contextlib
import socket
import sys
from functools import partial
from pathlib import Path

gateway, addresses, *published = sys.argv[1:]


class Dns(asyncio.DatagramProtocol):
    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, query, client):
        end = query.index(0, 12) + 5
        known = Path(addresses, query[13 : 13 + query[12]].decode())
        record = b""
        if known.exists() and query[end - 4 : end - 2] == b"\0\1":  # Type A.
            record = bytes.fromhex("c00c 0001 0001 00000258 0004") + socket.inet_aton(known.read_text())
        header = bytes([0x85, 0x80 if known.exists() else 0x83, 0, 1, 0, bool(record), 0, 0, 0, 0])
        self.transport.sendto(query[:2] + header + query[12:end] + record, client)


async def copy(reader, writer):
    with contextlib.closing(writer):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()


async def forward(name, port, reader, writer):
    with contextlib.closing(writer), contextlib.suppress(OSError):
        inner_reader, inner_writer = await asyncio.open_connection(Path(addresses, name).read_text(), port)
        await asyncio.gather(copy(reader, inner_writer), copy(inner_reader, writer))


async def main():
    await asyncio.get_running_loop().create_datagram_endpoint(Dns, (gateway, 53))
    for host, port, name, target in (text.split(":") for text in published):
        await asyncio.start_server(partial(forward, name, target), host, port)
    print("ready", flush=True)
    await asyncio.Event().wait()


asyncio.run(main())
