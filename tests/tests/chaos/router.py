"""A network of hosts on one machine, each a network namespace, whose packets all pass through this program.

Run as root of a user and network namespace, with a seed and the hosts' addresses; the first is that of the namespace
it runs in. It prints a line with a path for nsenter to each other host, and then takes orders from its input until
that ends:

    FROM TO LOSS SECONDS    so large a share of the packets between two addresses is lost, the others take so long
    heal                    all pass again, at once

The kernel could do the same with netem, where it has that.
"""

import ctypes
import fcntl
import heapq
import itertools
import os
import random
import select
import socket
import struct
import sys
import time

CLONE_NEWNET = 0x40000000
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
SIOCSIFFLAGS, SIOCSIFADDR, SIOCSIFNETMASK, IFF_UP = 0x8914, 0x8916, 0x891C, 0x1


def plug(address):
    """Gives the current namespace an interface with this address (netdevice(7)); the other end of it."""
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"line", IFF_TUN | IFF_NO_PI))
    with socket.socket() as control:
        for request, value in (SIOCSIFADDR, address), (SIOCSIFNETMASK, "255.255.255.0"):
            fcntl.ioctl(control, request, struct.pack("16sH2x4s16x", b"line", socket.AF_INET, socket.inet_aton(value)))
        for name in b"lo", b"line":
            fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", name, IFF_UP))
    return device


def enter_new_namespace():
    """Returns a path to it that holds as long as this process runs."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    return f"/proc/{os.getpid()}/fd/{os.open('/proc/self/ns/net', os.O_RDONLY)}"


def route(devices):
    orders = open(0, "rb", buffering=0)
    # By source and destination, as they stand in a packet.
    rules = {}
    under_way, numbers = [], itertools.count()
    while True:
        wait = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for ready in select.select([orders, *devices.values()], [], [], wait)[0]:
            if ready is not orders:
                packet = os.read(ready, 65536)
                loss, delay = rules.get(packet[12:20], (0, 0))
                if packet[0] >> 4 == 4 and packet[16:20] in devices and random.random() >= loss:
                    heapq.heappush(under_way, (time.monotonic() + delay, next(numbers), packet))
                continue
            match orders.readline().decode().split():
                case []:
                    return
                case ["heal"]:
                    rules.clear()
                case [source, destination, loss, delay]:
                    rules[socket.inet_aton(source) + socket.inet_aton(destination)] = float(loss), float(delay)
                case unknown:
                    sys.exit(f"no such order: {unknown}")
        while under_way and under_way[0][0] <= time.monotonic():
            packet = heapq.heappop(under_way)[2]
            os.write(devices[packet[16:20]], packet)


def main(seed, own, *others):
    random.seed(seed)
    devices, paths = {socket.inet_aton(own): plug(own)}, []
    for address in others:
        paths.append(enter_new_namespace())
        devices[socket.inet_aton(address)] = plug(address)
    print(*paths, flush=True)
    route(devices)


if __name__ == "__main__":
    main(*sys.argv[1:])
