"""Small reads that miss the page cache leave the threads that serve clients."""

import contextlib
import os
from pathlib import Path

import pytest
from filling import Store, pb
from servers import TIMEOUT

SIZE = 30_000


def bytes_read_aside(server):
    total = 0
    for thread in Path(f"/proc/{server.process.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (thread / "comm").read_text() == "cold-read\n":
                total += int((thread / "io").read_text().split()[1])
    return total


def evict(path):
    with path.open("rb") as file:
        try:
            os.preadv(file.fileno(), [bytearray(1)], 0, os.RWF_NOWAIT)
        except BlockingIOError:
            pass
        except OSError:
            pytest.skip("this file system does not tell whether a page is cached")
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def test_cold_rows_are_read_on_other_threads(servers):
    server = servers.start("serve")
    # A start leaves the last 32 MiB in the store's own cache.
    Store(servers, server).fill(1_600, SIZE)
    server.stop()
    kv = Store(servers, server.start().wait()).kv

    def get(key):
        return kv.Range(pb.RangeRequest(key=key), TIMEOUT).kvs[0]

    def txn(key):
        request = pb.TxnRequest(success=[pb.RequestOp(request_range=pb.RangeRequest(key=key))])
        return kv.Txn(request, TIMEOUT).responses[0].response_range.kvs[0]

    for first, read in enumerate([get, txn]):
        evict(server.data / "store/store.redb")
        before = bytes_read_aside(server)
        for number in range(first * 4, 400, 8):
            key = b"live/%06d" % number
            found = read(key)
            assert (found.key, len(found.value)) == (key, SIZE)
        assert bytes_read_aside(server) > before, read.__name__
