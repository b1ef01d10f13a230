"""Sections, profiles and the limits of a check, through every way in. `server/documents` tests the rules themselves.

To write the fixture, with release 0.5.0 and PYTHONPATH=../harness:../stored:../governance:../frontends:
QUORATE_BINARY=RELEASED_SERVER python test_meaning.py ../stored/meaning/cluster-versions-5-and-6.tar.xz
"""

import json
import os
import re
from pathlib import Path

import observe
import pytest
import quorate
from documents_support import KEY, config, failure, key_flags, publish
from migration_support import Nacos, nacos_address
from servers import ROOT, temporary_servers

SECTIONS = "db=local\npool=4\n#---\nspring.config.activate.on-profile=prod\ndb=production\n"
URL = "url: postgres://app:${secret:p}@db1\n"
#: YAML 1.2 forbids this.
LIST = 'hosts: [\n  "a",\n  "b"\n]\n'


@pytest.fixture
def upgraded(servers):
    """A server with the documents of `write_documents`."""
    observe.extract(ROOT / "tests/stored/meaning/cluster-versions-5-and-6.tar.xz", servers.directory)
    return servers.start("serve", *key_flags(servers, KEY), data=servers.directory / "data")


def values(server, name, query=""):
    return json.loads(server.http(f"/v1/configs/{name}/content?values=true&{query}")[1])["values"]


def test_each_reader_gets_the_sections_of_its_profiles(servers, tmp_path):
    server = servers.start("serve")
    publish(server, "app.properties", SECTIONS)
    assert values(server, "app.properties") == {"db": "local", "pool": "4"}
    assert values(server, "app.properties", "profiles=eu,prod")["db"] == "production"
    assert config(server, "get", "app.properties", "--effective").stdout == SECTIONS
    config(server, "watch", "app.properties", tmp_path / "out", "--once", "--profile", "prod")
    assert (tmp_path / "out").read_text() == "db=production\npool=4\n"

    def read(*names):
        with quorate.Client(server.client, cache_dir=tmp_path / "cache", request_timeout=2) as client:
            return [client.config(f"app.properties{name}", document=True)["db"] for name in names]

    assert read("", "?profiles=prod,eu") == [b"local", b"production"]
    with pytest.raises(quorate.InvalidArgumentError, match="profiles=prod"):
        read("?prod")
    server.stop()
    assert read("", "?profiles= eu, prod") == [b"local", b"production"]
    with pytest.raises(quorate.QuorateError):
        read("?profiles=prod")


def test_a_stored_version_keeps_its_values_until_it_is_published_again(upgraded):
    def findings():
        found = json.loads(server.quorate("doctor", "--output", "json", check=False).stdout)
        return {one["code"]: one["problem"] for one in found if one["code"].startswith("document")}

    server = upgraded
    assert (values(server, "app.properties")["db"], values(server, "heir.yaml")) == ("production", {"db": ""})
    assert findings()["document_values_would_change"].endswith(": default/app.properties, default/heir.yaml")
    assert "unchanged" in config(server, "publish", "--name", "base.yaml").stdout
    assert 'value db.host: not set -> "a"' in config(server, "publish", "--name", "heir.yaml", "--dry-run").stdout
    assert "other values than before" in publish(server, "app.properties", SECTIONS).stderr
    config(server, "publish", "--name", "heir.yaml")
    assert (values(server, "app.properties")["db"], values(server, "heir.yaml")) == ("local", {"db.host": "a"})
    assert findings() == {}
    config(server, "revert", "app.properties")
    assert values(server, "app.properties")["db"] == "production"


def test_a_stored_version_that_passed_its_schema_with_a_placeholder_can_be_read_and_restored(upgraded):
    def read():
        return config(upgraded, "get", "secret.yaml", "--effective", "--profiles", "prod").stdout

    assert "hunter two" in read()
    assert "with its secret filled in" in failure(publish(upgraded, "secret.yaml", URL, check=False))[1]
    publish(upgraded, "secret.yaml", URL, "--secret", "p=env:P", env=os.environ | {"P": "hunter2"})
    config(upgraded, "revert", "secret.yaml")
    assert "hunter two" in read()


def test_a_stored_text_stays_a_text(upgraded, tmp_path):
    assert values(upgraded, "theirs.yaml") == {"content": LIST}
    assert values(upgraded, "old.env") == {"content": "A=1\n"}
    publish(upgraded, "old.env", "A=2\n")
    assert values(upgraded, "old.env") == {"content": "A=2\n"}
    (directory := tmp_path / "files").mkdir()
    (directory / "old.env").write_text("source other\n")
    config(upgraded, "push", directory, "--overwrite")
    assert values(upgraded, "old.env") == {"content": "source other\n"}


def test_no_document_takes_100_mib_to_check(servers):
    def mib(field):
        return int(re.search(field + r":\s*(\d+)", (process / "status").read_text())[1]) >> 10

    codes = json.dumps({"items": {"oneOf": [{"const": f"C{n}"} for n in range(250)]}})
    patterns = json.dumps({"items": {"allOf": [{"pattern": f"^\\p{{L}}{{1,{n}}}$"} for n in range(20, 26)]}})
    nested = json.dumps([{"a": {"a": {"a": {"a": 1}}}}] * 9_900)
    server = servers.start("serve")
    publish(server, "base.json", '{"a": 1}')
    process = Path(f"/proc/{server.process.pid}")
    for name, body, status in [
        ("a.json", {"content": json.dumps(["c"] * 9_000), "schema": codes}, 400),
        ("a.json", {"content": '["a"]', "schema": patterns}, 200),
        (
            "a.json",
            {"content": nested, "schema": '{"items": {"$ref": "#"}, "additionalProperties": {"$ref": "#"}}'},
            200,
        ),
        (
            "a.json",
            {"content": json.dumps({"k" * 400_000: dict.fromkeys(range(9_000))}), "inherits": ["base.json"]},
            400,
        ),
        ("a.json", {"content": "[" + "1," * 500_000 + "1]"}, 400),
        ("a.yaml", {"content": "[" + "a:," * 300_000 + "1]"}, 400),
        ("a.toml", {"content": "a = [" + "{a=1}," * 170_000 + "]"}, 400),
    ]:
        # Resets the peak.
        (process / "clear_refs").write_text("5")
        before = mib("VmRSS")
        response = server.http(f"/v1/configs/{name}?dry_run=true", json.dumps(body), method="PUT")
        assert (response[0], mib("VmHWM") - before < 100) == (status, True), (str(body)[:60], response[1][:300])


def write_documents(servers):
    nacos = Nacos(nacos_address(servers))
    flags = "--max-cluster-version", 5, "--listen-nacos", nacos.address, *key_flags(servers, KEY)
    server = servers.member("serve", *flags, data=Path("data").absolute()).start().wait()
    observe.await_recorded_version(server.data, 5)
    publish(server, "app.properties", SECTIONS)
    publish(server, "base.yaml", "db: {host: a}")
    publish(server, "heir.yaml", "db:", "--inherit", "base.yaml")
    nacos.publish("theirs.yaml", LIST, type="yaml")
    Path("files").mkdir()
    Path("files/old.env").write_text("A=1\n")
    config(server, "push", "files")
    server.stop()

    server.command[server.command.index("--max-cluster-version") + 1] = "6"
    server.start().wait()
    observe.await_recorded_version(server.data, 6)
    schema = {"properties": {"url": {"pattern": r"^\S+$"}}, "x-enforce-secrets": True}
    Path("schema").write_text(json.dumps(schema))
    # With a profile, each read applies the schema too.
    content = URL + "---\nspring.config.activate.on-profile: prod\npool: 4\n"
    flags = "--schema", "schema", "--secret", "p=env:P"
    publish(server, "secret.yaml", content, *flags, env=os.environ | {"P": "hunter two"})
    server.stop()


if __name__ == "__main__":
    with observe.writing_fixture("data"), temporary_servers() as owner:
        write_documents(owner)
