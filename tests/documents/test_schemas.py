"""Schemas on values with secrets, and with large patterns."""

import json

import pytest
from documents_support import KEY, config, failure, key_flags, publish
from edge_support import PASSWORD, enable_auth

URL = "url: postgres://app:${secret:p}@db1\n"
#: With a profile, each read applies the schema too.
PROFILE = "---\nspring.config.activate.on-profile: prod\npool: 4\n"
GOOD, BAD = ("--secret", "p=env:GOOD"), ("--secret", "p=env:BAD")


@pytest.fixture
def schema(tmp_path, monkeypatch):
    """Returns the flags for a schema with these keywords on `url`."""
    monkeypatch.setenv("GOOD", "hunter2")
    monkeypatch.setenv("BAD", "hunter two")

    def schema(enforce=True, **keywords):
        (tmp_path / "schema").write_text(json.dumps({"properties": {"url": keywords}, "x-enforce-secrets": enforce}))
        return "--schema", tmp_path / "schema"

    return schema


def read(server):
    return config(server, "get", "a.yaml", "--effective", "--profiles", "prod").stdout


def test_a_schema_judges_a_secret_and_does_not_quote_it(servers, schema):
    server = servers.start("serve", *key_flags(servers, KEY))
    publish(server, "base.yaml", URL, *GOOD)
    publish(server, "a.yaml", PROFILE, "--inherit", "base.yaml", *schema(format="uri", pattern=r"^\S+$", maxLength=26))
    assert "app:hunter2@db1" in read(server)
    for name in ["base.yaml", "a.yaml"]:
        message = failure(publish(server, name, URL, *BAD, check=False))[1]
        assert message.count("line 1: url: with its secret filled in") == 3
        assert "hunter" not in message and "29" not in message


def test_by_default_a_version_passes_with_its_secrets_or_with_its_placeholders(servers, schema):
    server = servers.start("serve", *key_flags(servers, KEY))
    assert publish(server, "a.yaml", URL, *GOOD, *schema(False, format="uri")).stderr == ""
    assert "not valid uri" in failure(publish(server, "a.yaml", URL, *BAD, check=False))[1]
    warning = publish(server, "a.yaml", URL, *schema(False, pattern=r"\$\{secret:")).stderr
    assert "with its secret filled in" in warning and "hunter" not in warning


def test_a_verdict_tells_nothing_of_a_secret_to_a_user_who_may_not_read_it(servers, schema, tmp_path, monkeypatch):
    def by_bob(**keywords):
        done = publish(server, "a.yaml", URL, *schema(**keywords), "--dry-run", "--user", "bob", check=False)
        return done.returncode, done.stderr

    server = servers.start("serve", *key_flags(servers, KEY))
    publish(server, "a.yaml", URL, *GOOD)
    enable_auth(server, tmp_path, bob="write-config * -n default")
    monkeypatch.setenv("QUORATE_PASSWORD", PASSWORD)
    code, warning = by_bob(pattern="hunter")
    assert code == 0 and "only the type" in warning
    assert by_bob(pattern="other") == (code, warning)
    assert "want integer" in by_bob(type="integer")[1]


def test_a_pattern_may_repeat_a_unicode_class(servers, schema):
    flags = schema(items={"pattern": r"^[\p{L}\w .-]{1,255}$"})
    content = f"url: [Zoë 2, a/b, {'é' * 255}, {'é' * 256}]"
    message = failure(publish(servers.start("serve"), "a.yaml", content, *flags, check=False))[1]
    assert [f"url[{index}]" in message for index in range(4)] == [False, True, False, True]
