"""Sections, profiles and the limits of a check, through every way in. `server/documents` tests the rules themselves."""

import json
import re
from pathlib import Path

import pytest
import quorate
from documents_support import config, failure, publish

SECTIONS = "db=local\npool=4\n#---\nspring.config.activate.on-profile=prod\ndb=production\n"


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


def test_a_stored_version_keeps_its_values_until_it_is_published_again(servers):
    def findings():
        found = json.loads(server.quorate("doctor", "--output", "json", check=False).stdout)
        return {one["code"]: one["problem"] for one in found if one["code"].startswith("document")}

    server = servers.start("serve", "--max-cluster-version", 5)
    publish(server, "app.properties", SECTIONS)
    publish(server, "base.yaml", "db: {host: a}")
    publish(server, "heir.yaml", "db:", "--inherit", "base.yaml")
    assert "cluster version 6" in failure(publish(server, "two.yaml", "a: 1\n---\nb: 2", check=False))[1]
    server.stop()
    del server.command[-2:]
    server.start().wait()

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
