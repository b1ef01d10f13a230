"""A store of format 5 opens with its packed rows, and with the single rows that cluster version 5 wrote.

To write the fixture, with release 0.5.0:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_packed_rows.py packed/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
import write
from observe import cli, etcdctl, serving
from servers import temporary_servers
from store_format import formats

ARCHIVES = sorted(Path(__file__).parent.glob("packed/*.tar.xz"))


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
        observe.assert_takes_writes(address)


def write_mixed():
    # A server that is stopped writes a checkpoint, so the rows are in the store's file.
    with temporary_servers() as servers:
        old = servers.member("serve", "--max-cluster-version", 5, data=Path("mixed").absolute())
        observe.await_recorded_version(old.start().wait().data, 5)
        write.fill(old.client)
        old.stop()
        assert formats("mixed") == {1}
        new = servers.member("serve", data=old.data).start().wait()
        observe.await_recorded_version(new.data)
        write.fill_more(new.client)
        etcdctl(new.client, "put", "larger than a block", "0123456789" * 10_000)
        etcdctl(new.client, "del", "large")
        contents = observe.contents(new.client)
        new.stop()
        return contents


if __name__ == "__main__":
    with observe.writing_fixture("mixed", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_mixed()))
