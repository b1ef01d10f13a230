"""Teams share the catalog: its write path and its limits. A user's persistent instances go with its right."""

import json
import os
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from consul_support import agents
from servers import until


class User:
    """Makes requests through one member."""

    def __init__(self, agent, name):
        self.agent, self.name = agent, name
        login = json.dumps({"user": name, "password": "password"})
        until(f"{name} can log in", lambda: agent.server.http("/v1/login", login)[0] == 200)
        self.token = json.loads(agent.server.http("/v1/login", login)[1])["token"]

    def http(self, method, path, body=None):
        body = body if body is None or isinstance(body, str) else json.dumps(body)
        headers = {"Authorization": f"Bearer {self.token}"}
        return self.agent.server.http(f"/v1/{path}", body, method=method, headers=headers)

    def must(self, *request):
        status, text = self.http(*request)
        assert status == 200, text
        return json.loads(text or "null")

    def register(self, name, expect=200, **fields):
        self.agent.register({"Name": "web", "ID": name, **fields}, expect=expect, X_Consul_Token=self.token)

    def quorate(self, *arguments):
        env = os.environ | {"QUORATE_PASSWORD": "password"}
        return self.agent.server.quorate(*arguments, "--user", self.name, env=env)

    def instances(self):
        return set(self.agent.statuses("web", X_Consul_Token=self.token) or ())

    def records(self, query):
        return self.must("GET", f"audit?{query}")["total"]


def secured(servers, size, rights, *flags):
    """A cluster with root, and a user for each entry of `rights` on the default namespace."""
    members = agents(servers, size, "--bcrypt-cost", "4", "--registry-warm-up", "1s", *flags)
    run = members[0].server.quorate
    for user, granted in [*rights.items(), ("root", None)]:
        if granted:
            run("role", "add", user)
            run("role", "grant-service", user, granted, "*")
        run("user", "add", user, stdin="password\n")
        run("user", "grant-role", user, user)
    members[0].register({"Name": "web", "ID": "anonymous"})
    run("auth", "enable")
    return members


def metric(agent, name):
    return float(re.search(rf"^{name} (\S+)$", agent.server.http("/metrics")[1], re.MULTILINE)[1])


def override(instance, weight=1):
    target = {"namespace": "default", "service": "web", "instance": instance}
    return "POST", "overrides", {"target": target, "effect": "weight", "value": weight}


def fill(attempt):
    """The number of attempts that succeed before one meets a limit."""
    for number in range(2000):
        status, text = attempt(number)
        if status != 200:
            assert "limit reached" in text
            return number
    pytest.fail("no limit was reached")


def test_busy_writers_at_every_member_fail_no_other_change(servers):
    members = secured(servers, 3, {"noisy": "register,operate", "shop": "operate"})
    is_over, rounds = threading.Event(), []

    def flood(noisy, name):
        while not is_over.is_set():
            noisy.register(name, Port=1 + len(rounds) % 60_000)
            rounds.append(name)

    with ThreadPoolExecutor(6) as pool:
        floods = [pool.submit(flood, User(members[number % 3], "noisy"), f"n{number}") for number in range(6)]
        try:
            until("every writer has had turns", lambda: len(set(rounds)) == 6 or any(one.done() for one in floods))
            for number, member in enumerate(members):
                root, shop = User(member, "root"), User(member, "shop")
                root.must(*override(f"bad-{number}"))
                # Planning this takes far longer than a registration.
                shop.must("POST", "policies", "---\n".join(f"service: s{number}-{i}\n" for i in range(100)))
                root.must("POST", "roles", {"name": f"newcomer-{number}"})
        finally:
            is_over.set()
    for one in floods:
        one.result()
    until("all are recorded", lambda: root.records("search=newcomer") == 3)


def test_a_repeated_registration_writes_nothing(servers):
    [agent] = secured(servers, 1, {"shop": "register"})
    root, shop = User(agent, "root"), User(agent, "shop")

    def stored():
        [same] = [one for one in root.must("GET", "services/web")["instances"] if one["id"] == "same"]
        return same["metadata"]["consul.registration"], root.records("user=shop")

    for fields in [{}, {"Check": {"TTL": "10m"}, "Tags": ["a"]}]:
        shop.register("same", **fields)
        before = stored()
        assert "changed_at_ms" in before[0]
        shop.register("same", **fields)
        assert stored() == before
    # This one restarts the time for which the instance has been critical.
    timed = {"TTL": "10m", "DeregisterCriticalServiceAfter": "1m"}
    shop.register("same", Check=timed)
    before = stored()
    shop.register("same", Check=timed)
    assert (stored()[0] != before[0], stored()[1]) == (True, 3)


def test_what_needed_only_register_goes_with_the_user_or_the_right(servers):
    rights = dict.fromkeys(["deleted", "revoked", "renewed", "kept"], "register") | {"operator": "register,operate"}
    members = secured(servers, 3, rights)
    users = {name: User(members[0], name) for name in rights}
    for name, user in users.items():
        user.register(name)
    users["deleted"].register("taken-over")
    users["kept"].register("taken-over")
    # Maintenance mode does not change whose an instance is.
    members[0].put("service/maintenance/deleted?enable=true", X_Consul_Token=users["operator"].token)

    leader = next(one for one in members if metric(one, "etcd_server_is_leader"))
    leader.server.kill()
    root = User(next(one for one in members if one is not leader), "root")
    until("there is a new leader", lambda: root.http("POST", "roles", {"name": "probe"})[0] in (200, 409))
    root.quorate("user", "revoke-role", "revoked", "revoked")
    for name in ("deleted", "operator", "renewed"):
        root.must("DELETE", f"user?name={name}")
    root.must("POST", "users", {"name": "renewed", "password": "password"})
    root.quorate("user", "grant-role", "renewed", "renewed")
    until("they are gone", lambda: root.instances() == {"anonymous", "operator", "kept", "taken-over"})
    assert root.records("search=remove+persistent+instance+register+right") == 3
    assert root.records("user=revoked&search=add+persistent+instance") == 1


def test_a_promotion_keeps_every_instance_and_binds_it_to_a_user_of_the_same_name(servers):
    names = ["absent", "present", "first", "second"]
    [agent] = secured(servers, 1, dict.fromkeys(names, "register"))
    root = User(agent, "root")
    for name in names[:2]:
        User(agent, name).register(name)
    root.quorate("standby", "demote")
    root.must("DELETE", "user?name=absent")
    root.quorate("standby", "promote", "--force")
    # The second removal shows that the leader has finished a whole round since the promotion.
    for name in ("first", "second", "present"):
        if name != "present":
            User(agent, name).register(name)
        root.must("DELETE", f"user?name={name}")
        until(f"{name} is gone", lambda name=name: name not in (root.instances() or {name}))
    assert root.instances() == {"anonymous", "absent"}


def test_a_team_that_fills_a_limit_leaves_room_for_others_and_their_records(servers):
    rights = {"noisy": "register,operate", "shop": "register,operate"}
    [agent] = secured(servers, 1, rights, "--max-persistent-instances", "64")
    root, noisy, shop = (User(agent, name) for name in ("root", "noisy", "shop"))

    def instances(user):
        def attempt(number):
            if number % 2:
                body = {"instance": {"address": "127.0.0.1:1"}}
                return user.http("PUT", f"services/web/persistent/{user.name}{number}", body)
            body = {"Name": "web", "ID": f"{user.name}{number}"}
            return agent.http("agent/service/register", body, "PUT", X_Consul_Token=user.token)

        return fill(attempt)

    assert [instances(user) for user in (noisy, shop, root)] == [63, 8, 16]
    before = root.records("user=root"), root.records("user=shop")
    assert fill(lambda number: noisy.http(*override(f"pod-{number}"))) == 1000
    noisy.must(*override("pod-0", weight=2))
    assert (root.records("user=root"), root.records("user=shop"), root.records("")) == (*before, 1000)
    shop.must(*override("own"))
    root.must(*override("bad"))


def test_a_team_that_fills_the_policies_leaves_room_for_others(servers):
    [agent] = secured(servers, 1, {"noisy": "operate", "shop": "operate"})
    root, noisy, shop = (User(agent, name) for name in ("root", "noisy", "shop"))

    def apply(number):
        return noisy.http("POST", "policies", "---\n".join(f"service: s{number}-{i}\n" for i in range(500)))

    assert fill(apply) == 20
    shop.must("POST", "policies", "service: orders\n")
    root.must("POST", "policies", "service: billing\n")


def test_persistent_instances_take_names_from_their_own_users_share(servers):
    rights = {"noisy": "discover,register,operate", "shop": "discover,register,operate"}
    [agent] = secured(servers, 1, rights, "--max-services-per-namespace", "16")
    for name, count in [("noisy", 15), ("shop", 1), ("root", 1)]:
        user = User(agent, name)
        for number in range(count):
            user.must("PUT", f"services/{name}{number}/persistent/a", {"instance": {"address": "127.0.0.1:1"}})
            path = f"services/{name}{number}"
            until(f"{path} is registered", lambda user=user, path=path: user.must("GET", path)["instances"])
