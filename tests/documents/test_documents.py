"""Publishing, checking and reading documents, from the command line, the HTTP API and an SDK."""

import concurrent.futures
import contextlib
import http.client
import json

import pytest
import quorate
from canary import cli
from documents_support import KEY, await_listeners, config, failure, key_flags, publish, shown
from servers import QUORATE, run, until

SCHEMA = '{"properties": {"limit": {"type": "integer"}, "db": {"properties": {"pool": {"maximum": 9}}}}}'


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *key_flags(module_servers, KEY))


def states(server, name):
    return [(one["version"], one["state"]) for one in shown(server, "versions", name)]


def test_versions_keep_their_bytes_and_authors_through_a_compaction_and_a_deletion(server, tmp_path):
    content = "\ufeff# größe\r\nlimit:   10".encode()
    (file := tmp_path / "a.yaml").write_bytes(content)
    config(server, "publish", file, "-n", "shop", "--by", "ann", "--why", "first")
    assert "unchanged; version 1 is current" in config(server, "publish", file, "-n", "shop").stdout
    assert "-limit:   10" in publish(server, "shop/a.yaml", "limit: 20\n", "--dry-run").stdout
    publish(server, "shop/a.yaml", "limit: 20\n", "--if-version", 1)
    assert failure(publish(server, "shop/a.yaml", "limit: 30\n", "--if-version", 1, check=False))[0] == 8
    cli(server, "put", "k", "v")
    cli(server, "compact", "2")
    assert "+limit: 20" in config(server, "diff", "shop/a.yaml").stdout

    with quorate.Client(server.client, namespace="shop") as client, client.config("a.yaml", document=True) as live:
        config(server, "revert", "shop/a.yaml", "--wait")
        assert (live["limit"], live.snapshot().revision) == (b"10", 3)
        config(server, "delete", "shop/a.yaml", "--yes")
        until("the values are stale", lambda: live.freshness.state == "stale")
        assert live["limit"] == b"10" and "is deleted" in str(live.freshness.error)
        with pytest.raises(quorate.NotFoundError):
            client.config("a.yaml", document=True)
        config(server, "revert", "shop/a.yaml", "--wait")
        assert live.freshness.state == "live"

    assert states(server, "shop/a.yaml") == [(4, "current"), (3, "replaced"), (2, "replaced"), (1, "replaced")]
    assert shown(server, "versions", "shop/a.yaml")[-1]["author"].items() >= {"by": "ann", "why": "first"}.items()
    config(server, "pull", tmp_path / "out", "-n", "shop")
    assert (tmp_path / "out/a.yaml").read_bytes() == content
    config(server, "delete", "shop/a.yaml", "--purge")
    assert failure(config(server, "versions", "shop/a.yaml", check=False))[0] == 6


def test_a_change_is_checked_in_every_document_that_inherits_it_and_a_push_is_atomic(server, tmp_path):
    (schema := tmp_path / "schema.json").write_text(SCHEMA)
    publish(server, "team/base.yaml", "db: {host: a, pool: 4}\n")
    publish(server, "team/app.yaml", "limit: 7\n", "--inherit", "base.yaml", "--schema", schema)
    for name, content, code, message in [
        ("team/app.yaml", "# 7\nlimit: 7x\n", 2, "team/app.yaml: line 2: limit: want integer, but got string"),
        ("team/app.yaml", "a: 1\n b: 2\n", 2, "team/app.yaml: line 2: "),
        ("team/app.yaml", "\n\n[", 2, "line "),
        ("team/base.yaml", "db:\n  pool: 10\n", 1, "team/app.yaml: in team/base.yaml, line 2: db.pool: must be <=9"),
        ("team/plain", "x", 2, "--format"),
    ]:
        exit_code, text = failure(publish(server, name, content, check=False))
        assert (exit_code, message in text) == (code, True), text
    assert "would break" in failure(config(server, "delete", "team/base.yaml", check=False))[1]

    with quorate.Client(server.client) as client, client.config("team/app.yaml", document=True, json=True) as live:
        assert dict(live.snapshot()) == {"db.host": "a", "db.pool": 4, "limit": 7}
        config(server, "pull", directory := tmp_path / "team", "-n", "team")
        (directory / "base.yaml").write_text("db: {host: b, pool: 10}\n")
        (directory / "new.toml").write_text("a = 1\n")
        failure(config(server, "push", directory, "-n", "team", check=False))
        assert [one["current"]["version"] for one in shown(server, "list", "-n", "team")] == [1, 1]
        (directory / "app.yaml").write_text("db: {pool: 5}\n")
        pushed = config(server, "push", directory, "-n", "team", "--wait").stdout
        assert "team/base.yaml: version 2 is in force at 1 of 1 listeners" in pushed
        assert dict(live.snapshot()) == {"db.host": "b", "db.pool": 5}
    assert config(server, "get", "team/app.yaml", "--effective").stdout == "db:\n  host: b\n  pool: 5\n"


def test_a_draft_needs_another_persons_approval_and_overwrites_no_later_version(server):
    publish(server, "draft.json", '{"n": 1}')
    publish(server, "draft.json", '{"n": 2}', "--draft")
    publish(server, "draft.json", '{"n": 3}')
    assert failure(config(server, "release", "draft.json", "--steps", 100, check=False))[0] == 8

    config(server, "require-approval", "draft.json")
    assert "--draft" in failure(publish(server, "draft.json", '{"n": 4}', check=False))[1]
    publish(server, "draft.json", '{"n": 4}', "--draft", "--by", "ann")
    assert "another user" in failure(config(server, "approve", "draft.json", 4, "--by", "ann", check=False))[1]
    config(server, "approve", "draft.json", 4, "--by", "bob")
    publish(server, "draft.json", '{"n": 5}', "--draft", "--by", "ann")
    assert "not approved" in failure(config(server, "release", "draft.json", "--steps", 100, check=False))[1]
    assert failure(config(server, "approve", "draft.json", 4, "--by", "bob", check=False))[0] == 8
    config(server, "approve", "draft.json", 5, "--by", "bob")
    assert "no listener" in failure(config(server, "release", "draft.json", check=False))[1]
    config(server, "release", "draft.json", "--steps", 100)
    assert states(server, "draft.json") == [(5, "current"), (3, "replaced"), (1, "replaced")]


def test_a_secret_reaches_programs_and_nothing_else(server, tmp_path, monkeypatch):
    def check(values):
        if values.get("n") == b"3":
            raise ValueError(f"cannot log in with {values['db.url']!r}")

    content = "db:\n  url: pg://shop:${{secret:password}}@db\nn: {}\n".format
    assert "line 2: the secret password has no value" in failure(publish(server, "s.yaml", content(1), check=False))[1]
    given = "--secret", "password=env:PASSWORD"
    monkeypatch.setenv("PASSWORD", "first-hunter")
    publish(server, "s.yaml", content(1), *given)
    assert "unchanged" in publish(server, "s.yaml", content(1), *given).stdout
    with quorate.Client(server.client, cache_dir=tmp_path / "cache") as client:
        live = client.config("s.yaml", document=True, validator=check)
        monkeypatch.setenv("PASSWORD", 'second: "hunter"')
        config(server, "publish", "--name", "s.yaml", *given, "--wait")
        assert live["db.url"] == b'pg://shop:second: "hunter"@db'
        rejected = publish(server, "s.yaml", content(3), "--wait", check=False)
        assert failure(rejected)[0] == 11 and "quotes a secret" in rejected.stderr

    assert config(server, "diff", "s.yaml", "--to", 2).stdout == "secret password: changed\n"
    cli(server, "snapshot", "save", tmp_path / "backup.db")
    texts = [config(server, command, "s.yaml", "--output=json").stdout for command in ("get", "versions", "status")]
    texts += [rejected.stdout, rejected.stderr, cli(server, "audit").stdout, server.output()]
    assert "hunter" not in "".join(texts)
    files = [file for root in (tmp_path, server.data) for file in root.rglob("*") if file.is_file()]
    assert not any(file.suffix == ".config" for file in files)
    assert [file for file in files if b"hunter" in file.read_bytes()] == []


def test_a_long_poll_ends_with_the_change_and_reports_the_readers_verdict(server):
    def read(query=""):
        status, text = server.http(f"/v1/configs/poll.properties/content?{query}")
        return json.loads(text) if status == 200 else status

    assert read() == 404
    assert server.http("/v1/configs/poll.properties", '{"content": "a.b = 1"}', method="PUT")[0] == 200
    first = read()
    assert (first["content"], read("values=true")["values"]) == ("a.b = 1", {"a.b": "1"})
    assert read(f"index={first['index']}&wait=1ms") == {"index": first["index"], "changed": False, "stale": False}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        polling = pool.submit(read, f"index={first['index']}&listener=web-1&wait=50s")
        await_listeners(server, "poll.properties", 1)
        publish(server, "poll.properties", "a.b = 2")
        second = polling.result()
    read(f"index={second['index']}&listener=web-1&wait=0s&rejected=too+large")
    [listener] = shown(server, "status", "poll.properties")["listeners"]
    assert (listener["host"], listener["version"], listener["rejection"]) == ("web-1", 2, "too large")
    assert read("wait=1s") == read("index=xyz") == read("index=0&wait=11m") == 400


def test_a_file_is_kept_current_and_gets_its_content_back_if_the_command_fails(server, servers, tmp_path):
    file, loaded = tmp_path / "site.conf", tmp_path / "loaded"
    publish(server, "site.conf", "good 1", "--format", "text")
    command = QUORATE, "config", "watch", "site.conf", file, "--endpoints", server.url
    run(*command, "--once")
    assert file.read_text() == "good 1"
    file.chmod(0o640)
    watcher = servers.spawn("watch", *command, "--", "sh", "-c", f"grep good {file} >> {loaded}")
    await_listeners(server, "site.conf", 1)
    publish(server, "site.conf", "good 2", "--wait")
    assert "exit status: 1" in failure(publish(server, "site.conf", "bad", "--wait", check=False))[1]
    # The command runs on the former content after each of two attempts.
    assert loaded.read_text().startswith("good 1\n" + 3 * "good 2\n")
    file.unlink()
    until("the file is restored", lambda: file.exists() and file.read_text() == "good 2")
    assert file.stat().st_mode & 0o777 == 0o640
    assert watcher.stop() == 0


def test_a_watch_outlasts_a_passing_failure_and_writes_a_mounted_file(server, servers, tmp_path):
    file, mounted, broken = tmp_path / "mounted.txt", tmp_path / "outside", tmp_path / "broken"
    for path in file, mounted, broken:
        path.write_text("a longer text")
    publish(server, file.name, "one")
    command = QUORATE, "config", "watch", file.name, file, "--endpoints", server.url, "--", "test", "!", "-e", broken
    if run("unshare", "-rm", "true", check=False).returncode == 0:
        command = "unshare", "-rm", "sh", "-c", f'mount --bind {mounted} {file} && exec "$@"', "sh", *command
    else:
        mounted = file
    watcher = servers.spawn("passing", *command)
    watcher.until("it is rejected", lambda: shown(server, "status", file.name)["rejected"] == 1)
    broken.unlink()
    await_listeners(server, file.name, 1)
    assert mounted.read_text() == "one"


def test_a_watch_that_was_killed_neither_counts_nor_confirms_what_its_command_has_not_passed(server, servers, tmp_path):
    file = tmp_path / "killed.yaml"
    publish(server, file.name, "good: 1")
    command = QUORATE, "config", "watch", file.name, file, "--endpoints", server.url, "--listener", "web-1", "--"
    servers.spawn("killed", *command, "sh", "-c", f"grep -q good {file} || kill -9 $PPID")
    await_listeners(server, file.name, 1)
    publish(server, file.name, "bad: 1")
    until("the file is replaced", lambda: file.read_text() == "bad: 1")
    servers.spawn("restarted", *command, "grep", "-q", "good", file)
    until("the version is rejected", lambda: shown(server, "status", file.name)["rejected"] == 1)
    assert "in force at 1 of 1" in publish(server, file.name, "good: 2", "--wait").stdout


def test_a_reader_that_breaks_off_its_long_poll_has_left(server):
    publish(server, "left.yaml", "n: 1")
    path = "/v1/configs/left.yaml/content"
    index = json.loads(server.http(path)[1])["index"]
    with contextlib.closing(http.client.HTTPConnection(server.client)) as connection:
        connection.request("GET", f"{path}?index={index}&listener=web-1&wait=10m")
        await_listeners(server, "left.yaml", 1)
    # Sooner than a reader whose poll has ended, and which may come back.
    until("it has left", lambda: shown(server, "status", "left.yaml")["total"] == 0, timeout=12)


def test_a_revert_keeps_the_schema_unless_it_is_forced(server, tmp_path):
    (schema := tmp_path / "schema.json").write_text(SCHEMA)
    publish(server, "kept.yaml", "limit: many")
    publish(server, "kept.yaml", "limit: 4")
    publish(server, "kept.yaml", "limit: 5", "--schema", schema)
    config(server, "revert", "kept.yaml")
    assert "want integer" in failure(publish(server, "kept.yaml", "limit: 7x", check=False))[1]
    assert "--force" in failure(config(server, "revert", "kept.yaml", "--to", 1, check=False))[1]
    config(server, "revert", "kept.yaml", "--to", 1, "--force")
    assert config(server, "get", "kept.yaml").stdout == "limit: many"


def test_pull_and_push_overwrite_no_change_of_the_other_side(server, tmp_path):
    def sync(command, *flags):
        return config(server, command, tmp_path, "-n", "git", *flags, check=False).returncode

    def contents():
        return [(tmp_path / name).read_text() for name in ("a.yaml", "b.yaml")]

    for name in "git/a.yaml", "git/b.yaml":
        publish(server, name, "n: 1")
    assert sync("pull") == 0
    (tmp_path / "a.yaml").write_text("n: edited")
    publish(server, "git/b.yaml", "n: hotfix")
    assert (sync("push"), sync("pull"), contents()) == (8, 0, ["n: edited", "n: hotfix"])
    (tmp_path / "b.yaml").write_text("n: pushed")
    assert sync("push") == 0
    (tmp_path / "b.yaml").write_text("n: pushed again")
    assert sync("push") == 0

    (tmp_path / "b.yaml").write_text("n: mine")
    for name in "git/a.yaml", "git/b.yaml":
        publish(server, name, "n: theirs")
    assert (sync("pull"), contents()) == (8, ["n: edited", "n: mine"])
    assert (sync("pull", "--overwrite"), contents()) == (0, ["n: theirs", "n: theirs"])
    publish(server, "git/b.yaml", "n: later")
    assert sync("push", "--overwrite") == 0
    assert config(server, "get", "git/b.yaml").stdout == "n: theirs"


@pytest.mark.parametrize("prefix", ["both.yaml", "document://both.yaml"])
def test_without_the_option_every_name_is_a_prefix(server, prefix):
    publish(server, "both.yaml", "n: 1")
    with quorate.Client(server.client) as client, client.config(prefix) as live:
        assert dict(live.snapshot()) == {}
        client.put(f"{prefix}/db/url", "one")
        until("the key arrives", lambda: dict(live.snapshot()) == {"db/url": b"one"})


def test_a_revert_can_name_the_version_that_it_replaces(server):
    for number in 1, 2, 3:
        publish(server, "compared.yaml", f"n: {number}")
    assert failure(config(server, "revert", "compared.yaml", "--if-version", 2, check=False))[0] == 8
    config(server, "revert", "compared.yaml", "--if-version", 3, "--to", 1)
    assert config(server, "get", "compared.yaml").stdout.strip() == "n: 1"
