"""Documents and releases in a cluster, after a restart, in a restored backup, and on a promoted standby."""

import json
import signal

import pytest
import quorate
from canary import FAST, cli, leader_of
from documents_support import KEY, Fleet, await_listeners, config, failure, key_flags, publish, shown
from edge_support import FLAGS, Edge
from servers import QUORATE, TIMEOUT, run, until


def test_a_release_outlasts_its_leader_and_reads_need_no_quorum(servers):
    members = servers.cluster("serve", 3, *FAST)
    publish(members[0], "app.yaml", "n: 1")
    with Fleet(members, "app", 4) as fleet:
        publish(members[0], fleet.name, "n: 2", "--steps", 50, "--hold", "1ms", "--paused")
        await_listeners(members[0], fleet.name, 2)
        chosen, leader = fleet.having(2), leader_of(members)
        leader.kill()
        alone, other = (member for member in members if member is not leader)
        leader_of([alone, other])
        until("all have moved", lambda: shown(alone, "status", fleet.name)["total"] == 4)
        assert fleet.having(2) == chosen
        config(alone, "resume", fleet.name, "--wait")

    other.pause()
    until("the last member has no leader", lambda: "\nquorate_raft_has_leader 0" in alone.http("/metrics")[1])
    with (
        quorate.Client(alone.client, request_timeout=TIMEOUT) as client,
        client.config("app.yaml", document=True) as live,
    ):
        assert (live["n"], live.freshness.state) == (b"2", "stale")
        # It may only lack the document.
        assert alone.http("/v1/configs/absent.yaml/content")[0] == 503
        other.process.send_signal(signal.SIGCONT)
        until("the values are live", lambda: live.freshness.state == "live")


def test_a_restart_a_restore_and_a_standby_keep_a_release_and_need_the_key_for_secrets(servers, tmp_path):
    key = key_flags(servers, KEY)
    primary = servers.start("serve", *FAST, *key)
    (secret := tmp_path / "secret").write_text("hunter2\n")
    publish(primary, "app.yaml", "n: 1\np: ${secret:p}", "--secret", f"p={secret}")
    standby, restored = servers.start("serve", *FAST, *key), servers.member("serve", *FAST)
    with Fleet([primary], "app", 2) as fleet:
        publish(primary, fleet.name, "n: 2\np: ${secret:p}", "--hold", "1ms", "--steps", 50, "--paused")
        await_listeners(primary, fleet.name, 1)
        chosen = fleet.having(2)
    run(QUORATE, "mirror", "--from", primary.url, "--to", standby.url, "--once", "--request-timeout", TIMEOUT)
    assert "standby" in failure(config(standby, "abort", "app.yaml", check=False))[1]
    cli(standby, "standby", "promote", "--yes")
    cli(primary, "snapshot", "save", tmp_path / "backup.db")
    run(QUORATE, "snapshot", "restore", tmp_path / "backup.db", "--data-dir", restored.data)
    assert "key-file" in failure(config(restored.start().wait(), "get", "app.yaml", "--effective", check=False))[1]
    restored.command += map(str, key_flags(servers, "cd" * 32, KEY))

    for server in (primary, restored):
        server.kill()
        server.start().wait()
    for server in (primary, restored, standby):
        with Fleet([server], "app", 2, in_force=1) as fleet:
            assert fleet.having(2) == chosen
            config(server, "resume", fleet.name, "--wait")
            assert [dict(one.snapshot()) for one in fleet.configs.values()] == [{"n": 2, "p": "hunter2"}] * 2


def test_a_staging_copy_says_that_the_originals_key_opens_its_secrets(servers, tmp_path):
    key, snapshot = key_flags(servers, KEY), tmp_path / "backup.db"
    original, copy = servers.start("serve", *FAST, *key), servers.member("serve", *FAST)
    (secret := tmp_path / "secret").write_text("hunter2")
    publish(original, "app.yaml", "p: ${secret:p}", "--secret", f"p={secret}")
    cli(original, "snapshot", "save", snapshot)
    notes = run(QUORATE, "snapshot", "restore", snapshot, "--staging", "--data-dir", copy.data).stderr

    def read():
        return config(copy, "get", "app.yaml", "--effective", check=False)

    without_key = copy.start().wait().output()
    assert "cannot decrypt" in failure(read())[1]
    copy.stop()
    copy.command += map(str, key)
    with_key = copy.start().wait().output()
    assert "hunter2" in read().stdout
    copy.stop()
    key[1].write_text("cd" * 32)
    copy.start().wait()
    assert "cannot decrypt" in failure(read())[1]
    secret.write_text("harmless")
    config(copy, "publish", "--name", "app.yaml", "--secret", f"p={secret}")
    assert "harmless" in read().stdout

    warning = "can read the original's document secrets"
    assert warning in notes and warning in with_key and warning not in without_key + original.output()
    assert "cannot read the original's document secrets" in without_key


def test_a_program_reads_through_an_edge_node_and_its_cache_has_a_whole_document_or_none(servers, tmp_path):
    member = servers.start("serve", *FLAGS, *key_flags(servers, KEY))
    node = Edge(servers, member, "--read-only").start().wait()
    (secret := tmp_path / "secret").write_text("hunter2")
    publish(member, "app.yaml", "n: 1")
    assert "read-only" in failure(publish(node, "app.yaml", "n: 9", check=False))[1]
    options = {"cache_dir": tmp_path / "cache", "request_timeout": TIMEOUT}
    with quorate.Client(node.client, **options) as client, client.config("app.yaml", document=True) as live:
        publish(member, "app.yaml", "n: 2\np: ${secret:p}", "--secret", f"p={secret}", "--wait")
        assert dict(live.snapshot()) == {"n": b"2", "p": b"hunter2"}
        publish(member, "plain.yaml", "n: 3")
        client.config("plain.yaml", document=True).close()
    node.kill()
    with quorate.Client(node.client, **options) as client:
        with client.config("plain.yaml", document=True) as live:
            assert (dict(live.snapshot()), live.freshness.state) == ({"n": b"3"}, "snapshot")
        with pytest.raises(quorate.QuorateTimeoutError):
            client.config("app.yaml", document=True, timeout=0.5)


def test_a_version_whose_key_is_gone_does_not_become_current(servers, tmp_path):
    server = servers.start("serve", *key_flags(servers, KEY))
    (secret := tmp_path / "secret").write_text("hunter2\n")
    publish(server, "app.yaml", "p: ${secret:p}", "--secret", f"p={secret}")
    publish(server, "app.yaml", "p: none")
    publish(server, "app.yaml", "q: ${secret:q}", "--secret", f"q={secret}", "--draft")
    server.stop()
    key_flags(servers, KEY)[1].write_text("cd" * 32)
    server.start().wait()
    for action in "revert", "release":
        assert "cannot decrypt" in failure(config(server, action, "app.yaml", check=False))[1]


def test_doctor_finds_a_member_without_the_key_whose_listener_holds_a_release_back(servers, tmp_path):
    def findings():
        report = json.loads(cli(first, "doctor", "--output", "json", check=False).stdout)
        return {one["code"] for one in report if one["code"].startswith("secrets")}

    def restart(member, *keys):
        member.stop()
        key[1].write_text("\n".join(keys))
        member.start().wait()

    key = key_flags(servers, KEY)
    first, _, last = servers.cluster("serve", 3, *FAST, *key)
    (secret := tmp_path / "secret").write_text("hunter2")
    publish(first, "app.yaml", "n: 1")
    assert findings() == set()
    restart(last, "cd" * 32)
    assert findings() == {"secrets_keys_differ"}
    with Fleet([last], "app", 2):
        publish(first, "app.yaml", "p: ${secret:p}", "--secret", f"p={secret}", "--steps", 50, "--hold", "1ms")
        until("the release waits", lambda: "in force at 0 of 1" in config(first, "status", "app.yaml").stdout)
        assert "secrets_undecryptable" in findings()
        assert "missing" in config(last, "list").stdout
        config(first, "promote", "app.yaml", "--full")
    restart(last, "cd" * 32, KEY)
    assert "secrets_old_key" in findings()
    assert shown(last, "list")[0]["secrets_key"] == "old"
    config(last, "publish", "--name", "app.yaml")
    assert "secrets_key" not in shown(last, "list")[0]
