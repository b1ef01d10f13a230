"""`quorate config`: export, import, history and rollback, on Quorate and on etcd."""

import json
import os

import pytest
from servers import QUORATE, run
from tcp_proxy import proxy


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture(scope="module")
def etcd(module_servers):
    return module_servers.start("etcd", "--heartbeat-interval=20", "--election-timeout=200")


@pytest.fixture(params=["server", "etcd"])
def either(request):
    return request.getfixturevalue(request.param)


def config(server, *arguments, **options):
    return json.loads(server.quorate("config", *arguments, "--output=json", **options).stdout)


def load(server, prefix, values, *flags):
    return config(server, "import", prefix, "-", *flags, stdin=json.dumps(values))


def failure(server, *arguments, stdin=""):
    done = server.quorate("config", *arguments, stdin=stdin, check=False)
    assert not done.stdout
    return done.returncode, done.stderr


def test_values_round_trip_and_neighbours_stay(server):
    values = {"": "", "a/b": "two\nlines\n", "größe": {"hex": "00ff"}, "looks-binary": '{"hex": "00"}'}
    server.quorate("put", "trip2/x", "1")
    lease = json.loads(server.etcdctl("lease", "grant", "600", "-w", "json").stdout)["ID"]
    server.etcdctl("put", "trip/lock", "1", f"--lease={lease:x}")
    server.quorate("put", "trip/", "the empty key")
    load(server, "trip", {"extra": 1})
    load(server, "trip", values, "--prune")
    assert config(server, "export", "trip/") == values
    stored = json.loads(server.quorate("get", "trip", "--prefix", "--output=json").stdout)
    expected = {f"trip/{key}": value for key, value in values.items()} | {"trip/lock": "1", "trip2/x": "1"}
    assert {row["key"]: row["value"] for row in stored} == expected
    assert load(server, "trip", values, "--prune")["changes"] == []
    assert "lock" not in [row["key"] for row in config(server, "history", "trip")]


def test_json_values_are_stored_as_typed(server):
    text = '\ufeff{"name": "shop", "big": 12345678901234567890.10, "none": null, "h": {"hex": "00"}}'
    config(server, "import", "typed", "-", "--json-values", stdin=text)
    expected = {"name": '"shop"', "big": "12345678901234567890.10", "none": "null", "h": '{"hex": "00"}'}
    assert config(server, "export", "typed") == expected
    exported = server.quorate("config", "export", "typed", "--json-values").stdout
    assert config(server, "import", "typed", "-", "--json-values", stdin=exported)["changes"] == []
    forgotten = server.quorate("config", "import", "typed", "-", stdin='{"name": "shop"}')
    assert "--json-values" in forgotten.stderr


def test_a_bad_file_writes_nothing(server):
    for text, reason in [
        ("", "JSON object"),
        ('{"a": 1, "a": 2}', "twice"),
        ('{"a": 1, "b": null}', "--prune"),
        ('{"a": {"hex": "f"}}', "hexadecimal"),
        ('{"a": 1} {"b": 2}', "line 1"),
        ('{"a": 1, "": 2}', "a key is empty"),
        ('{"a": 1, "__quorate/queue/jobs/open": ""}', "a key of a queue"),
    ]:
        code, message = failure(server, "import", "bad", "-", stdin=text)
        assert code == 2 and reason in message
    for command in ["export", "history", "rollback"]:
        assert failure(server, command, "bad")[0] == 6


def test_a_json_value_may_start_with_a_byte_order_mark(server):
    server.quorate("put", "marked/a", "\ufeff[1]")
    assert config(server, "export", "marked") == {"a": "\ufeff[1]"}
    assert config(server, "export", "marked", "--json-values") == {"a": [1]}
    assert load(server, "marked", {"a": [1]}, "--json-values")["changes"] == []


@pytest.mark.parametrize(("app", "flags"), [("fifo", []), ("ranked", ["--priority=1", "--name=a-b"])])
def test_queue_items_are_neither_deleted_nor_restored(server, app, flags):
    def refused(*arguments):
        code, message = failure(server, *arguments, stdin='{"a": 1}')
        return code == 2 and "a key of a queue" in message

    jobs = f"{app}/jobs"
    load(server, f"{app}/config", {"1234567890123456789": 1, "1234567890123456789-a": 1})
    server.quorate("queue", "put", jobs, "item", *flags)
    # As release 0.5.0 puts an item.
    server.quorate("put", f"{jobs}/1766793600000000000-694d77aa9e38260f", "item")
    for prefix in [app, jobs, f"{app}/__quorate"]:
        assert refused("import", prefix, "-", "--prune")
    assert refused("rollback", app) and refused("rollback", jobs)
    assert "cannot be imported" in server.quorate("config", "export", app).stderr
    assert server.quorate("queue", "take", jobs, "--timeout=0").stdout.strip() == "item"
    assert refused("rollback", jobs)


def test_a_dry_run_shows_the_diff_and_guards_the_import(server):
    first = load(server, "dry", {"text": "a\nb\nc", "gone": "\x1b[2J", "same": 1})["revision"]
    wanted = json.dumps({"text": "a\nB\nc", "same": 1})
    diff = server.quorate("config", "import", "dry", "-", "--prune", "--dry-run", stdin=wanted).stdout
    assert diff.splitlines()[:-1] == ["delete gone", r"  - \u{1b}[2J", "update text", "  - b", "  + B"]
    assert diff.endswith(f"--if-revision {first}\n")
    server.quorate("put", "elsewhere", "1")
    assert load(server, "dry", {"same": 1}, "--if-revision", first)["changes"] == []
    server.quorate("del", "dry/same")
    assert failure(server, "import", "dry", "-", "--if-revision", first, stdin=wanted)[0] == 8
    assert config(server, "export", "dry") == {"text": "a\nb\nc", "gone": "\x1b[2J"}


@pytest.mark.parametrize("change", [("put", "race/new", "1"), ("del", "race/a")])
def test_a_change_between_the_read_and_the_transaction_is_a_conflict(server, change):
    """A proxy makes the change when it sees the import's value."""
    load(server, "race", {"a": 1, "b": 1}, "--prune")

    def interfere(data):
        if b"imported-value" in data:
            server.quorate(*change)

    with proxy(server.client, on_data=interfere) as address:
        command = [QUORATE, "config", "import", "race", "-", "--request-timeout=60", f"--endpoints={address}"]
        importer = run(*command, stdin='{"b": "imported-value"}', check=False)
    assert importer.returncode == 8
    assert config(server, "export", "race")["b"] == "1"


def test_a_large_import_is_one_revision_or_is_rejected(either):
    for values, flag in [
        ({str(n): n for n in range(4097)}, "--max-txn-ops"),
        ({"a": "x" * 3_000_000}, "--max-request"),
    ]:
        for dry_run in [[], ["--dry-run"]]:
            code, message = failure(either, "import", "large", "-", *dry_run, stdin=json.dumps(values))
            assert code == 2 and flag in message
    revision = load(either, "large", {str(n): n for n in range(300)})["revision"]
    assert [row["revision"] for row in config(either, "history", "large")] == [revision] * 300


def test_history_and_rollback_reach_back_to_the_compaction(either):
    first = load(either, "past", {"a": 1, "b": {"hex": "ff"}})["revision"]
    second = load(either, "past", {"a": 2, "c": 3})["revision"]
    either.quorate("del", "past/b")
    either.quorate("put", "past2/x", "1")
    assert [
        tuple(row[field] for field in ("revision", "change", "key", "value"))
        for row in config(either, "history", "past", "--values", "--limit=2")
    ] == [
        (second + 1, "delete", "b", None),
        (second, "update", "a", "2"),
        (second, "add", "c", "3"),
    ]
    assert config(either, "rollback", "past")["changes"] == [{"change": "add", "key": "b"}]
    config(either, "rollback", "past", "--to", first)
    assert config(either, "export", "past") == {"a": "1", "b": {"hex": "ff"}}
    assert config(either, "export", "past", "--revision", second)["c"] == "3"
    assert failure(either, "rollback", "past", "--to", first - 1)[0] == 6

    either.etcdctl("compact", second)
    listed = either.quorate("config", "history", "past", "--output=json")
    assert min(row["revision"] for row in json.loads(listed.stdout)) == second
    assert f"before revision {second} is compacted" in listed.stderr
    code, message = failure(either, "rollback", "past", "--to", first)
    assert code == 1 and "compacted" in message


def test_a_user_who_may_only_read_can_review(servers):
    server = servers.start("quorate-etcd", "--bcrypt-cost=4")
    load(server, "app", {"a": 1})
    for line in [
        "user add root:root",
        "user grant-role root root",
        "user add reader:secret",
        "role add reader",
        "user grant-role reader reader",
        "role grant-permission reader read app/ --prefix",
        "auth enable",
    ]:
        server.etcdctl(*line.split())
    login = {"env": os.environ | {"QUORATE_USER": "reader", "QUORATE_PASSWORD": "secret"}}
    assert config(server, "history", "app", **login) == [{"revision": 2, "change": "add", "key": "a"}]
    diff = config(server, "import", "app", "-", "--dry-run", stdin='{"a": 2}', **login)
    assert diff["changes"] == [{"change": "update", "key": "a", "old": "1", "new": "2"}]
