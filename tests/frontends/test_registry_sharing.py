"""One user's registrations and reads cost the others neither their room nor an alert."""

import json

from ads_client import EDS, Ads, node
from servers import until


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
