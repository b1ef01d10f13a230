"""Copies in r-nacos, where a program that registers at a copy's address can pass for the copy."""

import random
import signal
import threading
import time
import types

import pytest
from bridge_support import Bridge, instances, unmarked
from consul_support import Backend
from migration_support import PASSWORD, Nacos, cluster
from nacos_grpc import Connection
from rnacos_support import join, rnacos
from servers import QUORATE, TIMEOUT, until

from tests.interop.test_bridge import NacosClient

# r-nacos adds 3 s to each.
SHORT_TIMEOUTS = {"RNACOS_NAMING_HEALTH_TIMEOUT_SECOND": 5, "RNACOS_NAMING_INSTANCE_TIMEOUT_SECOND": 8}


class Sides:
    def __init__(self, servers):
        self.servers, [self.member] = servers, cluster(servers, 1)
        self.theirs, self.ours = NacosClient(rnacos(servers, **SHORT_TIMEOUTS)), NacosClient(self.member.nacos)
        self.bridge = Bridge(servers, self.member, "nacos", f"http://{self.theirs.api.address}")
        self.connection = Connection(servers, types.SimpleNamespace(nacos=self.theirs.api.address))

    def start(self, *ports, weight=1):
        """With copies of these instances of Quorate."""
        for port in ports:
            self.ours.api.instance("POST", "web", port, weight=weight)
        process = self.bridge.start("--warm-up", "0")
        until("the copies are there", lambda: self.bridge.status().get("copies_in_old") == len(ports))
        return process

    def register(self, protocol, port, weight=1, cluster="DEFAULT"):
        """In r-nacos, and without metadata, so that the program inherits any marks."""
        if protocol == "grpc":
            instance = {"ip": "127.0.0.1", "port": port, "weight": weight, "clusterName": cluster}
            instance |= {"healthy": True, "enabled": True, "ephemeral": True}
            self.connection.ok("InstanceRequest", serviceName="web", groupName="DEFAULT_GROUP", instance=instance)
            return
        ephemeral = str(protocol == "beats").lower()
        self.theirs.api.instance(
            "POST", "web", port, ephemeral=ephemeral, metadata="", weight=weight, clusterName=cluster
        )
        if protocol == "beats":
            stopping = threading.Event()
            place = {"serviceName": "web", "ip": "127.0.0.1", "port": port, "clusterName": cluster}

            def beat():
                while not stopping.wait(2):
                    self.theirs.api.text("PUT", "v1/ns/instance/beat", **place)

            thread = threading.Thread(target=beat)
            thread.start()
            self.servers.callback(thread.join)
            self.servers.callback(stopping.set)

    def hosts(self):
        return self.theirs.api.hosts("web")

    def has(self, *ports):
        until(f"r-nacos offers {ports}", lambda: sorted(self.theirs.ports("web")) == sorted(ports))

    def expiry(self, check):
        """Calls `check` until an instance without beats has expired."""
        self.theirs.register("clock", 1)
        until("the clock has expired", lambda: check() or not self.theirs.api.hosts("clock"))


@pytest.fixture
def sides(servers):
    return Sides(servers)


def test_a_copy_has_its_cluster_and_leaves_at_once_unless_it_is_the_last(sides):
    sides.ours.api.instance("POST", "web", 1, clusterName="east", weight=2)
    sides.ours.register("web", 2)
    sides.bridge.start("--warm-up", "0")
    sides.has(1, 2)
    sides.bridge.expect()
    assert (sides.hosts()[1]["clusterName"], sides.hosts()[1]["weight"]) == ("east", 2.001)

    sides.ours.api.instance("DELETE", "web", 1, clusterName="east")
    sides.has(2)
    assert (sides.hosts()[1]["healthy"], sides.hosts()[1]["metadata"]) == (True, {})
    until("it is expiring", lambda: sides.bridge.status()["counts"].get("expiring") == 1)
    shown = sides.bridge.command("status", "--wait", "0.5")
    assert "leave out the name" in sides.bridge.command("status", "nacso").stderr
    assert shown.returncode == 10 and "may be programs (1):\n  web  127.0.0.1:1\n" in shown.stdout
    # The original returns while its copy is hidden.
    sides.ours.register("web", 1)
    sides.has(1, 2)
    sides.ours.deregister("web", 1)
    sides.has(2)
    sides.ours.deregister("web", 2)

    def is_empty():
        hosts = sides.hosts()
        assert hosts.get(1, {"weight": 0})["weight"] == 0 and hosts.get(2, {"weight": 1})["weight"] > 0
        assert not any("bridge" in name for name in instances(sides.member, "web"))
        return not hosts

    until("both have expired", is_empty)
    until("none is expiring", lambda: sides.bridge.expect()["safe"])


@pytest.mark.parametrize("others", [(), (2,)])
def test_the_status_waits_for_a_program_that_passes_for_its_copy(sides, others):
    sides.start(1, *others)
    assert sides.bridge.expect()["safe"]
    sides.register("grpc", 1)
    sides.ours.deregister("web", 1)
    until("the bridge has noticed", lambda: sides.bridge.status()["copies_in_old"] == len(others))
    shown = sides.bridge.command("status")
    assert shown.returncode == 10 and "Registered only in Nacos (1):\n  web  127.0.0.1:1" in shown.stdout


def waiting_status(sides, *flags):
    """After the removal of the instance 1."""
    sides.ours.deregister("web", 1)
    until("it is expiring", lambda: "expiring" in sides.bridge.status()["counts"])
    command = QUORATE, "bridge", "status", "--endpoints", sides.member.url, *flags
    status = sides.servers.spawn("".join(["status", *flags]), *command)
    until("it waits", lambda: "waiting" in status.output())
    return status


def test_the_status_finds_a_program_that_moves_back_during_its_wait(sides):
    sides.start(1, 2, 3)
    status = waiting_status(sides)
    until("the first copy is unhealthy", lambda: 1 not in sides.hosts())
    sides.register("grpc", 2)
    sides.ours.deregister("web", 2)
    assert status.process.wait(TIMEOUT) == 10
    assert "Registered only in Nacos (1):\n  web  127.0.0.1:2" in status.output()


def test_the_status_waits_through_a_change_of_leader_and_an_outage(sides):
    leader = sides.start(1, 2)
    sides.bridge.start("--warm-up", "0")
    until("two processes run", lambda: sides.bridge.status()["processes"] == 2)
    status = waiting_status(sides, "--request-timeout", "0.5")
    assert leader.stop() == 0
    sides.member.kill()
    until("the copy is unhealthy", lambda: 1 not in sides.hosts())
    sides.member.env = {"QUORATE_REGISTRY_WARM_UP": "1s"}
    sides.member.start().wait()
    assert status.process.wait(TIMEOUT) == 0


def test_the_status_was_safe_if_copies_keep_expiring(sides):
    ports = list(range(1, 300))
    sides.start(*ports)
    early, late = waiting_status(sides, "--wait", "3"), waiting_status(sides, "--wait", "25")
    while late.process.poll() is None:
        sides.ours.deregister("web", ports.pop())
        time.sleep(0.2)
    assert early.process.wait() == late.process.wait() == 10
    assert "raise --wait" in early.output() and "It was safe" in late.output()
    assert not sides.bridge.status()["was_safe"]


def test_every_weight_is_told_from_a_program_and_0_is_not_copied(sides):
    weights = [0.01, 0.07, 0.29, 1, 9.99, 100, 327.68, 655.34, 655.35]
    for port, weight in enumerate([0, *weights], 1):
        sides.ours.api.instance("POST", "web", port, weight=weight)
    sides.bridge.start("--warm-up", "0")
    until("the copies are there", lambda: sides.bridge.status().get("copies_in_old") == len(weights))
    sides.bridge.expect()
    assert sorted(round(host["weight"], 2) for host in sides.hosts().values()) == weights


def test_a_late_beat_is_reported_and_heals_the_copy(sides):
    sides.register("grpc", 2)
    sides.ours.register("web", 1)
    process = sides.bridge.start("--warm-up", "0", "--ttl", "60")
    sides.bridge.expect(only_in_old=1)
    process.process.send_signal(signal.SIGSTOP)
    sides.has(2)
    process.process.send_signal(signal.SIGCONT)
    until("it gives advice", lambda: "raise r-nacos's RNACOS_NAMING_HEALTH" in process.output())
    sides.has(1, 2)
    sides.bridge.expect(only_in_old=1)


def test_the_beat_of_an_expiring_copy_whose_original_returns_is_not_late(sides):
    process = sides.start(1)
    sides.ours.deregister("web", 1)
    until("it is expiring", lambda: "expiring" in sides.bridge.status()["counts"])
    # With the weight 0 it takes no calls, so the copy is not hidden.
    sides.register("grpc", 2, weight=0)
    until("the copy is unhealthy", lambda: list(sides.hosts()) == [2])
    sides.ours.register("web", 1)
    until("it is healthy", lambda: 1 in sides.hosts())
    until("none is expiring", lambda: "expiring" not in sides.bridge.status()["counts"])
    sides.bridge.expect(only_in_old=1)
    assert "RNACOS_NAMING_HEALTH" not in process.output()


def test_copies_are_renewed_between_rare_comparisons(sides):
    sides.ours.register("web", 1)
    sides.bridge.start("--interval", "1h")
    sides.has(1)
    sides.expiry(lambda: None)
    assert sides.theirs.ports("web") == [1]


@pytest.mark.parametrize(
    ("protocol", "weight", "name", "others"),
    [
        *((protocol, 1, "DEFAULT", others) for protocol in ("grpc", "beats") for others in ((), (2,))),
        *((protocol, *rest, (2,)) for protocol in ("grpc", "beats") for rest in ((3, "DEFAULT"), (1, "west"))),
        ("persistent", 1, "DEFAULT", (2,)),
    ],
)
def test_a_program_that_registers_over_its_copy_stays(servers, sides, protocol, weight, name, others):
    port = Backend(servers, "web").port
    sides.start(port, *others, weight=3)
    sides.register(protocol, port, weight, name)
    if (weight, name) == (1, "DEFAULT") and protocol != "persistent":
        assert "quorate.origin" in sides.hosts()[port]["metadata"]
    else:
        sides.bridge.expect(in_both=1)

    sides.ours.deregister("web", port)
    sides.bridge.expect(only_in_old=1)
    [copy] = [one for key, one in instances(sides.member, "web").items() if key.endswith("@bridge:nacos")]
    assert (copy["weight"], unmarked(copy["metadata"])) == (100 * weight, {})
    sides.bridge.stop()
    assert sides.bridge.remove().stdout == f"removed 1 copies from Quorate, and {len(others)} from Nacos\n"
    [host] = sides.hosts().values()
    assert (host["port"], host["clusterName"], round(host["weight"], 2)) == (port, name, weight)
    assert host["ephemeral"] == (protocol != "persistent")
    if protocol == "grpc":
        sides.connection.channel.close()
        sides.has()


def test_programs_that_register_while_their_copies_are_removed_stay(sides):
    ports, seeded = range(2, 402), random.Random(1)
    sides.start(1, *ports)
    for port in ports:
        sides.ours.deregister("web", port)
        # The registrations are spread over the bridge's rounds.
        time.sleep(seeded.random() / 50)
        if port - 5 in ports:
            sides.register("grpc", port - 5)
    for port in ports[-5:]:
        sides.register("grpc", port)
    sides.bridge.expect(only_in_old=len(ports))
    sides.has(1, *ports)
    sides.connection.channel.close()
    sides.has(1)


@pytest.mark.parametrize("successor", ["run", "remove"])
def test_another_process_restores_a_hidden_program(sides, successor):
    process = sides.start(1, 2, 3, 4)
    sides.register("grpc", 1)
    for port in 1, 2, 3:
        sides.ours.deregister("web", port)
    sides.has(4)
    process.kill()
    sides.register("grpc", 2)
    if successor == "run":
        sides.bridge.start("--warm-up", "0")
        sides.bridge.expect(only_in_old=2)
        sides.bridge.stop()
    done = sides.bridge.remove()
    assert done.returncode == 0 and "copies to expire in r-nacos" in done.stderr
    assert {port: round(host["weight"], 2) for port, host in sides.hosts().items()} == {1: 1, 2: 1}


def test_a_removal_counts_no_program_and_warns_of_an_empty_group(sides):
    sides.start(1, 2, 3)
    sides.bridge.stop()
    sides.register("grpc", 1)
    assert "lists no instance" in sides.bridge.remove("--group", "other").stderr
    done = sides.bridge.remove()
    assert done.stdout == "removed 0 copies from Quorate, and 2 from Nacos\n" and "lists no instance" not in done.stderr
    assert list(sides.hosts()) == [1]


def test_a_fleet_that_moves_back_during_an_outage_of_quorate_takes_calls_throughout(sides):
    sides.start(1, 2, 3)
    sides.member.kill()
    for port in 1, 2, 3, 4:
        sides.register("grpc", port)
    sides.expiry(lambda: None)
    sides.member.env = {"QUORATE_REGISTRY_WARM_UP": "1s"}
    sides.member.start().wait()

    def are_copied():
        assert sorted(sides.theirs.ports("web")) == [1, 2, 3, 4]
        return len(instances(sides.member, "web")) == 4

    until("Quorate has copies of all", are_copied)


def test_copies_leave_a_cluster_whose_servers_are_joining(servers, sides):
    """For 45 s after its start, a server exchanges snapshots, which cancel the expiry of their instances."""
    address, services = sides.theirs.api.address, [f"s{number}" for number in range(6)]
    others = [join(servers, address, number, **SHORT_TIMEOUTS) for number in (2, 3)]
    lists = [Nacos(one) for one in (address, *others)]
    ports = range(2, 14)
    for service in services:
        for port in 1, *ports:
            sides.ours.register(service, port)
    sides.bridge.start("--warm-up", "0")
    until("all are copied", lambda: sides.bridge.status().get("copies_in_old") == len(services) * (1 + len(ports)))
    for port in ports:
        for service in services:
            sides.ours.deregister(service, port)
        # The removals are spread over the first snapshots.
        time.sleep(1.5)

    def are_gone():
        return all(list(api.hosts(service, healthyOnly="false")) == [1] for api in lists for service in services)

    until("every server has only the remaining copies", are_gone, 3 * TIMEOUT)


def test_a_disabled_program_stays_disabled(sides):
    sides.start(1)
    instance = {"ip": "127.0.0.1", "port": 1, "weight": 1, "healthy": True, "enabled": False, "ephemeral": True}
    sides.connection.ok("InstanceRequest", serviceName="web", groupName="DEFAULT_GROUP", instance=instance)
    assert any("perhaps a disabled one" in one["detail"] for one in sides.bridge.expect(differs_in_old=1)["findings"])
    assert not sides.hosts()


def test_a_server_with_users_keeps_the_metadata_of_an_address_and_has_many_pages(servers):
    theirs, [member] = Nacos(rnacos(servers, has_users=True, **SHORT_TIMEOUTS)), cluster(servers, 1)
    theirs.token = theirs.json("POST", "v1/auth/login", username="app", password=PASSWORD)["accessToken"]
    ours, scope = Nacos(member.nacos), {"namespaceId": "prod", "groupName": "G1"}
    (servers.directory / "login").write_text(f"app:{PASSWORD}")
    flags = ["--registry-credentials", servers.directory / "login"]
    bridge = Bridge(servers, member, "nacos", f"http://{theirs.address}", *flags, namespace="prod")

    def copy():
        return theirs.hosts("web", **scope).get(1, {"metadata": {}})

    theirs.instance("POST", "web", 1, metadata='{"was": "here"}', **scope)
    theirs.instance("DELETE", "web", 1, **scope)
    ours.instance("POST", "web", 1, weight=2, **scope)
    bridge.start("--warm-up", "0")
    until("the copy has its mark", lambda: copy()["metadata"].get("quorate.origin") == "bridge:nacos-prod")
    ours.instance("POST", "web", 1, weight=1, **scope)
    until("it has the new weight", lambda: round(copy()["weight"], 2) == 1)

    # The program moves back, and inherits the marks.
    ours.instance("DELETE", "web", 1, **scope)
    until("the copy is gone", lambda: not theirs.hosts("web", **scope))
    theirs.instance("POST", "web", 1, **scope)
    assert "quorate.origin" in copy()["metadata"]
    bridge.expect(only_in_old=1)
    theirs.instance("DELETE", "web", 1, **scope)

    for number in range(120):
        theirs.publish(f"c{number}.properties", f"a={number}", "G1", tenant="prod")
    for number in range(1100):
        ours.instance("POST", f"s{number}", 2, **scope)
    until("all are copied", lambda: bridge.status()["copies_in_old"] == 1100, 4 * TIMEOUT)
    assert bridge.expect()["safe"]
    assert [ours.content(f"c{n}.properties", "G1", tenant="prod") for n in range(120)] == [f"a={n}" for n in range(120)]
    bridge.stop()
    assert bridge.remove("--group", "G1").stdout == "removed 0 copies from Quorate, and 1100 from Nacos\n"
