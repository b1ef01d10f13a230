"""etcd's own alert rules, unmodified, in a Prometheus that scrapes `quorate etcd`."""

import json
import os
import re
import urllib.parse

import pytest
from exposition import scrape, total
from servers import TIMEOUT, TOOLS, fetch, until

#: The `prometheusAlerts` of etcd's monitoring mixin.
RULES = os.path.abspath(os.environ.get("ETCD_ALERT_RULES", TOOLS / "etcd-mixin/alerts.json"))
#: Whether these begin to count down depends on the machine's speed and load.
TIMING = re.compile("Slow$|Durations$|LeaderChanges$|DatabaseGrowth$")
#: Of etcd 3.4's v2 API. etcd 3.7 does not have them either.
REMOVED = "etcd_http_"


def start(servers, kind):
    members = servers.cluster(kind, 3, "--metrics=extensive")
    for member in members:
        member.etcdctl("put", "key", "value")
        member.until("it is connected", lambda member=member: total(member, "etcd_network_active_peers") == 2)
    return members


def label_names(samples):
    return {frozenset(labels) for labels, _ in samples}


def buckets(samples):
    return {float(labels["le"]) for labels, _ in samples if "le" in labels}


def test_every_metric_with_etcds_name_has_etcds_labels_and_buckets(servers):
    ours = {
        name: samples
        for name, samples in scrape(start(servers, "quorate-etcd")[0]).items()
        if name.startswith(("etcd_", "grpc_", "process_start"))
    }
    etcd, _, lost = start(servers, "etcd")
    # etcd has no series for failures before the first.
    lost.kill()
    theirs = until("etcd has them all", lambda: ours.keys() <= (found := scrape(etcd)).keys() and found)
    assert len(ours) > 30
    for name, samples in ours.items():
        assert label_names(samples) == label_names(theirs[name]), name
        assert buckets(samples) == buckets(theirs[name]), name

    def rpcs(scraped):
        labels = (labels for labels, _ in scraped["grpc_server_started_total"])
        return {tuple(sorted(one.items())) for one in labels if one["grpc_service"].startswith("etcdserverpb.")}

    assert rpcs(ours) == rpcs(theirs)


@pytest.fixture
def cluster(servers):
    return start(servers, "quorate-etcd")


@pytest.fixture
def prometheus(servers, cluster):
    configuration = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [RULES],
        "scrape_configs": [{"job_name": "etcd", "static_configs": [{"targets": [one.client for one in cluster]}]}],
    }
    (servers.directory / "prometheus.yml").write_text(json.dumps(configuration))
    address = servers.address()
    program = servers.spawn("prometheus", TOOLS / "prometheus/bin/prometheus", f"--web.listen-address={address}")
    program.until("Prometheus is ready", lambda: fetch(f"http://{address}/-/ready")[0] == 200)

    def call(endpoint, **parameters):
        status, text = fetch(f"http://{address}/api/v1/{endpoint}?{urllib.parse.urlencode(parameters)}")
        assert status == 200, text
        return json.loads(text)["data"]

    return call


def test_the_rules_are_quiet_until_the_quorum_is_lost(cluster, prometheus):
    def rules():
        return [rule for group in prometheus("rules")["groups"] for rule in group["rules"]]

    def query(expression):
        return prometheus("query", query=expression)["result"]

    def alerts():
        return {rule["name"]: rule["state"] for rule in rules() if rule["alerts"] and not TIMING.search(rule["name"])}

    def has_history():
        for member in cluster:
            member.etcdctl("put", "key", "value")
        return len(query("count_over_time(etcd_server_has_leader[1m]) >= 5")) == 3

    until("there are samples for rates", has_history)
    names = {name for rule in rules() for name in re.findall(r"\b((?:etcd|grpc)_\w+)[{\[]", rule["query"])}
    assert len(names) >= 9
    for name in (name for name in names if not name.startswith(REMOVED)):
        assert len(query(f"count by (instance) ({name})")) == 3, name
    assert {rule["health"] for rule in rules()} == {"ok"}
    # None is even pending.
    assert alerts() == {}

    for member in cluster[1:]:
        member.kill()
    # The others wait for three minutes or more before they fire.
    expected = {"etcdNoLeader": "firing", "etcdMembersDown": "pending", "etcdInsufficientMembers": "pending"}
    until("etcdNoLeader fires", lambda: alerts().get("etcdNoLeader") == "firing", timeout=60 + TIMEOUT)
    assert alerts() == expected
    assert len(query("rate(etcd_network_peer_sent_failures_total[30s]) > 0.01")) == 2
