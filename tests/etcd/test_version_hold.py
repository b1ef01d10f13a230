"""A hold, or one member's variable, keeps the cluster version from rising, also through a repair."""

import json
import shutil

FLAGS = "--auto-repair", "--election-timeout", "500ms", "--heartbeat-interval", "100ms"
PIN = {"QUORATE_MAX_CLUSTER_VERSION": "6"}


def start(servers):
    """The last member has the variable."""
    members = [servers.member("serve", *FLAGS, env=env) for env in ({}, {}, PIN)]
    for member in members:
        member.command += ["--initial-cluster", ",".join(f"{one.name}={one.peer}" for one in members)]
        member.start()
    return [member.wait(version=6) for member in members]


def versions(member, *change):
    return json.loads(member.quorate("cluster-version", *change, "--output", "json").stdout)


def held_version(member):
    return json.loads(member.quorate("status", "--output", "json").stdout)[0]["cluster"]["held_cluster_version"]


def restart_without_variable(member):
    member.stop()
    member.command = ["env", "-u", *PIN, *member.command]
    return member.start()


def test_a_hold_keeps_the_version_until_its_release(servers):
    first, second, pinned = members = start(servers)
    assert held_version(first) is None
    for _ in range(2):
        assert versions(first, "hold")[0]["state"] == "held"
    assert "quorate cluster-version release" in second.quorate("status").stderr and held_version(second) == 6

    restart_without_variable(pinned).wait(version=6)
    second.stop()
    shutil.rmtree(second.data)
    second.start().wait(version=6)
    reason = f'"{pinned.name}" holds it until a repair ends, or until'
    first.until("the leader has decided", lambda: any(reason in member.output() for member in members))
    assert {(row["cluster_version"], row["allowed"]) for row in versions(first)} == {(6, 6)}

    versions(second, "release")
    for member in members:
        assert held_version(member.wait()) is None


def test_the_variable_holds_the_version_while_its_member_is_replaced(servers):
    first, _, pinned = start(servers)
    for _ in range(3):
        old = pinned.ready()["member_id"]
        pinned.stop()
        shutil.rmtree(pinned.data)
        assert pinned.start().wait(version=6).ready()["member_id"] != old
        first.until("the repair's hold has ended", lambda: held_version(first) is None)
        assert {row["cluster_version"] for row in versions(first)} == {6}
    restart_without_variable(pinned)
    first.wait()


def test_a_policy_with_newer_fields_waits_for_their_version(servers):
    member = servers.member("serve", env={"QUORATE_MAX_CLUSTER_VERSION": "7"}).start().wait(version=7)
    for fields in {"call": {"hedge": True}}, {"balance": {"hash": "headers.x-user"}}:
        document = json.dumps({"service": "shop", **fields})
        status, text = member.http("/v1/policies", document, headers={"content-type": "application/json"})
        assert status >= 400 and "version 8" in text, text
