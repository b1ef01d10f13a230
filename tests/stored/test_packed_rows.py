"""Store format 5: rows are packed from cluster version 6 on, beside the older rows, and survive a kill at any point.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../etcd:../governance python test_packed_rows.py packed/NAME.tar.xz
"""

import contextlib
import itertools
import json
import random
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import observe
import pytest
import write
from faults import delay_syncs, delayed
from filling import MIB, Store, pb
from observe import cli, etcdctl, serving
from servers import temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("packed/*.tar.xz"))
HELD = ["--max-cluster-version", "5"]


def formats(data):
    """The format numbers in a store's file, also those in pages that are free by now."""
    content = (Path(data) / "store/store.redb").read_bytes()
    return {int.from_bytes(rest[:4], "little") for rest in content.split(b"quorstor")[1:]}


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_store_with_both_kinds_of_rows_opens(archive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    expected = json.loads(Path("expected.json").read_text())
    assert 5 in formats("mixed")
    with serving("mixed") as address:
        assert observe.contents(address) == expected
        cli(address, "defrag")
        assert observe.history(address) == expected["history"]


def value(number):
    return random.Random(number).randbytes((10, 2_100, 17_000, 300_000)[number % 4])


def test_an_old_store_is_packed_live_and_survives_kills(servers):
    [server] = delayed([servers.member("serve", *HELD)])
    store, file = Store(servers, server.start().wait()), server.data / "store/store.redb"
    store.fill(3_000, 2_100)
    store.start_defragmentation().result()
    hashes = {(revision := store.put(b"old")): store.hash(revision)}
    server.stop()
    assert formats(server.data) == {1}
    unpacked = file.stat().st_blocks * 512
    del server.command[-len(HELD) :]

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
    assert b"auto-defrag" not in file.read_bytes(), "an upgraded cluster defragments only on request"
    assert file.stat().st_blocks * 512 < 0.75 * unpacked + 1.1 * sum(map(len, values))


def write_mixed():
    # A server that is stopped writes a checkpoint, so the rows are in the store's file.
    with temporary_servers() as servers:
        old = servers.member("serve", *HELD, data=Path("mixed").absolute()).start().wait()
        write.fill(old.client)
        old.stop()
        assert formats("mixed") == {1}
        new = servers.member("serve", data=old.data).start().wait()
        write.fill_more(new.client)
        etcdctl(new.client, "put", "larger than a block", "0123456789" * 10_000)
        etcdctl(new.client, "del", "large")
        contents = observe.contents(new.client)
        new.stop()
        return contents


if __name__ == "__main__":
    with observe.writing_fixture("mixed", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_mixed()))
