"""Starts etcd 3.7 and `quorate etcd` with the same configurations, and compares whether and where they listen.

CONFIGURATION_SEEDS=FIRST-LAST selects other configurations.
"""

import json
import os
import random
import re
import sys
from pathlib import Path

import pytest
from servers import ETCD, QUORATE, ROOT, run

FIRST, LAST = map(int, os.environ.get("CONFIGURATION_SEEDS", "1-60").split("-"))
ETCD_34 = ROOT / "target/interop/etcd-3.4/usr/bin/etcd"
ISOLATED = ["unshare", "--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child"]
SECTIONS = {
    "auto-tls": "client-transport-security",
    "peer-auto-tls": "peer-transport-security",
    "client-cert-auth": "client-transport-security",
    "peer-client-cert-auth": "peer-transport-security",
    "socket-reuse-port": "socket-options",
    "socket-reuse-address": "socket-options",
}


def clients(listen, **more):
    return {"listen-client-urls": listen, "advertise-client-urls": "http://localhost:2379", **more}


def peers(listen, advertise, listed=None, **more):
    urls = {"listen-peer-urls": listen, "initial-advertise-peer-urls": advertise}
    return {"name": "n", **urls, "initial-cluster": f"n={listed or advertise}", **more}


def each(flag, *values):
    return [{flag: value} for value in values]


# A configuration takes at most one choice from each group. A pair is the text for a flag, and the one for YAML.
VALID = [
    [
        *map(clients, ["http://0.0.0.0:2379", "http://[::]:2379", "http://[::1]:7001, http://127.0.0.2:7001"]),
        *map(clients, ["http://localhost:7001", "unix://localhost:7001", "unix://c.sock,HTTP://127.0.0.1:7001"]),
        clients("https://127.0.0.1:7001,http://127.0.0.1:7001", **{"auto-tls": ("T", "on")}),
        clients("unixs://localhost:7001", **{"auto-tls": "true"}),
        clients("https://0.0.0.0:7001", **{"auto-tls": "true", "client-cert-auth": "true"}),
        clients(""),
    ],
    [
        peers("http://0.0.0.0:7002", "http://member.test:7002", "http://127.0.0.1:7002"),
        peers("https://[::1]:7002", "https://[::1]:7002", **{"peer-auto-tls": "true", "peer-client-cert-auth": "true"}),
        peers("unix://localhost:7002", "unix://localhost:7002"),
        peers("https://127.0.0.1:7002", "https://127.0.0.1:7002", **{"peer-auto-tls": ("1", "Yes")}),
        {"name": "other", "initial-cluster": "default=http://localhost:2380"},
        {"name": "other", "initial-advertise-peer-urls": "http://127.0.0.1:0"},
    ],
    each("listen-client-http-urls", "http://127.0.0.1:7003", "http://0.0.0.0:7003,unix://h.sock", ""),
    each("listen-metrics-urls", "http://0.0.0.0:7004", "unix://localhost:7004", ""),
    each("data-dir", "data", "deep/data", ".", ""),
    each("wal-dir", "log-disk", ""),
    each("log-outputs", ("stdout", "[stdout]"), ("etcd.log,stderr", "[etcd.log, stderr]"), ("default", "[default]")),
    each("log-level", "INFO", "warn", "debug", "dpanic", ""),
    each("log-format", "console", "json", ""),
    each("heartbeat-interval", "0x32", "062", "5_0", ("50", "5e1")),
    each("quota-backend-bytes", "-1", "0", "+0x80000000"),
    each("max-request-bytes", "1024", "0o10000000", "1073741824"),
    each("max-txn-ops", "0b1000", "100_000"),
    each("max-concurrent-streams", "0", "4294967295"),
    each("watch-progress-notify-interval", ("1ms", "1000000"), ("1.5h", "5.4e12"), ("100h", "36e13"), ("-1s", "-1")),
    each("grpc-keepalive-interval", "0", (".5s", "500_000_000")),
    each("corrupt-check-time", ("1h1m1s", "3661000000000"), "0"),
    each("auto-compaction-retention", ("1", "'1'"), "1.5h", "", ("010", "'010'")),
    each("auto-compaction-mode", "revision", "periodic"),
    each("feature-gates", "AllAlpha=true", "InitialCorruptCheck=T, LeaseCheckpoint=1", ""),
    each("socket-reuse-port", ("TRUE", "y"), ("0", "off")),
    each("socket-reuse-address", "true"),
    each("force-new-cluster", "true", "False"),
    each("host-whitelist", "localhost,*.example.com", "*"),
    each("cors", "*", "http://example.com:80"),
    each("auth-token", "simple", "simple,option=1", ""),
    each("bcrypt-cost", "99", "0x4"),
    each("max-learners", "3", "0"),
    each("snapshot-count", "0", "1_000"),
    each("enable-grpc-gateway", "false"),
]
# etcd refuses these in at least one notation.
DOUBTFUL = [
    *each("listen-client-urls", "http://127.0.0.1:7001", "127.0.0.1:7001", "http://127.0.0.1:7001/", "http://:7001"),
    *each("listen-client-urls", "https://127.0.0.1:7009", "http://127.0.0.1:2380", "ftp://127.0.0.1:1"),
    *each("listen-client-http-urls", "http://localhost:2379", "nowhere"),
    *each("listen-metrics-urls", "http://127.0.0.1:2380"),
    *each("initial-cluster", "stranger=http://localhost:2380", "nonsense"),
    *each("initial-cluster-state", "existing", "New", "old"),
    *each("max-learners", "-1"),
    *each("discovery-token", "t"),
    *each("election-timeout", "0", "100", "50001", "1.5s", "-1", "08"),
    *each("quota-backend-bytes", "8GiB", "much"),
    *each("grpc-keepalive-timeout", "20", "1d", "soon"),
    *each("log-level", "trace", "loud"),
    *each("log-outputs", ("missing/etcd.log", "[missing/etcd.log]")),
    *each("feature-gates", "Unknown=true", "LeaseCheckpoint"),
    *each("pre-vote", "yes", "perhaps"),
    *each("auto-compaction-retention", "1d", "-1"),
    *each("tls-min-version", "TLS1.1"),
    *each("no-such-flag", "1"),
]


def as_yaml(settings, choose):
    top, sections = [], {}
    for flag, value in settings.items():
        value = value[1] if isinstance(value, tuple) else json.dumps(value) if value in ("", "*") else value
        if flag in SECTIONS:
            key = re.sub("^(peer|socket)-", "", flag)
            sections.setdefault(SECTIONS[flag], []).append(f"  {key}: {value}\n")
        else:
            top.append(f"{choose([flag, flag, flag.upper()])}: {value}\n")
    return "".join(top + [f"{name}:\n{''.join(lines)}" for name, lines in sections.items()])


def generate(seed):
    """The flags, the variables and the file's text of one configuration."""
    rng = random.Random(seed)
    settings = {}
    for position, group in enumerate(VALID):
        if rng.random() < (0.6 if position < 2 else 0.25):
            settings |= rng.choice(group)
    if rng.random() < 0.4:
        settings |= rng.choice(DOUBTFUL)
    if rng.random() < 0.35:
        return ["--config-file", "etcd.yaml"], {"ETCD_PRE_VOTE": "ignored"}, as_yaml(settings, rng.choice)
    flags, variables = [], {}
    for flag, value in settings.items():
        value = value[0] if isinstance(value, tuple) else value
        if rng.random() < 0.4:
            variables["ETCD_" + flag.upper().replace("-", "_")] = value
        else:
            flags.append(f"{rng.choice(['-', '--'])}{flag}={value}")
    return flags, variables, ""


def observe(directory, command, flags, variables, text):
    """The listeners and the files of a server, or None if it refuses to start; and all that it logged."""
    directory.mkdir()
    (directory / "etcd.yaml").write_text(text)
    observer = [sys.executable, Path(__file__).with_name("listeners.py")]
    done = run(*ISOLATED, *observer, *command, *flags, cwd=directory, env=os.environ | variables, timeout=120)
    seen = json.loads(done.stdout)
    if seen and {"member", "IDENTITY"} & set(seen["files"]):
        # The working directory is the data directory, whose layouts differ.
        seen["files"] = "data"
    logs = [directory / "output", *directory.glob("*.log")]
    return seen, "".join(log.read_text(errors="replace") for log in logs)


def compare(directory, *configuration):
    print(*configuration, sep="\n")
    theirs, their_log = observe(directory / "etcd", [ETCD], *configuration)
    # Unlike etcd, it needs this for an HTTPS port beyond loopback that admits anyone.
    insecure = ["env", "QUORATE_INSECURE=true"] if "https://0.0.0.0" in str(configuration) else []
    ours, log = observe(directory / "quorate", [*insecure, QUORATE, "etcd"], *configuration)
    print(their_log[-1500:], log[-3000:], sep="\n")
    if theirs:
        assert ours == theirs
        assert "etcd would" not in log
    elif ours:
        # At the level `error`, there are no warnings.
        has_warned = re.search("etcd would|cannot open", log)
        assert has_warned or "dpanic" in str(configuration)
    else:
        assert "panicked" not in log
    return ours


@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
def test_a_generated_configuration(tmp_path, seed):
    compare(tmp_path, *generate(seed))


@pytest.mark.parametrize(
    ("flags", "text", "starts"),
    [
        ("-v -force=x --max-wals=1 --max-wals=2 --log-level=loud --log-level=info --", "", True),
        ("--listen-client-urls=http://localhost:1,http://localhost:1 --advertise-client-urls=unix:/a", "", True),
        ("--config-file=", "", True),
        ("--config-file=etcd.yaml", "\ufeffbase: &base {name: a}\n<<: *base\ndata-dir: x\ndata-dir: y.d\n", True),
        ("--config-file=etcd.yaml", '{"name": "json", "socket-options": null, "unknown": {"a": [{}]}}', True),
        ("--initial-cluster-state=existing", "", False),
        ("--discovery-srv-name=east", "", False),
        ("--config-file=etcd.yaml", "discovery-config: {token: t}", False),
        ("--config-file=etcd.yaml", "name: [", False),
    ],
)
def test_a_chosen_configuration(tmp_path, flags, text, starts):
    assert bool(compare(tmp_path, flags.split(), {}, text)) == starts


@pytest.mark.parametrize("etcd", [ETCD, ROOT / ".venv/etcd", ETCD_34], ids=["3.7", "3.5", "3.4"])
def test_every_flag_and_gate_in_etcds_help_is_in_ours(etcd):
    def names(*command):
        text = run(*command, "--help").stdout
        found = re.findall(r"^ +--(?:experimental-)?([a-z][\w.-]*)|^ +([A-Z]\w+)(?:=true\||$)", text, re.MULTILINE)
        return {flag or gate for flag, gate in found}

    theirs = names(etcd)
    assert len(theirs) > 70
    assert theirs - names(QUORATE, "etcd") == set()
