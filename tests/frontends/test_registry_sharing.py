"""One user's registrations and reads cost the others neither their room nor an alert."""

import json

import quorate
from ads_client import EDS, Ads, node
from servers import QUORATE, until


def register(server, namespace, service, **options):
    path = f"/v1/services/{service}/instances/127.0.0.1:1?namespace={namespace}"
    return server.http(path, '{"ttl": "1h"}', method="PUT", **options)[0] == 200


def test_reading_unregistered_names_takes_no_room_and_raises_no_alert(servers):
    limits = ("--max-namespaces", 2, "--max-services-per-namespace", 2)
    server = servers.start("serve", "--traffic-interval", "100ms", "--registry-warm-up", "0s", *limits)
    defaults = {"service": "shop/*", "alerts": {"min_healthy": 2, "for": "0s"}}
    assert server.http("/v1/policies", json.dumps(defaults))[0] == 200
    names = [name for number in range(3) for name in (f"shop/guess-{number}", f"guess-{number}/web")]
    reader = Ads(servers, server, node("reader"), EDS, names)
    while len(reader.resources) < len(names):
        reader.next()
    assert register(server, "shop", "orders") and register(server, "billing", "orders")
    alerts = until("an alert fires", lambda: json.loads(server.http("/v1/alerts?namespace=shop")[1])["alerts"])
    assert [alert["service"] for alert in alerts] == ["orders"]


def test_a_user_is_one_holder_in_all_namespaces_and_root_has_a_reserve(servers):
    server = servers.start("serve", "--max-instances", 16, "--bcrypt-cost", 4)
    users = ["first", "second", "root"]
    for user in users:
        server.quorate("user", "add", user, stdin="password\n")
        server.quorate("role", "add", user)
        server.quorate("user", "grant-role", user, user)
    for role in users[:2]:
        server.quorate("role", "grant-service", role, "register", "*", "--namespace", "*")
    server.quorate("auth", "enable")

    def flood(user):
        token = json.loads(server.http("/v1/login", json.dumps({"user": user, "password": "password"}))[1])["token"]
        headers = {"Authorization": f"Bearer {token}"}
        return sum(register(server, f"{user}-{number}", "web", headers=headers) for number in range(30))

    assert [flood(user) for user in users] == [16, 2, 4]


class Teams:
    """Enables authentication. Each user has a role of its name, with one right on all services."""

    def __init__(self, members, **rights):
        self.members, self.tokens = members, {}
        for user in [*rights, "root"]:
            members[0].quorate("user", "add", user, stdin="password\n")
        for user, right in rights.items():
            members[0].quorate("role", "add", user)
            members[0].quorate("role", "grant-service", user, right, "*", "--namespace", "*")
            members[0].quorate("user", "grant-role", user, user)
        members[0].quorate("auth", "enable")
        for member in members:
            until("authentication is on", lambda member=member: member.http("/v1/services")[0] == 401)
        for user in [*rights, "root"]:
            self.tokens[user] = self.call(None, "POST", "/v1/login", {"user": user, "password": "password"})["token"]

    def headers(self, user):
        return {"Authorization": f"Bearer {self.tokens[user]}"} if user else {}

    def call(self, user, method, path, body=None, at=0):
        status, text = self.members[at].http(path, body and json.dumps(body), method=method, headers=self.headers(user))
        assert status == 200, text
        return json.loads(text)


def test_a_user_is_one_holder_on_all_members(servers):
    members = servers.cluster("serve", 3, "--max-instances", 16, "--bcrypt-cost", 4)
    teams = Teams(members, first="register", second="register")

    def flood(user, member):
        return sum(register(member, f"{user}-{member.name}-{n}", "web", headers=teams.headers(user)) for n in range(30))

    assert flood("first", members[0]) == 16
    until("it is replicated", lambda: "\nquorate_registry_instances 16\n" in members[1].http("/metrics")[1])
    assert [flood(user, members[1]) for user in ("first", "second")] == [0, 2]


def test_an_instance_goes_with_its_user_or_right_even_if_its_member_has_stopped(servers):
    members = servers.cluster("serve", 3, "--bcrypt-cost", 4)
    users = ["deleted", "revoked", "stranded", "operator", "rotated"]
    teams = Teams(members, **dict.fromkeys(users, "register"))
    scope = {"namespace": "*", "service": "", "prefix": True}
    teams.call("root", "PUT", "/v1/role/services?name=operator", scope | {"rights": ["register", "operate"]})
    for user in users:
        body = {"address": "127.0.0.1:1", "ttl": "1h"}
        at = 2 if user == "stranded" else 0
        teams.call(user, "PUT", f"/v1/services/web/instances/{user}?majority=true", body, at=at)

    def all_have(*expected):
        def view(at):
            return teams.call("root", "GET", "/v1/services/web", at=at)

        def agree():
            return all({one["id"] for one in view(at)["instances"]} == set(expected) for at in range(len(members)))

        until(f"the instances are {expected}", agree)
        return view(0)

    all_have(*users)
    # A heartbeat moves an instance to another member, but not to another user.
    teams.call("root", "POST", "/v1/services/web/instances/revoked/heartbeat", at=1)
    teams.call("root", "PUT", "/v1/user/password?name=rotated", {"password": "another"})
    teams.call("root", "DELETE", "/v1/user?name=operator")
    teams.call("root", "DELETE", "/v1/user?name=deleted")
    teams.call("root", "PUT", "/v1/role/services?name=revoked", scope | {"rights": ["discover"]})
    line = ["register", "web", "127.0.0.1:2", "--id", "of-session", "--ttl", "1h", "--endpoints", members[2].client]
    client = servers.spawn("client", QUORATE, *line, env={"QUORATE_USER": "stranded", "QUORATE_PASSWORD": "password"})
    all_have("stranded", "of-session", "operator", "rotated")
    client.kill()
    members.pop().kill()
    members[0].wait()
    teams.call("root", "DELETE", "/v1/user?name=stranded")
    assert {one["reason"] for one in all_have("operator", "rotated")["removed"]} == {"operator"}


def test_only_trusted_callers_raise_an_alert_on_errors(servers):
    server = servers.start("serve", "--traffic-interval", "100ms", "--registry-warm-up", "0s", "--bcrypt-cost", 4)
    teams = Teams([server], reader="discover")
    rules = {"service": "*", "alerts": {"error_rate": "5%", "min_calls": 1, "for": "0s", "window": "10m"}}
    teams.call("root", "POST", "/v1/policies", rules)
    for user in ("reader", "root"):
        service = f"called-by-{user}"
        assert register(server, "default", service, headers=teams.headers("root"))
        client = servers.enter_context(
            quorate.Client(server.client, user=user, password="password", request_timeout=60)
        )
        client.discover(service)
        client.pick(service).report(quorate.Outcome.FAIL)

        def is_counted(service=service):
            found = teams.call("root", "GET", f"/v1/traffic/{service}?window=10m")["services"]
            return any(row["calls"] for one in found for row in one["rows"])

        until("the call is counted", is_counted)
    alerts = until("an alert fires", lambda: teams.call("root", "GET", "/v1/alerts?namespace=default")["alerts"])
    assert [alert["service"] for alert in alerts] == ["called-by-root"]
