"""A push is released and undone whole, and a directory can be the source of truth."""

import contextlib
import json
import tempfile
from pathlib import Path

import pytest
from canary import FAST, leader_of
from documents_support import QUICK, Fleet, await_listeners, config, failure, publish, shown
from edge_support import PASSWORD, enable_auth
from servers import until

HELD = ("--steps", 50, "--hold", "1h")


@pytest.fixture
def server(servers):
    return servers.start("serve", *FAST)


def push(server, *flags, code=0, **files):
    """Pushes a fresh checkout, in which NAME.yaml has the value `n`."""
    with tempfile.TemporaryDirectory() as directory:
        for name, value in files.items():
            Path(directory, f"{name}.yaml").write_text(f"n: {value}")
        done = config(server, "push", directory, *flags, check=False)
    assert done.returncode == code, done.stderr
    return done


def current(server):
    names = [one["name"] for one in shown(server, "list") if one["current"]]
    paths = {name: f"/v1/configs/{name.replace('/', '%2F')}/content" for name in names}
    contents = {name: json.loads(server.http(path)[1])["content"] for name, path in paths.items()}
    return {name.removesuffix(".yaml"): int(content.removeprefix("n: ")) for name, content in contents.items()}


def releasing(server):
    return {one["name"]: one["release"]["rollout"]["percent"] for one in shown(server, "list") if one["releasing"]}


def refuse_13(values):
    if values["n"] == 13:
        raise ValueError("unlucky")


@contextlib.contextmanager
def programs(*members):
    """Six programs that read a.yaml and b.yaml. Yields a function that waits until they have these pairs of values."""
    with Fleet(members, "a", 6) as fleet:
        pairs = [
            (fleet.configs[address], client.config("b.yaml", document=True, json=True, validator=refuse_13))
            for address, client in fleet.clients.items()
        ]
        await_listeners(members[0], "b.yaml", 6)
        yield lambda *wanted: until(f"they have {wanted}", lambda: {(a["n"], b["n"]) for a, b in pairs} == {*wanted})


def test_whatever_ends_one_document_ends_the_whole_push(server):
    first = {"a": 1, "b": 1, "unread": 1, "old": 1}
    push(server, **first)
    with programs(server) as have:
        assert "b.yaml of the same push" in push(server, *QUICK, "--prune", a=2, b=13, unread=2, code=11).stderr
        have((1, 1))
        assert (current(server), releasing(server)) == (first, {})

        push(server, "--steps", "30,60", "--hold", "1h", "--prune", a=3, b=3, unread=3)
        have((1, 1), (3, 3))
        config(server, "promote", "b.yaml")
        assert releasing(server) == {"a.yaml": 60, "b.yaml": 60, "unread.yaml": 60}
        config(server, "abort", "unread.yaml")
        have((1, 1))
        assert (current(server), releasing(server)) == (first, {})

        push(server, *QUICK, "--prune", a=4, b=4, unread=4)
        have((4, 4))
        assert current(server) == {"a": 4, "b": 4, "unread": 4}


def test_a_document_that_passes_waits_for_one_without_a_verdict(server):
    push(server, a=1, b=1)
    with Fleet([server], "a", 2):
        # This listener never confirms a version.
        server.http("/v1/configs/b.yaml/content?listener=mute")
        push(server, *QUICK, "--steps", 50, "--max-wait", "2s", a=2, b=2, code=12)
        assert releasing(server) == {"a.yaml": 50, "b.yaml": 50}
        config(server, "promote", "a.yaml", "--full")
        assert current(server) == {"a": 2, "b": 2}


def test_a_later_push_replaces_one_in_release(server, tmp_path):
    push(server, a=1, b=1, old=1)
    config(server, "pull", stale := tmp_path / "stale")
    with programs(server) as have:
        push(server, *HELD, "--prune", a=2, b=2)
        assert "a.yaml: unchanged; version 2" in push(server, *HELD, "--prune", a=2, b=2).stdout
        # None of these replaces it.
        config(server, "push", stale)
        push(server, "--skip-busy", a=1, b=1, code=8)
        assert "ends the release of version 2" in push(server, "--dry-run", a=1, b=1).stderr
        assert len(releasing(server)) == 2

        assert "takes that release's steps" in push(server, "--fail-on-drift", a=2, b=3, old=1).stderr
        have((1, 1), (2, 3))
        push(server, *QUICK, a=1, b=1, old=1)
        have((1, 1))
        assert (current(server), releasing(server)) == ({"a": 1, "b": 1, "old": 1}, {})


def test_a_new_leader_rolls_the_whole_push_back(servers):
    members = servers.cluster("serve", 3, *FAST)
    leader = leader_of(members)
    others = [member for member in members if member is not leader]
    push(leader, a=1, b=1)
    with Fleet(others, "a", 2) as fleet, Fleet(others, "b", 1):
        push(leader, "--select", "zone=zone-1", "--hold", "1h", a=2, b=2)
        until("one has it", lambda: fleet.having(2))
        leader.kill()
        server, path = leader_of(others), "/v1/configs/b.yaml/content?listener=late&zone=zone-1"
        index = json.loads(server.http(path)[1])["index"]
        server.http(f"{path}&index={index}&rejected=no")
        until("none has it", lambda: not fleet.having(2))
        assert (current(server), releasing(server)) == ({"a": 1, "b": 1}, {})


def test_the_owner_of_one_document_can_stop_a_push_and_not_advance_it(server, tmp_path, monkeypatch):
    push(server, a=1, b=1)
    server.http("/v1/configs/a.yaml/content?listener=one")
    push(server, *HELD, a=2, b=2)
    enable_auth(server, tmp_path, ann="write-config b.yaml")
    monkeypatch.setenv("QUORATE_PASSWORD", PASSWORD)
    monkeypatch.setenv("QUORATE_USER", "ann")
    assert "permission denied" in failure(config(server, "promote", "b.yaml", "--full", check=False))[1]
    assert "all 2 documents" in config(server, "abort", "b.yaml").stderr


def test_drift_is_what_did_not_come_from_the_directory(server):
    push(server, edited=1, deleted=1, dropped=1, own=1)
    publish(server, "edited.yaml", "n: 9", "--by", "ann", "--why", "hotfix")
    publish(server, "default/in/.hidden.yaml", "n: 1")
    config(server, "delete", "deleted.yaml", "--by", "bob")
    files, before = {"edited": 1, "deleted": 1, "own": 2, ".env": 1}, current(server)
    for flags, code in (["--dry-run"], 0), (["--dry-run", "--fail-on-drift"], 8), (["--fail-on-drift"], 8):
        report = push(server, *flags, code=code, **files).stderr
        assert "edited.yaml: edited elsewhere, in version 2 by ann: hotfix" in report
        assert "deleted.yaml: deleted elsewhere by bob" in report and "dropped.yaml: has no file" in report
        assert "skipped .env.yaml" in report and "own.yaml" not in report
    assert "dropped.yaml: dry run: would be deleted" in push(server, "--dry-run", "--prune", **files).stdout
    assert current(server) == before

    push(server, "--fail-on-drift", "--prune", edited=9, own=2)
    assert current(server) == {"in/.hidden": 1, "edited": 9, "own": 2}
    push(server, "--fail-on-drift", edited=10, own=2, dropped=2)
    config(server, "revert", "own.yaml")
    push(server, "--fail-on-drift", edited=10, own=2, dropped=2, code=8)


def test_pruning_spares_a_parent_and_what_was_published_since_the_pull(server, tmp_path):
    push(server, base=1, heir=1, other=1)
    publish(server, "heir.yaml", "n: 1", "--inherit", "base.yaml")
    assert "would break" in push(server, "--prune", heir=1, other=2, code=1).stderr
    push(server, "--prune", "--fail-on-drift", other=1)
    config(server, "pull", pulled := tmp_path / "pulled")
    publish(server, "new.yaml", "n: 1")
    assert failure(config(server, "push", pulled, "--prune", check=False))[0] == 8
    config(server, "push", pulled, "--prune", "--overwrite")
    assert current(server) == {"other": 1}


def test_a_push_follows_the_links_inside_its_directory_and_prunes_nothing_below_the_others(server, tmp_path):
    # As Kubernetes mounts a ConfigMap.
    volume, data = tmp_path / "volume", tmp_path / "volume/..2027_01_04"
    for file in data / "a.yaml", data / "sub/b.yaml", tmp_path / "outside/c.yaml", volume / "x/d.yaml":
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("n: 1")
    (volume / "y").mkdir()
    links = {"..data": data.name, "a.yaml": "..data/a.yaml", "sub": "..data/sub", "out": "../outside"}
    for name, target in (links | {"x/up": "..", "x/y": "../y", "y/x": "../x"}).items():
        (volume / name).symlink_to(target)
    publish(server, "default/out/c.yaml", "n: 2")
    publish(server, "outdated.yaml", "n: 1")
    warnings = config(server, "push", volume, "--prune", "--yes").stderr.splitlines()
    assert {line.split()[2] for line in warnings if "skipped" in line} == {
        "out,",
        "x/up,",
        "x/y/x,",
        "y/x/up,",
        "y/x/y,",
    }
    assert current(server) == {"a": 1, "sub/b": 1, "x/d": 1, "y/x/d": 1, "out/c": 2}

    for level in range(12):
        (tmp_path / f"doubling/{level}").mkdir(parents=True)
        for name in "ab" if level else "":
            (tmp_path / f"doubling/{level}/{name}").symlink_to(f"../{level - 1}")
    assert "at most 1000 links" in failure(config(server, "push", tmp_path / "doubling", check=False))[1]
