"""Under steady churn, the memory, descriptors and disk of three members become level. It reads Linux's /proc.

Every round uses new names for instances, keys, locks and other objects. The test fails if a call fails, or if a figure
grows from the middle third of the run to the last. Memory may grow by 2 MiB, which a leak of 2 KiB a second exceeds.

Bounded logs and caches must fill in the first third, or they look like leaks. The log's tail takes 12 minutes to
replace, and removed services stay for 10, so a run with CHURN_SECONDS of under 45 minutes can fail for that reason.
"""

import contextlib
import os
import re
import statistics
import time
from pathlib import Path

import pytest
from churn_load import Load
from listed import with_dns

SECONDS = int(os.environ.get("CHURN_SECONDS", "3600"))
ROUND_SECONDS = 2
SAMPLES = 60
FLAGS = ("--quota", "16MiB", "--bcrypt-cost", 4, "--auth-token-ttl", "2m", "--registry-warm-up", "0s")
#: Make resident memory follow what is allocated. A debug build has glibc's allocator, where large values would leave
#: holes in the heap of each thread. A release build has jemalloc, which would cache freed pages.
ALLOCATORS = {
    "GLIBC_TUNABLES": "glibc.malloc.arena_max=1:glibc.malloc.mmap_threshold=32768",
    "_RJEM_MALLOC_CONF": "dirty_decay_ms:0,narenas:1,tcache_max:1024",
}

GAUGES = {
    "sessions": "quorate_registry_sessions",
    "subscriptions": "quorate_registry_subscriptions",
    "instances": "quorate_registry_instances",
    "services": "quorate_registry_services",
    "mirrors": "quorate_registry_mirrors",
    "leases": "quorate_store_leases",
    "keys": "quorate_store_keys",
    "threads": "process_threads",
    "descriptors": "process_open_fds",
}
#: By how much the median of the last third may exceed that of the middle third. DNS queries, policies and traffic leave
#: about 0.6 KiB a round, under bounds that an hour does not reach. The medians are 600 rounds apart.
SLACK = {"memory KiB": 2048, "disk KiB": 4096} | dict.fromkeys(GAUGES, 10)


def disk_bytes(directory):
    total = 0
    for path in directory.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def sample(member):
    status, metrics = member.http("/metrics")
    assert status == 200, metrics

    def gauge(name):
        values = re.findall(rf"^{name}(?:{{.*}})? (\S+)$", metrics, re.MULTILINE)
        assert values, f"there is no metric {name}"
        return int(sum(map(float, values)))

    process = Path(f"/proc/{member.process.pid}/status").read_text()
    # The program's own pages come and go with the machine's load.
    memory = sum(int(kib) for kib in re.findall(r"^(?:RssAnon|VmSwap):\s*(\d+)", process, re.MULTILINE))
    # The history of traffic lasts an hour, so it grows for the whole run. It has a bound of its own.
    history = gauge("quorate_traffic_history_bytes") >> 10
    measured = {"memory KiB": memory - history, "disk KiB": disk_bytes(member.data) >> 10}
    shown = {"history KiB": history, "CPU s": gauge("process_cpu_seconds_total")}
    return measured | {name: gauge(metric) for name, metric in GAUGES.items()} | shown


def growth(samples):
    """The figures that still grow, each with its medians in the middle and the last third."""
    third, grown = len(samples) // 3, {}
    for name, slack in SLACK.items():
        values = [one[name] for one in samples]
        middle, last = statistics.median(values[-2 * third : -third]), statistics.median(values[-third:])
        # Counts of what lingers follow the rate, which drops on a busy machine.
        if last > middle + slack + (middle / 4 if name in GAUGES else 0):
            grown[name] = (middle, last)
    return grown


def start(servers):
    flags = (*FLAGS, "--listen-dns", "127.0.0.1:0", "--dns-user", "resident")
    members = [servers.member("serve", *flags, env=ALLOCATORS) for _ in range(3)]
    initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
    for member in members:
        member.consul = servers.address()
        member.command += ["--listen-consul", member.consul, "--initial-cluster", initial]
        member.start()
    return [with_dns(member) for member in members]


@pytest.mark.timeout(2 * SECONDS + 900)
def test_memory_descriptors_and_disk_become_level(servers):
    members = start(servers)
    load = servers.enter_context(Load(members, os.environ.get("SEED", "1")))
    series, began, rounds = {member: [] for member in members}, time.monotonic(), 0
    print("\nsecond rounds member", *sample(members[0]), sep=" | ")
    for number in range(1, SAMPLES + 1):
        while (now := time.monotonic()) < began + SECONDS * number / SAMPLES:
            load.round(rounds := rounds + 1)
            time.sleep(max(0, now + ROUND_SECONDS - time.monotonic()))
        for member, samples in series.items():
            samples.append(sample(member))
            cells = (f"{value:{len(name)}}" for name, value in samples[-1].items())
            print(f"{now - began:6.0f} {rounds:6} {member.name:6}", *cells, sep=" | ", flush=True)
    grown = {member.name: grown for member, samples in series.items() if (grown := growth(samples))}
    assert not grown, f"still growing, from the middle third to the last: {grown}"
