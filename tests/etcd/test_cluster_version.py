"""A cluster runs at the oldest supported version from its first quorum on, and an operator can hold it there."""

import json

from servers import QUORATE, run, until


def versions(member, *change):
    return json.loads(member.quorate("cluster-version", *change, "--output", "json").stdout)


def held_version(member):
    return json.loads(member.quorate("status", "--output", "json").stdout)[0]["cluster"]["held_cluster_version"]


def test_a_new_cluster_has_the_oldest_version_without_its_third_member(servers):
    first, second, _ = members = [servers.member("serve") for _ in range(3)]
    for member in first, second:
        member.command += ["--initial-cluster", ",".join(f"{one.name}={one.peer}" for one in members)]
        member.start()
    for member in first, second:
        member.wait().quorate("config", "publish", "-", "--name", f"{member.name}.env", stdin="A=1")
        identity = member.data / "IDENTITY"
        until("it is recorded", lambda file=identity: json.loads(file.read_text()).get("cluster_version") == 8)


def test_a_hold_stays_through_a_restart_until_its_release(servers):
    member = servers.start("serve")
    assert held_version(member) is None
    for _ in range(2):
        assert versions(member, "hold")[0]["state"] == "held"
    member.stop()
    assert "quorate cluster-version release" in member.start().wait().quorate("status").stderr
    assert held_version(member) == 9
    versions(member, "release")
    assert held_version(member) is None


def test_a_version_below_the_oldest_supported_one_is_rejected(tmp_path):
    done = run(QUORATE, "serve", "--data-dir", tmp_path / "data", "--max-cluster-version", 7, check=False)
    assert done.returncode == 2 and "version 8 or above; remove the setting" in done.stderr
    assert not (tmp_path / "data").exists()
