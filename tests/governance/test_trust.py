"""With authentication on, only the reports of trusted callers eject instances and decide rollouts."""

import json
import os

import quorate
from canary import FAST
from servers import until

PASSWORD = "password"
POLICY = {
    "service": "shop",
    "subsets": {"stable": "version=1", "canary": "version=2"},
    "routes": [{"name": "main", "to": [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 1}]}],
    "rollout": {"route": "main", "subset": "canary", "steps": [50, 100], "hold": "1ms", "min_calls": 30},
    "callers": {"verified": False, "deny": ["crawler"]},
    # The callers' own breakers would leave a failing instance too few calls for a quick test.
    "balance": {"algorithm": "weighted_random"},
    "breaker": {"consecutive_failures": 100_000, "min_requests": 100_000},
    "outlier": {"ejection": "10m"},
}


def test_the_right_to_discover_is_not_enough_to_steer_traffic(servers):
    server = servers.start("serve", *FAST, "--bcrypt-cost", 4)
    for user in ["root", "reader", "web", "crawler"]:
        server.quorate("user", "add", user, stdin=PASSWORD + "\n")
        if user != "root":
            server.quorate("role", "add", user)
            server.quorate("role", "grant-service", user, "discover", "shop")
        if user in ("web", "crawler"):
            server.quorate("role", "grant-service", user, "register", user)
        server.quorate("user", "grant-role", user, user)
    server.quorate("auth", "enable")
    token = json.loads(server.http("/v1/login", json.dumps({"user": "root", "password": PASSWORD}))[1])["token"]

    def request(path, body=None, **options):
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        status, text = server.http(path, body and json.dumps(body), headers=headers, **options)
        assert status == 200, text
        return json.loads(text)

    for port, version in enumerate("11112", 1):
        request(f"/v1/services/shop/instances/h:{port}", {"version": version, "ttl_ms": 600_000}, method="PUT")
    request("/v1/policies", POLICY)
    request("/v1/rollouts/shop/start", {"why": "test"})

    def processes(user, caller):
        options = {"user": user, "password": PASSWORD, "caller": caller, "request_timeout": 60}
        clients = [servers.enter_context(quorate.Client(server.client, **options)) for _ in range(3)]
        for client in clients:
            client.discover("shop")
        return clients

    def call(clients, failing):
        for client in clients * 40:
            pick = client.pick("shop")
            pick.report(quorate.Outcome.FAIL if pick.id in failing else quorate.Outcome.OK)
        services = request("/v1/traffic/shop?window=10m")["services"]
        return services[0] if services else {"rows": [], "ejections": []}

    # One uses a name that is not its own, and the caller lists exclude the other.
    untrusted = processes("reader", "web") + processes("crawler", "crawler")

    def has_reported_enough():
        traffic = call(untrusted, failing={"h:1", "h:5"})
        rollout = request("/v1/rollouts/shop")
        assert (traffic["ejections"], rollout["state"], rollout["percent"]) == ([], "running", 50)
        calls = sum(row["calls"] for row in traffic["rows"])
        return calls > 2000 and calls == traffic["untrusted_calls"] and "from untrusted callers" in rollout["reason"]

    until("the untrusted calls are shown, and do not count", has_reported_enough)
    trusted = processes("web", "web")

    def ejected():
        call(untrusted, failing={"h:1", "h:5"})
        return [one["instance"] for one in call(trusted, failing={"h:2"})["ejections"]]

    def has_ended():
        call(trusted, failing=())
        return request("/v1/rollouts/shop")["state"] != "running"

    request("/v1/rollouts/shop/pause", {"why": "stable gets no calls at the last step"})
    assert until("three processes of one user eject an instance", ejected) == ["h:2"]
    request("/v1/rollouts/shop/resume", {"why": "test"})
    until("a single caller decides the rollout", has_ended)
    assert request("/v1/rollouts/shop")["state"] == "succeeded"


def test_a_limit_or_a_report_without_its_right_says_so(servers, caplog):
    server = servers.start("serve", *FAST, "--bcrypt-cost", 4)
    limits = [{"name": "total", "rate": "100/s", "scope": "fleet"}]
    server.quorate("policy", "apply", "-", stdin=json.dumps({"service": "shop", "limits": limits}))
    server.quorate("persistent", "add", "shop", "h:1")
    server.quorate("role", "add", "reader")
    server.quorate("role", "grant-service", "reader", "discover", "shop")
    for user in "root", "reader":
        server.quorate("user", "add", user, stdin=PASSWORD + "\n")
        server.quorate("user", "grant-role", user, user)
    server.quorate("auth", "enable")
    root = {"env": os.environ | {"QUORATE_USER": "root", "QUORATE_PASSWORD": PASSWORD}}

    def lacks():
        client.admit("shop").release()
        client.pick("shop").report(quorate.Outcome.OK)
        status = json.loads(server.quorate("policy", "status", "shop", "--output", "json", **root).stdout)
        return {one["role"]: one["error"] for one in status.get("partial", [])}

    with quorate.Client(server.client, user="reader", password=PASSWORD, request_timeout=60) as client:
        client.discover("shop")
        errors = until("the status has both", lambda: len(found := lacks()) == 2 and found)
        assert "fleet limits" in errors["provider"] and "no ejection" in errors["caller"]
        assert "user reader needs the right" in server.quorate("policy", "status", "shop", **root).stdout
        until("the program is told", lambda: all(error in caplog.text for error in errors.values()))
        server.quorate("role", "grant-service", "reader", "register", "shop", **root)
        until("the status is clean", lambda: not lacks())
    assert [caplog.text.count(error) for error in errors.values()] == [1, 1]
