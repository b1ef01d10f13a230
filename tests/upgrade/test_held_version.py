"""A hold of the cluster version beside members of the release."""

import json

import pytest
from releases import NEW, OLD, start, supported


def test_a_leader_of_the_release_keeps_a_hold(servers):
    def versions():
        rows = json.loads(new.quorate("cluster-version", "--output", "json").stdout)
        return {row["cluster_version"] for row in rows}

    old, other, new = members = [servers.member("serve") for _ in range(3)]
    for member in members:
        member.command += ["--initial-cluster", ",".join(f"{one.name}={one.peer}" for one in members)]
    start(old, OLD).wait(quorum=False)
    if (held := supported(old) - 1) < 4:
        pytest.skip("that release has too few cluster versions")
    start(other, OLD)
    start(new, NEW, "--max-cluster-version", held)
    for member in members:
        member.wait(version=held)

    new.quorate("member", "lead", old.name)
    first_try = new.quorate("cluster-version", "hold", check=False)
    assert first_try.returncode == 0 or "quorate member lead" in first_try.stderr
    new.quorate("member", "lead", new.name)
    new.quorate("cluster-version", "hold")

    for member, binary in (new, NEW), (old, OLD):
        member.stop()
        start(member, binary).wait(version=held)
    new.quorate("member", "lead", old.name)
    old.until("the leader has decided", lambda: f'"{new.name}" holds it' in old.output())
    assert versions() == {held}
    new.quorate("cluster-version", "release")
    new.until("the version has risen", lambda: versions() == {held + 1})
