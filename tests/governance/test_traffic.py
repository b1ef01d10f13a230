"""Traffic monitoring, fleet ejection and fleet limits, on a cluster of three with real SDK clients."""

import contextlib
import json
import os
import pty
import re
import subprocess
import time

import pytest
import quorate
from quorate import Outcome
from servers import QUORATE, until

FLAGS = ("--traffic-interval", "200ms")


@pytest.fixture(scope="module")
def cluster(module_servers):
    return module_servers.cluster("serve", 3, *FLAGS)


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:

        def connect(*members, **options):
            client = quorate.Client([member.client for member in members], request_timeout=60, **options)
            return stack.enter_context(client)

        yield connect


def get(member, path, **options):
    status, text = member.http(path, **options)
    assert status == 200, text
    return json.loads(text)


def rows(member, path):
    return [row for service in get(member, path)["services"] for row in service["rows"]]


def add_instances(member, service, count, namespace="default"):
    for port in range(count):
        path = f"/v1/services/{service}/instances/h:{8000 + port}?namespace={namespace}"
        get(member, path, data='{"ttl_ms": 600000}', method="PUT")


def discover(client, service, count):
    until(f"{service} has {count} instances", lambda: len(client.discover(service).instances) == count)


def apply(member, client, policy):
    get(member, "/v1/policies", data=json.dumps(policy), headers={"Content-Type": "application/json"})
    until("the policy is in force", lambda: client.policy(policy["service"]))


def metric(members, name, service, **labels):
    """The sum over all members."""
    wanted = [f'{label}="{value}"' for label, value in ({"service_name": service} | labels).items()]
    lines = [line for member in members for line in member.http("/metrics")[1].splitlines()]
    lines = [line for line in lines if line.startswith(name + "{") and all(label in line for label in wanted)]
    return sum(float(line.split()[-1]) for line in lines)


@pytest.fixture(scope="module")
def shop(cluster):
    """In the namespace shop, web has made 300 calls to orders, 30 of which failed, and orders subscribes to db."""
    add_instances(cluster[0], "orders", 2, "shop")
    with contextlib.ExitStack() as stack:
        for member in cluster:
            web = stack.enter_context(quorate.Client(member.client, namespace="shop", caller="web"))
            discover(web, "orders", 2)
            for number in range(100):
                outcome, latency = (Outcome.OK, 0.01) if number % 10 else (Outcome.FAIL, 0.5)
                web.pick("orders").report(outcome, latency=latency)
        orders = stack.enter_context(quorate.Client(cluster[1].client, namespace="shop", caller="orders"))
        orders.discover("db")
        for member in cluster:

            def is_complete(member=member):
                found = rows(member, "/v1/traffic?namespace=shop&window=10m")
                return [(row["calls"], row["subscribers"]) for row in found] == [(0, 1), (300, 3)]

            until("each member has all calls", is_complete)
        yield


def test_every_member_reports_the_same_figures(cluster, shop):
    for member in cluster:
        (row,) = rows(member, "/v1/traffic/orders?namespace=shop&window=10m&by=caller,route&series=true")
        assert (row["caller"], row["calls"], row["errors"], row["error_ratio"]) == ("shop/web", 300, 30, 0.1)
        assert row["p50_ms"] == pytest.approx(10, rel=0.045) and row["p99_ms"] == pytest.approx(500, rel=0.045)
        assert sum(point["calls"] for point in row["series"]) == 300
    instances = rows(cluster[0], "/v1/traffic/orders?namespace=shop&window=10m&by=instance")
    assert sum(row["calls"] for row in instances) == 300
    assert sum(row["calls"] * row["mean_ms"] for row in instances) == pytest.approx(270 * 10 + 30 * 500, rel=0.01)


def test_metrics_count_each_call_once(cluster, shop):
    assert metric(cluster, "quorate_traffic_calls_total", "orders", caller="shop/web") == 300
    assert metric(cluster, "quorate_traffic_calls_total", "orders", outcome="fail") == 30
    assert metric(cluster, "quorate_traffic_call_duration_seconds_bucket", "orders", le="0.015625") == 270


def test_the_graph_has_subscriptions_and_is_paged(cluster, shop):
    graph = ["graph", "shop/orders", "--window", "10m"]
    document = json.loads(cluster[2].quorate(*graph, "--output", "json").stdout)
    assert document["nodes"] == ["shop/db", "shop/orders", "shop/web"]
    assert re.search(r"shop/orders\n  -> shop/db +no calls", cluster[2].quorate(*graph).stdout)
    dot = cluster[2].quorate(*graph, "--dot").stdout
    assert '"shop/orders" -> "shop/db" [label="no calls", style=dashed];' in dot
    first = get(cluster[0], "/v1/graph?namespace=shop&window=10m&limit=1")
    second = get(cluster[1], f"/v1/graph?namespace=shop&window=10m&limit=1&after={first['next']}")
    assert [edge["service"] for edge in first["edges"] + second["edges"]] == ["shop/db", "shop/orders"]
    assert "next" not in second


def test_top_prints_once_into_a_pipe_and_refreshes_on_a_terminal(cluster, shop):
    top = ["top", "--namespace", "shop", "--window", "10m"]
    done = cluster[0].quorate(*top, "--by", "Callers")
    assert re.match(r"SERVICE +CALLER +RATE.*\nshop/orders +shop/web +\S+/s +10% +0% +59ms", done.stdout)
    assert "may be missing" in done.stderr, "the cluster is younger than the window"
    screen, terminal = pty.openpty()
    command = [QUORATE, *top, "--endpoints", cluster[0].url]
    with open(screen, "rb") as output, subprocess.Popen(command, stdout=terminal, env={"TERM": "xterm"}) as process:
        os.close(terminal)
        try:
            assert output.readline().startswith(b"\x1b[H\x1b[JCalls of the last")
            assert any(line.startswith(b"shop/orders") for line in output)
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("query", "advice"),
    [("window=2h", "use 1h or less"), ("by=zone", "use service, caller"), ("by=instance,route", "instance alone")],
)
def test_a_bad_query_is_rejected_with_advice(cluster, query, advice):
    status, text = cluster[0].http(f"/v1/traffic?{query}")
    assert status == 400 and advice in text


def test_an_instance_that_fails_for_three_callers_is_ejected_for_a_fourth(cluster, connect):
    add_instances(cluster[0], "pay", 4)
    witnesses, bystander = [connect(member) for member in cluster], connect(cluster[1])
    for client in [*witnesses, bystander]:
        discover(client, "pay", 4)
    # The witnesses' own breakers would leave the instance too few calls for a quick test.
    breaker = {"consecutive_failures": 100_000, "min_requests": 100_000}
    policy = {"service": "pay", "balance": {"algorithm": "weighted_random"}, "breaker": breaker}
    apply(cluster[0], bystander, policy | {"outlier": {"ejection": "10m"}})

    def picked(client):
        return {client.pick("pay").address for _ in range(100)}

    def is_avoided():
        for client in witnesses * 20:
            pick = client.pick("pay")
            pick.report(Outcome.FAIL if pick.address == "h:8002" else Outcome.OK)
        return "h:8002" not in picked(bystander)

    until("the bystander avoids the instance", is_avoided)
    assert len(picked(bystander)) == 3
    newcomer = connect(cluster[2])
    discover(newcomer, "pay", 4)
    until("a later subscriber avoids it", lambda: "h:8002" not in picked(newcomer))
    for member in cluster:
        why = json.loads(member.quorate("why", "h:8002", "--service", "pay", "--output", "json").stdout)
        (ejected,) = (row for row in why if row["event"] == "ejected")
        assert "at least 3 of them saw it fail, and 100% of its calls failed, against 0%" in ejected["meaning"]
    assert metric(cluster, "quorate_traffic_ejected_instances", "pay") == 1

    def marked():
        listed = json.loads(cluster[1].quorate("instances", "pay", "--output", "json").stdout)
        return [one["id"] for one in listed if one.get("ejected")]

    assert until("the listing marks it", marked) == ["h:8002"]
    apply(cluster[0], bystander, policy | {"outlier": {"fleet": False}})
    until("turning it off ends the ejection", lambda: "h:8002" in picked(bystander))


def test_the_workers_at_an_address_are_counted_ejected_and_overridden_as_one(cluster, connect):
    member, witnesses, bystander = cluster[0], [connect(member) for member in cluster], connect(cluster[1])
    for address, workers in [("h:1", 4), ("h:2", 2), ("h:3", 5)]:
        for pid in range(1, workers + 1):
            bystander.register("forks", address, id=f"{address}#{pid}")
    for client in [*witnesses, bystander]:
        discover(client, "forks", 11)
    breaker = {"consecutive_failures": 100_000, "min_requests": 100_000}
    policy = {"service": "forks", "balance": {"algorithm": "weighted_random"}, "breaker": breaker}
    apply(member, bystander, policy | {"outlier": {"ejection": "10m", "max_ejected": 1}})

    def picked():
        return {bystander.pick("forks").address for _ in range(200)}

    def is_avoided():
        for client in witnesses * 20:
            pick = client.pick("forks")
            pick.report(Outcome.FAIL if pick.address == "h:1" else Outcome.OK)
        return "h:1" not in picked()

    def counts():
        counts = get(member, "/v1/inventory/services/forks/instances")["counts"]
        return [counts[name] for name in ["instances", "up", "ejected", "callable", "out_of_service"]]

    until("the bystander avoids the address", is_avoided)
    until("it counts once", lambda: counts() == [3, 3, 1, 2, 0])
    member.quorate("override", "out", "--instance", "h:2#1", "--service", "forks")
    discover(bystander, "forks", 10)
    assert picked() == {"h:2", "h:3"}
    member.quorate("override", "out", "--instance", "h:2", "--service", "forks")
    until("the address is out of service", lambda: picked() == {"h:3"} and counts() == [3, 2, 1, 1, 1])


def test_refusals_and_audits_are_shown_as_text(cluster, connect):
    provider = connect(cluster[0])
    limits = [{"name": "one", "rate": "1/h", "burst": 1}]
    apply(
        cluster[0],
        provider,
        {"service": "gate", "callers": {"verified": False, "deny": ["bot"], "mode": "audit"}, "limits": limits},
    )
    provider.admit("gate", caller="default/bot").release()
    for caller in ["default/web", "\x1b[2J"]:
        with pytest.raises(quorate.ResourceExhaustedError):
            provider.admit("gate", caller=caller)

    def refusals():
        services = get(cluster[1], "/v1/traffic/gate?window=10m")["services"]
        return [sum(one[kind] for each in services for one in each["refusals"]) for kind in ("audited", "limited")]

    until("the refusals arrive", lambda: refusals() == [1, 2])
    text = cluster[2].quorate("top", "gate", "--window", "10m").stdout
    assert re.search(r"default/gate +default/web +one +0 +0 +1", text) and "\x1b" not in text
    assert metric(cluster, "quorate_traffic_refusals_total", "gate", reason="limited", limit="one") == 2


def test_history_and_a_fleet_limit_survive_the_loss_of_each_member(servers, connect):
    members = servers.cluster("serve", 3, *FLAGS)
    add_instances(members[0], "api", 1)
    providers = [connect(*members[number:], *members[:number]) for number in (0, 1, 2, 0)]
    limit = {"name": "total", "rate": "200/s", "burst": 100, "scope": "fleet"}
    for provider in providers:
        apply(members[0], provider, {"service": "api", "limits": [limit]})
    discover(providers[0], "api", 1)
    for _ in range(50):
        providers[0].pick("api").report(Outcome.OK)

    def has_history(member):
        status, text = member.http("/v1/traffic/api?window=10m")
        return status == 200 and '"calls":50,' in text

    def holds(busy):
        """Whether these providers together admit the limit: without shares, each would admit all of it."""
        admitted, start = 0, time.monotonic()
        while (elapsed := time.monotonic() - start) < 0.5:
            for provider in busy * 5:
                with contextlib.suppress(quorate.ResourceExhaustedError), provider.admit("api"):
                    admitted += 1
            time.sleep(0.005)
        return 180 < admitted / elapsed < 220

    until("the calls arrive", lambda: has_history(members[0]))
    members[0].kill()
    members[1].kill()
    until("the last member has the history", lambda: has_history(members[2]))
    until("it says that it is cut off", lambda: "fewer than half" in members[2].http("/v1/traffic/api")[1])
    members[0].start()
    members[1].start()
    size = re.compile(r"^quorate_traffic_history_bytes [1-9]", re.MULTILINE)
    for member in members[:2]:
        until("a member has fetched the history", lambda member=member: size.search(member.http("/metrics")[1]))
    # Only now: refusals add to the history too, and would pass for a fetched one.
    until("the limit holds", lambda: holds(providers))
    members[2].kill()
    until("the restarted members have the history", lambda: has_history(members[0]))
    until("the only busy provider gets the whole limit", lambda: holds(providers[1:2]))


def test_a_user_sees_the_traffic_of_the_services_that_it_may_discover(servers, connect):
    server = servers.start("serve", *FLAGS, "--bcrypt-cost", 4)
    client = connect(server, caller="web")
    for service in ["hidden-1", "open-1", "open-2", "secret"]:
        add_instances(server, service, 1)
        discover(client, service, 1)
        client.pick(service).report(Outcome.OK)
    until("the calls arrive", lambda: sum(row["calls"] for row in rows(server, "/v1/traffic?window=10m")) == 4)
    server.quorate("role", "add", "reader")
    server.quorate("role", "grant-service", "reader", "discover", "open-", "--prefix")
    for user, role in [("ann", "reader"), ("root", "root")]:
        server.quorate("user", "add", user, stdin="password\n")
        server.quorate("user", "grant-role", user, role)
    server.quorate("auth", "enable")
    token = get(server, "/v1/login", data='{"user": "ann", "password": "password"}')["token"]
    headers = {"Authorization": f"Bearer {token}"}
    pages = [get(server, "/v1/traffic?window=10m&limit=1", headers=headers)]
    while "next" in pages[-1]:
        pages.append(get(server, f"/v1/traffic?window=10m&limit=1&after={pages[-1]['next']}", headers=headers))
    assert [service["name"] for page in pages for service in page["services"]] == ["open-1", "open-2"]
    assert all(page["filtered"] for page in pages) and not re.search("hidden|secret", json.dumps(pages))
    assert server.http("/v1/graph/secret", headers=headers)[0] == 403
    names = set(re.findall(r'traffic_calls.*service_name="(.*?)"', server.http("/metrics", headers=headers)[1]))
    assert names == {"open-1", "open-2"} and "quorate_traffic_calls_total{" not in server.http("/metrics")[1]
