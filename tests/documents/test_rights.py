"""The rights on documents, their secrets and their approval."""

import pytest
import quorate
from documents_support import KEY, config, failure, key_flags, publish, shown
from edge_support import PASSWORD, enable_auth
from servers import TIMEOUT, until


def test_each_user_gets_what_its_rights_allow_and_loses_it_with_them(servers, tmp_path, monkeypatch):
    server = servers.start("serve", *key_flags(servers, KEY))
    enable_auth(
        server,
        tmp_path,
        ann="write-config,secrets * -n shop",
        bob="write_config * -n shop",
        app="read-config * -n shop",
        ops="discover,register,operate * --all-namespaces",
        team="write-config * -n team",
    )
    monkeypatch.setenv("QUORATE_PASSWORD", PASSWORD)

    def by(user):
        return "--user", user

    def denied(done):
        return "permission denied" in failure(done)[1]

    publish(server, "shop/a.yaml", "n: 1", *by("bob"))
    assert denied(publish(server, "shop/a.yaml", "n: 2", *by("app"), check=False))
    assert denied(config(server, "get", "shop/a.yaml", *by("ops"), check=False))
    assert shown(server, "list", "-n", "*", *by("team")) == []
    assert denied(publish(server, "team/a.yaml", "m: 1", "--inherit", "shop/a.yaml", *by("team"), check=False))

    with quorate.Client(server.client, user="app", password=PASSWORD, request_timeout=TIMEOUT) as client:
        live = client.config("shop/a.yaml", document=True)
        secret = "shop/a.yaml", "n: ${secret:s}", "--secret", "s=env:QUORATE_PASSWORD"
        assert denied(publish(server, *secret, *by("bob"), check=False))
        code, message = failure(publish(server, *secret, *by("ann"), "--wait", check=False))
        assert code == 11 and 'user "app" lacks the secrets right' in message and live["n"] == b"1"
        assert denied(config(server, "get", "shop/a.yaml", "--effective", *by("bob"), check=False))
        server.quorate("role", "grant-service", "app", "read-config,secrets", "*", "-n", "shop", *by("root"))
        until("the secret arrives", lambda: live["n"] == PASSWORD.encode())
        server.quorate("role", "revoke-service", "app", "*", "-n", "shop", *by("root"))
        until("the listener is denied", lambda: isinstance(live.freshness.error, quorate.PermissionDeniedError))
        with pytest.raises(quorate.PermissionDeniedError):
            client.config("shop/a.yaml", document=True)

    config(server, "require-approval", "shop/a.yaml", *by("bob"))
    publish(server, "shop/a.yaml", "n: 3", "--draft", *by("bob"))
    failure(config(server, "approve", "shop/a.yaml", 3, "--by", "ann", *by("bob"), check=False))
    assert denied(config(server, "require-approval", "shop/a.yaml", "--off", *by("bob"), check=False))
    assert denied(config(server, "delete", "shop/a.yaml", "--purge", *by("bob"), check=False))
    config(server, "approve", "shop/a.yaml", 3, *by("ann"))
    config(server, "release", "shop/a.yaml", "--steps", 100, *by("bob"))
    newest = shown(server, "versions", "shop/a.yaml", *by("bob"))[0]
    assert (newest["state"], newest["author"]["user"], newest["approval"]["user"]) == ("current", "bob", "ann")


def test_an_earlier_version_needs_the_rights_on_its_former_parent_and_its_secrets(servers, tmp_path, monkeypatch):
    server = servers.start("serve", *key_flags(servers, KEY))
    monkeypatch.setenv("S", "x")
    publish(server, "team/base.yaml", "n: 1")
    publish(server, "shop/heir.yaml", "m: 1", "--inherit", "team/base.yaml")
    publish(server, "shop/secret.yaml", "n: 1\nm: ${secret:s}", "--secret", "s=env:S")
    for name in "shop/heir.yaml", "shop/secret.yaml":
        publish(server, name, "n: 7x", "--inherit", "")
    enable_auth(server, tmp_path, app="read-config * -n shop")

    def read(user, name):
        with quorate.Client(server.client, user=user, password=PASSWORD, request_timeout=TIMEOUT) as client:
            return client.config(name, document=True, validator=lambda values: int(values["n"]))["n"]

    for name in "shop/heir.yaml", "shop/secret.yaml":
        with pytest.raises(quorate.FailedPreconditionError):
            read("app", name)
        assert read("root", name) == b"1"
