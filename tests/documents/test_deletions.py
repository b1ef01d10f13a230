"""A deletion names the programs that still listen, and every way back restores the whole document."""

import json

import pytest
import quorate
from canary import FAST
from documents_support import KEY, QUICK, Fleet, await_listeners, config, failure, key_flags, publish, shown
from migration_support import Nacos, cluster
from servers import typed

SCHEMA = '{"properties": {"limit": {"type": "integer"}}}'
#: JSON, although the name app.yaml suggests another format.
CONTENT = '{"limit": 1, "password": "${secret:password}"}'


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *FAST, *key_flags(module_servers, KEY))


@pytest.fixture
def space(request, monkeypatch):
    """A namespace of the test's own, which its commands use."""
    name = f"n{abs(hash(request.node.name))}"
    monkeypatch.setenv("QUORATE_NAMESPACE", name)
    return name


@pytest.fixture
def push(server, tmp_path_factory):
    def push(files, *flags, **options):
        directory = tmp_path_factory.mktemp("push")
        for name, content in files.items():
            (directory / name).write_text(content)
        return config(server, "push", directory, *flags, **options)

    return push


def send(server, method, path, body):
    status, text = server.http(path, json.dumps(body), method=method, headers={"Content-Type": "application/json"})
    return status, json.loads(text)


def live(server):
    return {one["name"] for one in shown(server, "list") if one["current"]}


def logged(server, name):
    """The server's warnings about the listeners of deleted documents."""
    return [line for line in server.output().splitlines() if "deleted document still has" in line and name in line]


def test_a_deletion_names_the_listeners_of_the_document_and_of_its_heirs(server):
    publish(server, "base.yaml", "n: 1")
    publish(server, "cart.yaml", "m: 1", "--inherit", "base.yaml")
    with Fleet([server], "cart", 2):
        server.http("/v1/configs/base.yaml/content?listener=web-1")
        named = "3 listeners (1 on web-1; 2 of default/cart on "
        for flags in [], ["--purge"]:
            done = config(server, "delete", "base.yaml", "--force", "--fail-if-in-use", *flags, check=False)
            assert done.returncode == 8 and named in done.stderr and "through default/cart.yaml" in done.stderr
        for action in "delete", "purge":
            path = f"/v1/configs/base.yaml/actions/{action}"
            status, error = send(server, "POST", path, {"force": True, "fail_if_in_use": True})
            assert status == 409 and named in str(error)
        code, screen = typed(server, "n", "config", "delete", "base.yaml", "--force")
        assert code == 1 and named in screen.split("Continue?")[0]
        assert failure(config(server, "delete", "cart.yaml", check=False))[0] == 8
        assert live(server) == {"base.yaml", "cart.yaml"}

        for delete in (
            lambda: config(server, "delete", "cart.yaml", "--yes").stderr,
            lambda: shown(server, "delete", "cart.yaml", "--yes")["warnings"][0],
            lambda: send(server, "POST", "/v1/configs/cart.yaml/actions/delete", {})[1]["warnings"][0],
            lambda: typed(server, "y", "config", "delete", "cart.yaml")[1],
            lambda: typed(server, "n", "config", "delete", "cart.yaml", "--yes")[1],
        ):
            assert delete().count("2 listeners (2 of default/cart on ") == 1
            assert live(server) == {"base.yaml"}
            config(server, "revert", "cart.yaml")
    await_listeners(server, "cart.yaml", 0)
    code, screen = typed(server, "n", "config", "delete", "cart.yaml", "--fail-if-in-use")
    assert code == 0 and "listener" not in screen


def test_each_member_logs_its_listeners_of_a_document_that_nacos_deletes(servers):
    first, second = cluster(servers, 2)
    for name in "unused.yaml", "cart.yaml":
        publish(first, name, "n: 1")
    with Fleet([second], "cart", 2):
        publish(first, "cart.yaml", "n: 2")
        for name in "unused.yaml", "cart.yaml":
            Nacos(first.nacos).text("DELETE", "v1/cs/configs", dataId=name, group="DEFAULT_GROUP")
        (line,) = second.until("the listeners are logged", lambda: logged(second, ".yaml"))
    assert "document=cart.yaml" in line and "listeners=2" in line and "2 of default/cart on " in line
    assert not logged(first, ".yaml")


def test_a_member_that_does_not_respond_may_have_listeners(servers):
    first, _, last = servers.cluster("serve", 3)
    publish(first, "a.yaml", "n: 1")
    last.kill()
    code, message = failure(config(first, "delete", "a.yaml", "--fail-if-in-use", check=False))
    assert code == 8 and "did not respond" in message


@pytest.mark.parametrize("steps", [(), ("--steps", 50, *QUICK)])
def test_pruning_names_the_listeners(server, space, push, steps, tmp_path):
    push({"used.yaml": "n: 1", "unused.yaml": "n: 1", "kept.yaml": "n: 1"})
    with (
        quorate.Client(server.client, namespace=space) as client,
        client.config("used.yaml", document=True),
        client.config("kept.yaml", document=True),
    ):
        files, flags = {"kept.yaml": "n: 2"}, ("--prune", *steps)
        assert failure(push(files, *flags, "--fail-if-in-use", check=False))[0] == 8
        done = push(files, "--prune", "--dry-run", "--fail-if-in-use", check=False)
        assert done.returncode == 8 and "+n: 2" in done.stdout
        (tmp_path / "kept.yaml").write_text("n: 2")
        assert typed(server, "", "config", "push", tmp_path, "--prune")[0] == 1
        assert [one["current"]["version"] for one in shown(server, "list")] == [1, 1, 1]

        done = push(files, *flags, "--yes", "--output", "json")
        assert f"{space}/used.yaml: it still has 1 listener" in done.stderr and "unused" not in done.stderr
        changes = [json.loads(line) for line in done.stdout.splitlines()]
        assert [one["name"] for one in changes if one.get("warnings")] == ["used.yaml"]
        server.until("the listener is logged", lambda: logged(server, f"{space}/used.yaml"))
    assert live(server) == {"kept.yaml"}


@pytest.fixture
def whole(server, space):
    """Publishes app.yaml with every setting, and returns a function that reads all of it."""
    publish(server, "base.json", '{"pool": 2}')
    settings = {"format": "json", "inherits": ["base.json"], "schema": SCHEMA, "secrets": {"password": "hunter2"}}
    assert send(server, "PUT", f"/v1/configs/app.yaml?namespace={space}", {"content": CONTENT} | settings)[0] == 200

    def read():
        source = shown(server, "get", "app.yaml")
        settings = {name: source["version"][name] for name in ("format", "inherits", "secrets")}
        return settings | {"schema": source["schema"], "text": config(server, "get", "app.yaml", "--effective").stdout}

    return read


def test_every_way_back_restores_the_whole_document(server, space, push, whole):
    def through_a_draft():
        publish(server, "app.yaml", CONTENT, "--draft")
        config(server, "release", "app.yaml")

    before, files = whole(), {"app.yaml": CONTENT, "base.json": '{"pool": 2}'}
    assert json.loads(before["text"]) == {"pool": 2, "limit": 1, "password": "hunter2"}
    path = f"/v1/configs/app.yaml{{}}?namespace={space}"
    for restore in (
        lambda: config(server, "revert", "app.yaml"),
        lambda: config(server, "revert", "app.yaml", "--to", 1),
        lambda: send(server, "POST", path.format("/actions/revert"), {}),
        lambda: publish(server, "app.yaml", CONTENT, "--if-version", 0),
        lambda: config(server, "publish", "--name", "app.yaml"),
        lambda: send(server, "PUT", path.format(""), {"content": CONTENT}),
        lambda: push(files, "--yes"),
        through_a_draft,
    ):
        config(server, "delete", "app.yaml")
        restore()
        assert whole() == before

    # The heir's name comes before that of its parent.
    push({"other.yaml": "n: 1"}, "--prune", "--yes")
    assert "gets back the schema and parents and secrets and format json" in push(files, "--prune", "--yes").stderr
    assert whole() == before


def test_a_push_that_fails_or_is_replaced_leaves_the_pruned_document_whole(server, space, push, whole):
    before, held = whole(), ("--prune", "--yes", "--steps", 50, "--hold", "1h")
    push({"other.yaml": "n: 1"})
    server.http(f"/v1/configs/other.yaml/content?namespace={space}&listener=web-1")
    assert "when the release succeeds" in push({"other.yaml": "n: 2"}, *held).stdout
    config(server, "abort", "other.yaml")
    assert whole() == before
    push({"other.yaml": "n: 3"}, *held)
    push({"other.yaml": "n: 1", "app.yaml": CONTENT, "base.json": '{"pool": 2}'}, "--prune", "--yes")
    assert whole() == before


def test_a_new_content_under_a_deleted_name_starts_anew_unless_it_needs_the_former_settings(server, push, whole):
    before, anew = whole(), {"schema": "", "inherits": [], "format": "yaml", "secrets": []}
    for content, warning, changed in (
        ('{"limit": 2}', "without the schema and parents and format json", anew),
        (CONTENT.replace("1", "2"), "gets back the schema and parents and secrets", {}),
    ):
        config(server, "delete", "app.yaml")
        assert warning in publish(server, "app.yaml", content).stderr
        assert whole() | {"text": ""} == before | changed | {"text": ""}
        config(server, "revert", "app.yaml", "--to", 1)

    config(server, "delete", "app.yaml")
    assert "want integer" in failure(publish(server, "app.yaml", CONTENT.replace("1", '"x"'), check=False))[1]
    assert "this push deletes a parent" in push({"app.yaml": CONTENT}, "--prune", "--yes").stderr
    assert whole().items() >= {"inherits": [], "schema": SCHEMA, "secrets": ["password"]}.items()
    config(server, "delete", "app.yaml", "--purge")
    assert publish(server, "app.yaml", "limit: many").stderr == ""


def test_a_revert_after_a_rollback_says_that_the_bad_version_is_gone(server, space):
    def refuse_13(values):
        if values["n"] == 13:
            raise ValueError("unlucky")

    def roll_back():
        assert failure(publish(server, "a.yaml", "n: 13", "--steps", 50, *QUICK, check=False))[0] == 11

    publish(server, "a.yaml", "n: 1")
    with (
        quorate.Client(server.client, namespace=space) as client,
        client.config("a.yaml", document=True, json=True, validator=refuse_13),
    ):
        roll_back()
        assert "version 2 was rolled back and is gone" in failure(config(server, "revert", "a.yaml", check=False))[1]
        publish(server, "a.yaml", "n: 3", "--wait")
        roll_back()
        warning = "version 4 was rolled back and is gone already; this revert brings back version 1 in place of"
        code, screen = typed(server, "n", "config", "revert", "a.yaml")
        assert code == 1 and warning in screen.split("Continue?")[0]
        done = config(server, "revert", "a.yaml", "--wait", "--yes")
        assert done.stderr.count(warning) == 1 and "version 5 is current" in done.stdout
        roll_back()
        _, document = send(server, "POST", f"/v1/configs/a.yaml/actions/revert?namespace={space}", {})
        assert "version 6 was rolled back and is gone already" in document["warnings"][0]
    assert "gone already" not in config(server, "revert", "a.yaml").stderr
