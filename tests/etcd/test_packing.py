"""An older store gets packed rows while it serves, and survives a kill at any point."""

import contextlib
import itertools
import random
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import observe
from faults import delay_syncs, delayed
from filling import MIB, Store, pb
from servers import until
from store_format import formats


def value(number):
    return random.Random(number).randbytes((10, 2_100, 17_000, 300_000)[number % 4])


def test_an_old_store_is_packed_live_and_survives_kills(servers, tmp_path):
    observe.extract(Path(observe.__file__).with_name("cluster-version-4.tar.xz"), tmp_path)
    [server] = delayed([servers.member("serve", data=tmp_path / "single")])
    assert max(formats(server.data)) < 5
    store, file = Store(servers, server.start().wait()), server.data / "store/store.redb"
    hashes = {(revision := store.put(b"old")): store.hash(revision)}
    unpacked = file.stat().st_blocks * 512

    def restart():
        server.kill()
        delay_syncs(server, 0)
        store = Store(servers, server.start().wait())
        assert {revision: store.hash(revision) for revision in hashes} == hashes
        hashes[revision] = store.hash(revision := store.put(b"restarted"))
        return store

    def keep_writing():
        with contextlib.suppress(grpc.RpcError):
            for number in itertools.count():
                written.append(store.put(b"new/%d" % number, value(number)))

    store, written = restart(), []
    with ThreadPoolExecutor() as threads:
        threads.submit(keep_writing)
        try:
            until("a checkpoint writes packed rows", lambda: file.stat().st_blocks * 512 > unpacked + 4 * MIB)
            hashes[revision] = store.hash(revision := written[-1])
        finally:
            server.kill()
    store = restart()

    delay_syncs(server, 100)
    running = store.start_defragmentation()
    drafts = server.data / "store"
    until("rows are copied", lambda: any(one.stat().st_blocks * 512 > 2 * MIB for one in drafts.glob("unfinished-*")))
    store = restart()
    assert running.exception() and not any(drafts.glob("unfinished-*"))

    store.start_defragmentation().result()
    store = restart()
    values = [store.kv.Range(pb.RangeRequest(key=b"new/%d" % number)).kvs[0].value for number in range(len(written))]
    assert all(found == value(number) for number, found in enumerate(values))
    assert 5 in formats(server.data)
    assert file.stat().st_blocks * 512 < unpacked + MIB + 1.1 * sum(map(len, values))
