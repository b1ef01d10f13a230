"""Quotas of users and namespaces, through each API, and across restarts, failovers and a promotion."""

import base64
import contextlib
import json
import os
import re
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate
from consul_support import agents
from servers import QUORATE, TIMEOUT, run, until

FAST = ("--bcrypt-cost", "4", "--registry-warm-up", "0s")


class User:
    """Makes requests through one member; without a name, anonymously."""

    def __init__(self, server, name=None):
        self.server, self.name, self.headers = server, name, {}
        if name:
            login = json.dumps({"user": name, "password": "password"})
            until(f"{name} can log in", lambda: server.http("/v1/login", login)[0] == 200)
            self.token = json.loads(server.http("/v1/login", login)[1])["token"]
            self.headers = {"Authorization": f"Bearer {self.token}"}

    def http(self, method, path, body=None):
        return self.server.http(path, None if body is None else json.dumps(body), method=method, headers=self.headers)

    def quorate(self, *arguments, **options):
        login = {"QUORATE_USER": self.name, "QUORATE_PASSWORD": "password"} if self.name else {}
        return self.server.quorate(*arguments, "--request-timeout", TIMEOUT, env=os.environ | login, **options)

    def client(self, *others):
        login = {"user": self.name, "password": "password"} if self.name else {}
        return quorate.Client([one.client for one in (self.server, *others)], request_timeout=TIMEOUT, **login)

    def register(self, port, namespace="shop", method="PUT"):
        path = f"/v1/services/web/instances/127.0.0.1:{port}?namespace={namespace}"
        return self.http(method, path, {"ttl": "1h"} if method == "PUT" else None)

    def put(self, key, size):
        return self.http("POST", "/v3/kv/put", put(key, size))

    def grant(self, lease=0):
        return self.http("POST", "/v3/lease/grant", {"TTL": 3600, "ID": lease})

    def watch(self, stack, **fields):
        """The reason why the watch is rejected, or None. It lasts until `stack` is closed."""
        body = json.dumps({"create_request": {"key": encoded("shop/w"), **fields}}).encode()
        request = urllib.request.Request(f"{self.server.url}/v3/watch", body, self.headers)
        stream = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT)
        return json.loads(stack.enter_context(stream).readline())["result"].get("cancel_reason")

    def metric(self, metric, name, resource):
        line = rf'^quorate_quota_{metric}{{subject="\w+",name="{name}",resource="{resource}"}} (\S+)$'
        found = re.search(line, self.http("GET", "/metrics")[1], re.MULTILINE)
        return found and float(found[1])

    def awaits(self, metric, name, **expected):
        def found():
            return {resource: self.metric(metric, name, resource) for resource in expected}

        until(f"the {metric} of {name} at {self.server.name} is {expected}", lambda: found() == expected)

    def listed(self, *arguments):
        return {
            one["name"]: one for one in json.loads(self.quorate("quota", "list", *arguments, "--output=json").stdout)
        }


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def put(key, size):
    """A put whose key and value have `size` bytes together."""
    return {"key": encoded(key), "value": encoded("v" * (size - len(key)))}


def passes(response):
    assert response[0] == 200, response


def rejected(response, quota):
    assert response[0] == 429 and f"quota of {quota}" in response[1] and "quorate quota set" in response[1], response


def secure(server):
    """Adds root, the service identity shop/web, and ci and other, who may register anything and write below shop/."""
    admin = User(server)
    admin.quorate("role", "add", "team")
    admin.quorate("role", "grant-permission", "team", "readwrite", "shop/", "--prefix")
    admin.quorate("role", "grant-service", "team", "register", "web", "--all-namespaces")
    admin.quorate("user", "add-service", "web", "--namespace", "shop", "--new-password-file", "-", stdin="password\n")
    for name in ("root", "ci", "other"):
        admin.quorate("user", "add", name, stdin="password\n")
    for name in ("ci", "other", "shop/web"):
        admin.quorate("user", "grant-role", name, "team")
    admin.quorate("auth", "enable")
    return User(server, "root")


def test_a_namespace_with_a_slash_has_its_own_quota(servers):
    anyone = User(servers.start("serve"))
    for namespace, limit in [("team", 0), ("team/a", 1)]:
        anyone.quorate("quota", "set", "namespace", namespace, "--instances", limit)
    add = ["persistent", "add", "db", "--namespace", "team/a"]
    anyone.quorate(*add, "127.0.0.1:1")
    assert "namespace team/a on instances" in anyone.quorate(*add, "127.0.0.1:2", check=False).stderr


def test_a_namespace_without_users_is_limited_in_every_api(servers):
    [agent] = agents(servers, 1, "--enable-v2", *FAST)
    anyone, full = User(agent.server), "namespace default on instances"
    with anyone.client() as client:
        registration = client.register("web", "127.0.0.1:1")
        passes(anyone.register(2, "default"))
        anyone.quorate("persistent", "add", "db", "127.0.0.1:3")
        agent.register({"Name": "web", "ID": "consul", "Port": 4})
        until("the use is shown", lambda: anyone.listed()["default"]["used"]["instances"] == 4)
        assert anyone.listed()["default"]["quota"] is None

        limits = ["--instances", 4, "--stored-bytes", "1KB", "--leases", 0, "--prefixes", "a/,_v2/nodes/a/"]
        assert "leases have no effect" in anyone.quorate("quota", "set", "namespace", "default", *limits).stderr
        rejected(anyone.register(5, "default"), full)
        assert full in anyone.quorate("persistent", "add", "db", "127.0.0.1:5", check=False).stderr
        assert full in agent.http("agent/service/register", {"Name": "web", "ID": "more"}, "PUT")[1]
        with pytest.raises(quorate.ResourceExhaustedError, match=full):
            client.register("web", "127.0.0.1:5")
        passes(anyone.register(5, "elsewhere"))
        registration.deregister()
        passes(anyone.register(5, "default"))

        anyone.quorate("quota", "set", "namespace", "default", "--instances", 0)
        passes(anyone.register(5, "default"))
        anyone.quorate("persistent", "add", "db", "127.0.0.1:3", "--weight", 7)
        agent.register({"Name": "web", "ID": "consul", "Port": 6})
        anyone.quorate("quota", "set", "namespace", "default", "--instances", "none")
        passes(anyone.register(6, "default"))

    full = "namespace default on stored bytes"
    with ThreadPoolExecutor(16) as pool:
        assert [status for status, _ in pool.map(lambda number: anyone.put(f"a/{number}", 300), range(64))].count(
            200
        ) <= 3
    anyone.quorate("del", "a/", "--prefix")
    passes(anyone.put("a/1", 1000))
    passes(anyone.put("b/1", 5000))
    rejected(anyone.put("a/1", 1001), full)
    nested = {"failure": [{"request_txn": {"success": [{"request_put": put("a/2", 4)}]}}]}
    rejected(anyone.http("POST", "/v3/kv/txn", nested), full)
    rejected(anyone.http("POST", "/v3/lock/lock", {"name": encoded("a")}), full)
    rejected(anyone.http("POST", "/v3/election/campaign", {"name": encoded("a")}), full)
    rejected(anyone.http("PUT", "/v1/key?key=a/2", {"value": "", "mod_revision": 0}), full)
    assert full in agent.server.etcdctl("put", "a/2", "", check=False).stderr
    assert full in anyone.http("PUT", "/v2/keys/a/2?value=v")[1]
    anyone.quorate("quota", "set", "namespace", "default", "--stored-bytes", 900)
    passes(anyone.put("a/1", 950))
    anyone.quorate("del", "a/1")
    passes(anyone.put("a/2", 900))
    assert anyone.metric("rejections_total", "default", "instances") == 4

    anyone.quorate("quota", "delete", "namespace", "default")
    passes(anyone.put("a/3", 5000))
    assert anyone.quorate("quota", "delete", "namespace", "default", check=False).returncode == 6


def test_a_namespace_covers_its_users_and_only_root_is_above_it(servers):
    server = servers.start("serve", *FAST)
    root = secure(server)
    web, ci, other = (User(server, name) for name in ("shop/web", "ci", "other"))
    passes(web.put("shop/a", 60))
    passes(web.grant(1))
    used = root.listed()["shop"]["used"]
    assert (used["stored_bytes"], used["leases"]) == (60, 1)

    limits = ["--leases", 2, "--watches", 2, "--stored-bytes", 100, "--instances", 2]
    root.quorate("quota", "set", "namespace", "shop", "--users", "ci", *limits, "--why", "a new team")
    root.quorate("quota", "set", "user", "ci", "--instances", 1)
    passes(ci.grant())
    rejected(web.grant(), "namespace shop on leases")
    rejected(ci.http("POST", "/v3/lock/lock", {"name": encoded("shop/l")}), "namespace shop on leases")
    assert "already exists" in web.grant(1)[1]
    rejected(ci.put("shop/b", 41), "namespace shop on stored bytes")
    passes(ci.register(1, "elsewhere"))
    rejected(ci.register(2), "user ci on instances")
    passes(other.register(1))
    passes(web.register(2))
    rejected(other.register(3), "namespace shop on instances")
    with contextlib.ExitStack() as watches:
        assert [web.watch(watches), ci.watch(watches)] == [None, None]
        assert "namespace shop on watches" in web.watch(watches)
        assert [other.watch(watches), root.watch(watches)] == [None, None]
    for response in (other.grant(), root.grant(), root.register(3), root.put("shop/b", 500)):
        passes(response)
    passes(web.http("POST", "/v3/lease/revoke", {"ID": 1}))
    passes(web.grant())

    assert (set(ci.listed()), set(other.listed())) == ({"shop", "ci"}, {"other"})
    assert other.http("GET", "/v1/quotas?namespace=shop")[0] == 403
    assert [one.metric("limit", "shop", "leases") for one in (ci, other, User(server))] == [2, None, None]
    assert ci.http("POST", "/v1/quotas", {"user": "ci", "instances": "none"})[0] == 403
    assert ci.http("DELETE", "/v1/quotas?user=ci")[0] == 403
    assert root.http("POST", "/v1/quotas", {"namespace": "cart", "users": ["ci"]})[0] == 409
    assert re.search(r"set the quota of namespace shop: instances 2.*root.*a new team", root.quorate("audit").stdout)

    root.quorate("user", "delete", "ci")
    assert "there is no user ci" in root.quorate("quota", "set", "user", "ci", "--instances", 0).stderr
    root.quorate("user", "add", "ci", stdin="password\n")
    root.quorate("user", "grant-role", "ci", "team")
    rejected(User(server, "ci").register(9, "elsewhere"), "user ci on instances")


def test_requests_are_measured_and_limited_but_not_heartbeats(servers):
    [agent] = agents(servers, 1, *FAST)
    server, anyone = agent.server, User(agent.server)
    passes(anyone.register(1))
    anyone.quorate("quota", "set", "namespace", "shop", "--requests-per-second", 0)
    for path in ("services/web", "services/web/events", "services"):
        rejected(anyone.http("GET", f"/v1/{path}?namespace=shop"), "namespace shop on requests per second")
    rejected(agent.http("health/service/web?ns=shop"), "namespace shop on requests per second")
    passes(anyone.http("POST", "/v1/services/web/instances/127.0.0.1:1/heartbeat?namespace=shop"))
    passes(anyone.register(1, "elsewhere"))

    root = secure(server)
    web, other = User(server, "shop/web"), User(server, "other")
    rejected(web.put("shop/a", 10), "namespace shop on requests per second")
    passes(other.register(2))
    passes(root.register(3))

    root.quorate("quota", "set", "namespace", "shop", "--requests-per-second", "180/min")
    with web.client() as client:
        before = root.metric("rejections_total", "shop", "requests_per_second")
        # The SDK repeats what is rejected.
        until(
            "it is limited",
            lambda: (
                client.put("shop/a", "v") and root.metric("rejections_total", "shop", "requests_per_second") > before
            ),
        )
        until(
            "its rate is shown",
            lambda: client.put("shop/a", "v") and root.metric("used", "shop", "requests_per_second"),
        )


def test_the_use_is_the_clusters_and_outlasts_the_leader_and_a_restart(servers):
    members = servers.cluster("serve", 3, *FAST)

    def leads(member):
        return "\netcd_server_is_leader 1" in member.http("/metrics")[1]

    leader = until("there is a leader", lambda: next(filter(leads, members), None))
    second, third = (member for member in members if member is not leader)
    secure(leader)
    root, ci = User(second, "root"), User(leader, "ci")
    root.quorate("quota", "set", "user", "ci", "--instances", 2, "--watches", 2, "--leases", 1, "--stored-bytes", 100)
    passes(ci.grant())
    passes(ci.put("shop/a", 80))
    everything = {"instances": 2, "watches": 2, "leases": 1, "stored_bytes": 80}

    def is_full_at(member):
        user = User(member, "ci")
        user.awaits("used", "ci", **everything)
        rejected(user.register(9), "user ci on instances")
        rejected(user.grant(), "user ci on leases")
        rejected(user.put("shop/b", 21), "user ci on stored bytes")
        with contextlib.ExitStack() as watches:
            assert "user ci on watches" in user.watch(watches)

    def is_kept(value):
        until("a write succeeds", lambda: User(second, "root").put("shop/w", len("shop/w") + value)[0] == 200)
        for watch in watches:
            assert any(len(event.kv.value) == value for batch in watch for event in batch.events)
        until(
            "the key is deleted",
            lambda: User(second, "root").quorate("del", "shop/w", check=False).returncode in (0, 6),
        )

    with ci.client(second, third) as client:
        registrations = [client.register("web", f"127.0.0.1:{port}") for port in (1, 2)]
        watches = [client.watch("shop/w") for _ in range(2)]
        for member in members:
            is_full_at(member)
        assert {name: root.listed("user", "ci")["ci"]["used"][name] for name in everything} == everything

        root.quorate("quota", "set", "user", "ci", "--instances", 1, "--watches", 1)
        for member in members:
            User(member, "ci").awaits("limit", "ci", instances=1, watches=1)
        leader.kill()
        is_kept(1)
        is_full_at(third)
        assert leader.name in root.quorate("quota").stderr

        for member in (second, third):
            member.kill()
        for member in members:
            member.start()
        for member in members:
            member.wait()
        is_kept(2)
        is_full_at(leader)
        assert len(registrations) == 2


def test_a_promoted_standby_enforces_the_quotas_that_its_mirror_ignores(servers):
    primary, standby = (User(servers.start("serve", *FAST)) for _ in range(2))
    passes(primary.put("shop/a", 200))
    primary.quorate("quota", "set", "namespace", "shop", "--stored-bytes", 100, "--prefixes", "shop/")
    mirror = [QUORATE, "mirror", "--from", primary.server.url, "--to", standby.server.url, "--once"]
    run(*mirror, "--request-timeout", TIMEOUT)
    standby.quorate("standby", "promote", "--yes")
    standby.awaits("used", "shop", stored_bytes=200)
    rejected(standby.put("shop/b", 10), "namespace shop on stored bytes")


def test_mistakes_are_named_and_a_rate_limit_is_no_outage(servers):
    server = servers.start("serve", *FAST)
    root = secure(server)
    warnings = root.quorate("quota", "set", "namespace", "o", "--users", "shop/web", "--prefixes", "o/*").stderr
    assert "no longer counts for its own namespace, shop" in warnings and "no wildcard" in warnings
    passes(root.http("POST", "/v1/quotas", {"User": "ci", "requestsPerSecond": 0}))
    assert root.http("POST", "/v1/quotas", {"user": "ci", "leases": 1, "Leases": 2})[0] == 400
    ci = User(server, "ci")
    for command in ("quota", "alerts", "top", "slots replicas 1"):
        said = ci.quorate(*command.split(), check=False).stderr
        assert "quota of user ci" in said and "reachable" not in said, said
