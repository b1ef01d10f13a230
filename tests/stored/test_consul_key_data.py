"""Stored keys keep Consul's flags, holders, sessions, lock delays and the index of a prefix.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../frontends python test_consul_key_data.py consul-keys/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from consul_keys_support import start
from servers import QUORATE, run, temporary_servers

ARCHIVES = sorted(Path(__file__).parent.glob("consul-keys/*.tar.xz"))
SOURCES = ["data", "log", "backup.db", "etcd.db"]


def describe(keys):
    replies = [keys.send("GET", path) for path in ("kv/app/?recurse", "session/list")]
    return {"keys": replies[0].json(), "index": replies[0].index, "sessions": replies[1].json()}


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_keys_and_sessions_open(archive, source, servers):
    observe.extract(archive, servers.directory)
    data = servers.directory / source
    if data.is_file():
        data = servers.directory / "restored"
        run(QUORATE, "snapshot", "restore", servers.directory / source, "--data-dir", data, "--bump-revision", "0")
    server, keys = start(servers, data=data)
    found = describe(keys)
    assert found == json.loads((servers.directory / "expected.json").read_text())
    [holder] = (session["ID"] for session in found["sessions"])
    assert keys.put(f"app/delayed?acquire={holder}") is False
    keys.destroy(holder)
    assert [keys.entry("app/held").get(name) for name in ("LockIndex", "Session")] == [1, None]
    observe.assert_takes_writes(server.client)


def write_keys():
    with temporary_servers() as servers:
        server, keys = start(servers, data=Path("data").absolute())
        holder, ended = keys.session(Name="holder", TTL="24h"), keys.session(Behavior="delete", LockDelay="60s")
        assert keys.put(f"app/flags?flags={2**64 - 1}", "one")
        assert keys.put(f"app/held?acquire={holder}&flags=2", "two")
        assert keys.put(f"app/delayed?acquire={ended}")
        keys.destroy(ended)
        expected = describe(keys)
        Path("expected.json").write_text(json.dumps(expected))
        keys.put("other")
        server.etcdctl("compact", "--physical", expected["index"] + 1)
        server.quorate("snapshot", "save", "backup.db")
        server.quorate("snapshot", "save", "etcd.db", "--format", "etcd")
        # No checkpoint has the commands yet.
        server.kill()
        run("cp", "-a", "data", "log")
        server.start().wait().stop()


if __name__ == "__main__":
    with observe.writing_fixture("data", "log", "backup.db", "etcd.db", "expected.json"):
        write_keys()
