"""The alerts on the servers' memory, CPU, latency and slow disks fire after their real delays, and resolve."""

import re
import time
from pathlib import Path

import pytest
from canary import leader_of, shown
from faults import delay_syncs, delayed, put, seen_by, start, with_tmpfs
from servers import until

CGROUPS = "/sys/fs/cgroup"
#: The minutes for which each condition must hold.
DELAYS = {"ServerDiskSlow": 2, "ServerHighMemory": 5, "ServerHighLatency": 5, "ServerHighCpu": 10}


def limit(member, memory, cpu):
    """Writes the files of a cgroup that only this member sees. Nothing is enforced, so the test needs no load."""
    group = seen_by(member, CGROUPS)
    controllers = Path(f"/proc/{member.process.pid}/cgroup").read_text().split(":")[1]
    (group / controllers).mkdir(exist_ok=True)
    for name, value in {"memory.max": memory, "cpu.max": f"{cpu} 1000000"}.items():
        (group / "new").write_text(f"{value}\n")
        (group / "new").rename(group / controllers / name)


@pytest.mark.timeout(1800)
def test_each_alert_fires_names_its_member_and_resolves(servers):
    options = {"binary": with_tmpfs(CGROUPS, "1m")}
    members = start(delayed([servers.member("serve", "--traffic-interval", "1s", **options) for _ in range(3)]))
    starved = next(member for member in members if member is not leader_of(members))
    began, fired = time.monotonic(), {}
    limit(starved, memory=8 << 20, cpu=100)
    for member in members:
        delay_syncs(member, 300)

    def firing():
        time.sleep(2)
        return {one["name"]: one["summary"] for one in shown(starved, "alerts") if one["name"] in DELAYS}

    def all_fire():
        put(starved)
        now = firing()
        assert fired.keys() <= now.keys(), "an alert resolved while its cause lasted"
        for name in now.keys() - fired.keys():
            assert time.monotonic() - began >= 60 * DELAYS[name], name
            print(f"{name} after {time.monotonic() - began:.0f} s: {now[name]}")
        fired.update(now)
        return len(fired) == len(DELAYS)

    until("all alerts fire", all_fire, timeout=1400)
    assert re.fullmatch(rf"member {starved.name}: it uses \d+% of 8 MiB of memory", fired["ServerHighMemory"])
    assert re.fullmatch(rf"member {starved.name}: it uses \d+% of 0.0001 CPU cores", fired["ServerHighCpu"])
    assert re.search(r"its commits take \d+ ms on average", fired["ServerHighLatency"])
    assert all(f"the disk of {member.data}" in fired["ServerDiskSlow"] for member in members)

    limit(starved, memory="max", cpu="max")
    for member in members:
        delay_syncs(member, 0)
    # No client writes any more.
    until("all alerts resolve", lambda: not firing(), timeout=240)
    assert {one["name"] for one in shown(starved, "alerts", "history")} >= DELAYS.keys()
