"""Consul changes that were acknowledged without a quorum outlast a restart of their member."""

import json
import os

from consul_support import agents
from servers import TIMEOUT, until

FLAGS = ("--registry-warm-up", "1s", "--bcrypt-cost", "4")


def stored(agent, *flags, **options):
    """The address of each stored registration, by its ID."""
    flags = ("--output", "json", "--request-timeout", TIMEOUT, *flags)
    listed = json.loads(agent.server.quorate("persistent", "list", *flags, **options).stdout)
    return {one["id"]: one["address"] for one in listed}


def pending(agent):
    return sorted(agent.server.data.glob("consul-pending/*"))


def isolate(agent, *others):
    for other in others:
        other.server.kill()
    until("the quorum is lost", lambda: agent.get("status/leader") == "")


def register(agent, name, port=1, **options):
    return agent.register({"Name": "web", "ID": name, "Port": port}, **options)


def test_changes_are_served_after_a_restart_and_stored_when_the_quorum_returns(servers):
    one, two, three = agents(servers, 3, *FLAGS)
    for name in ("moved", "gone", "returned", "replaced"):
        register(one, name)
    isolate(one, two, three)

    (one.server.data / "consul-pending").write_text("a file, where the directory belongs")
    assert "disk" in register(one, "unsaved", expect=500)
    (one.server.data / "consul-pending").unlink()
    for name in ("new", "moved", "replaced", "undone"):
        register(one, name, 2)
    one.register({"Name": "web", "ID": "ttl", "Port": 2, "Check": {"TTL": "10m"}})
    for name in ("gone", "returned", "undone"):
        one.put(f"service/deregister/{name}")
    one.put("service/maintenance/moved?enable=true")

    one.server.kill()
    one.server.start()
    one.until("web", {"new": "passing", "moved": "critical", "replaced": "passing", "ttl": "critical"})
    one.put("check/pass/service:ttl")

    def up():
        instances = json.loads(one.server.http("/v1/services/web")[1])["instances"]
        return {instance["id"] for instance in instances if instance["status"] == "up"}

    until("the SDKs see them", lambda: up() == {"new", "replaced", "ttl"})

    # Later registrations through the majority win. The member needs no Consul listener to store the rest.
    one.server.kill()
    two.server.start()
    three.server.start().wait()
    for name in ("returned", "replaced"):
        until("it is stored", lambda name=name: register(three, name, 3) == "" and ":3" in stored(three)[name])
    at = one.server.command.index("--listen-consul")
    del one.server.command[at : at + 2]
    one.server.start()
    one.server.until("the files are gone", lambda: pending(one) == [])
    ports = {"new": 2, "moved": 2, "ttl": 2, "returned": 3, "replaced": 3}
    assert stored(two) == {name: f"127.0.0.1:{port}" for name, port in ports.items()}
    until("it is in maintenance mode", lambda: (two.statuses("web") or {}).get("moved") == "critical")


def test_the_later_change_wins_with_the_rights_of_its_user(servers):
    one, two, three = agents(servers, 3, *FLAGS)
    for command in ["role add web", "role grant-service web register web", "user add root"]:
        one.server.quorate(*command.split(), stdin="password\n")
    for user in ("kept", "deleted"):
        one.server.quorate("user", "add", user, stdin="password\n")
        one.server.quorate("user", "grant-role", user, "web")
    for name in ("gone", "moved", "paused", "paused-and-gone"):
        register(one, name)
    one.server.quorate("auth", "enable")
    kept, deleted = ({"X_Consul_Token": f"{user}:password"} for user in ("kept", "deleted"))
    as_root = {"env": os.environ | {"QUORATE_PASSWORD": "password"}}
    three.server.quorate("user", "list", "--user", "root", "--request-timeout", TIMEOUT, **as_root)

    # The third member misses these changes, and then makes its own.
    assert three.server.stop() == 0
    for name in ("gone", "moved", "paused"):
        register(one, name, 2, **kept)
    one.put("service/deregister/paused-and-gone", **kept)
    until("they are stored", lambda: pending(one) == [])
    one.server.kill()
    two.server.kill()
    three.server.start()
    until("it has no leader", lambda: three.http("status/leader") == (200, '""'))
    three.put("service/deregister/gone", **kept)
    register(three, "moved", 3, **kept)
    for name in ("paused", "paused-and-gone"):
        three.put(f"service/maintenance/{name}?enable=true", **kept)
    register(three, "forbidden", **deleted)
    assert not any(b"password" in file.read_bytes() for file in pending(three))
    until("they are counted", lambda: "quorate_consul_pending_changes 5" in three.server.http("/metrics")[1])
    three.server.kill()

    one.server.start()
    two.server.start().wait()
    two.server.quorate("user", "delete", "deleted", "--user", "root", "--request-timeout", TIMEOUT, **as_root)
    three.server.start()
    three.server.until("the files are gone", lambda: pending(three) == [])
    assert stored(two, "--user", "root", **as_root) == {"moved": "127.0.0.1:3", "paused": "127.0.0.1:2"}
    root = {"X_Consul_Token": "root:password"}
    two.until("web", {"moved": "passing", "paused": "critical"}, **root)
    assert "undoing a Consul change" in three.server.output()
