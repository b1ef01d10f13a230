"""The alert rules and the dashboard, against promtool and against a Prometheus that scrapes the packaged server.

server/tests/http/metrics_files.rs has the quick checks, which need neither program.
"""

import contextlib
import itertools
import json
import math
import platform
import re
import subprocess
import tarfile
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path
from types import SimpleNamespace

import pytest
from servers import until

pytestmark = pytest.mark.full

MONITORING = Path(__file__).resolve().parents[2] / "deploy/monitoring"
TIMEOUT = 120
#: What Grafana substitutes for the dashboard's variables.
VARIABLES = {"$job": "quorate", "$namespace": ".*", "$instance": ".*", "$__rate_interval": "1m"}
WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def request(url, method="GET"):
    return WITHOUT_PROXY.open(urllib.request.Request(url, method=method), timeout=TIMEOUT)


def fetch(url, method="GET"):
    with request(url, method) as response:
        return response.read()


def eventually(check):
    """Waits until a function passes its assertions."""
    until("the check passes", lambda: check() or True, TIMEOUT, ignoring=(AssertionError, OSError))


@pytest.fixture(scope="module")
def server(artifact, tmp_path_factory):
    directory = tmp_path_factory.mktemp("server")
    with tarfile.open(artifact(f"quorate-[0-9]*-linux-{platform.machine()}.tar.gz")) as archive:
        (binary,) = (member for member in archive if member.name.endswith("/bin/quorate"))
        (directory / "quorate").write_bytes(archive.extractfile(binary).read())
    (directory / "quorate").chmod(0o755)
    return directory / "quorate"


@pytest.fixture
def cluster(server, user_environment, servers):
    """Three members. `load()` sends each a write, an invalid request, and a registration that has a subscriber."""
    with contextlib.ExitStack() as stack:
        members = dict(zip("abc", servers.cluster("serve", 3, binary=[server]), strict=True))
        clients = {name: member.client for name, member in members.items()}
        for address in clients.values():
            stack.enter_context(request(f"http://{address}/v1/services/web/events"))
        ports = itertools.count(1024)

        def load():
            for address in clients.values():
                put = [server, "put", "key", "value", "--endpoints", address]
                subprocess.run(put, env=user_environment, check=True, stdout=subprocess.DEVNULL)
                fetch(f"http://{address}/v1/services/web/instances/web.test:{next(ports)}", "PUT")
                with pytest.raises(urllib.error.HTTPError):
                    fetch(f"http://{address}/v1/services/web?unknown=1")

        yield SimpleNamespace(clients=clients, processes=members, load=load)


@pytest.fixture
def prometheus(cluster, tool, servers, tmp_path):
    """Calls the HTTP API of a Prometheus that scrapes the cluster and evaluates the rules."""
    configuration = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [str(MONITORING / "alerts.yml")],
        "scrape_configs": [{"job_name": "quorate", "static_configs": [{"targets": list(cluster.clients.values())}]}],
    }
    (tmp_path / "prometheus.yml").write_text(json.dumps(configuration))
    address = servers.address()
    flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address={address}"]
    servers.spawn("prometheus", tool("prometheus"), *flags)
    eventually(lambda: fetch(f"http://{address}/-/ready"))

    def call(endpoint, **parameters):
        return json.loads(fetch(f"http://{address}/api/v1/{endpoint}?{urllib.parse.urlencode(parameters)}"))["data"]

    return call


@pytest.mark.parametrize("arguments", ["check rules --lint-fatal alerts.yml", "test rules alerts.test.yml"])
def test_promtool_accepts_the_rules(tool, arguments):
    subprocess.run([tool("promtool"), *arguments.split()], cwd=MONITORING, check=True)


def test_promtool_accepts_the_metrics(cluster, tool):
    cluster.load()
    for address in cluster.clients.values():
        # Some of etcd's names break Prometheus' conventions.
        own = re.sub(rb"(?m)^(# \w+ )?etcd_.*\n", b"", fetch(f"http://{address}/metrics"))
        subprocess.run([tool("promtool"), "check", "metrics"], input=own, check=True)


def test_every_query_of_the_dashboard_returns_numbers(cluster, prometheus):
    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    targets = [(panel["title"], target) for panel in panels if panel["type"] != "row" for target in panel["targets"]]
    # These need an SDK's calls; tests/interop/test_traffic_dashboard.py covers them.
    targets = [(title, target) for title, target in targets if "quorate_traffic_" not in target["expr"]]
    assert targets

    def has_data(target):
        query = re.sub(r"\$\w+", lambda variable: VARIABLES[variable[0]], target["expr"])
        legend = set(re.findall(r"{{(\w+)}}", target["legendFormat"]))
        results = prometheus("query", query=query)["result"]
        return any(math.isfinite(float(one["value"][1])) and legend <= set(one["metric"]) for one in results)

    def check():
        cluster.load()
        assert [title for title, target in targets if not has_data(target)] == []

    eventually(check)


def test_real_failures_trigger_their_alerts(cluster, prometheus):
    """An alert that is pending counts: promtool's tests cover the waiting times."""

    def expect(*expected):
        # The other alerts depend on the speed and the free space of this machine.
        names = {"QuorateMemberDown", "QuoratePeerUnreachable", "QuorateNoLeader"}
        assert {alert["labels"]["alertname"] for alert in prometheus("alerts")["alerts"]} & names == set(expected)

    def scraped():
        assert len(prometheus("query", query="quorate_peer_up == 1")["result"]) == 6

    eventually(scraped)
    eventually(expect)
    cluster.processes["a"].kill()
    eventually(lambda: expect("QuorateMemberDown", "QuoratePeerUnreachable"))
    cluster.processes["b"].kill()
    eventually(lambda: expect("QuorateMemberDown", "QuoratePeerUnreachable", "QuorateNoLeader"))
    rules = [rule for group in prometheus("rules")["groups"] for rule in group["rules"]]
    assert [rule["name"] for rule in rules if rule["health"] != "ok"] == []
