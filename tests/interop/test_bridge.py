"""A fleet moves from Consul, Nacos, r-nacos and Eureka to Quorate through `quorate bridge`, while it calls itself."""

import collections
import json
import threading
import time
import types

import pytest
from bridge_support import Bridge, NacosNamespace, forward, instances, running_nacos, stand_in
from consul_support import Agent, Backend
from jvms import eureka_server, java, spring
from migration_support import PASSWORD, Eureka, Nacos, as_root, cluster, secure
from rnacos_support import rnacos
from servers import QUORATE, TIMEOUT, TOOLS, fetch, run, until
from test_consul_differential import start_consul

SERVICES = ("orders", "stock", "billing")
ROOT_TOKEN = "root-of-consul"


class ConsulClient:
    def __init__(self, address):
        self.agent = Agent(address)

    def register(self, service, port):
        check = {"TTL": "10m", "Status": "passing"}
        self.agent.register({"Name": service, "ID": f"i{port}", "Address": "127.0.0.1", "Port": port, "Check": check})

    def deregister(self, service, port):
        self.agent.put(f"service/deregister/i{port}")

    def beat(self, service, port):
        pass

    def ports(self, service):
        return [one["Service"]["Port"] for one in self.agent.get(f"health/service/{service}?passing")]


class NacosClient:
    def __init__(self, address):
        self.api = Nacos(address)

    def register(self, service, port):
        self.api.instance("POST", service, port)

    def deregister(self, service, port):
        self.api.instance("DELETE", service, port)

    def beat(self, service, port):
        self.api.text("PUT", "v1/ns/instance/beat", serviceName=service, ip="127.0.0.1", port=port)

    def ports(self, service):
        hosts = self.api.json("GET", "v1/ns/instance/list", serviceName=service)["hosts"]
        return [one["port"] for one in hosts if one["healthy"] and one["weight"] > 0]


class EurekaClient:
    def __init__(self, address):
        self.api = Eureka(address)

    def register(self, service, port):
        assert self.api.register(service, port, leaseInfo={"durationInSecs": 600}) == 204

    def deregister(self, service, port):
        assert self.api.http("DELETE", f"apps/{service.upper()}/host:{service}:{port}")[0] == 200

    def beat(self, service, port):
        pass

    def ports(self, service):
        listed = [one for app in self.api.applications()["application"] for one in app["instance"]]
        return [one["port"]["$"] for one in listed if (one["vipAddress"], one["status"]) == (service, "UP")]


def consul(servers):
    agent = start_consul(servers)
    agent.until("consul", {"consul": "passing"})
    return agent.address


def eureka(servers):
    address = servers.address()
    eureka_server(servers, address, f"http://localhost:{address.split(':')[1]}/eureka/")
    return address


class Fleet:
    """In each round, every program looks up every other service in its own registry, and calls all of its instances."""

    def __init__(self, servers):
        self.servers, self.programs, self.lock = servers, [], threading.Lock()
        self.rounds, self.calls, self.failures = 0, collections.Counter(), []
        self.stopping, self.thread = threading.Event(), threading.Thread(target=self.run)
        servers.callback(self.stop)

    def add(self, service, registry):
        program = types.SimpleNamespace(service=service, registry=registry, backend=Backend(self.servers, service))
        program.is_listed = True
        with self.lock:
            self.programs.append(program)
            registry.register(service, program.backend.port)
        return program

    def run(self):
        while not self.stopping.wait(0.05):
            with self.lock:
                for program in self.programs:
                    try:
                        self.call_from(program)
                    except Exception as error:
                        self.failures.append(repr(error))
                self.rounds += 1

    def call_from(self, program):
        homes = {one.backend.port: one.registry for one in self.programs}
        if program.is_listed:
            program.registry.beat(program.service, program.backend.port)
        for service in set(SERVICES) - {program.service}:
            ports = program.registry.ports(service)
            assert ports, f"{program.registry.name} has no instance of {service}"
            for port in ports:
                assert fetch(f"http://127.0.0.1:{port}/") == (200, service), (service, port)
                self.calls[program.registry.name, homes[port].name] += 1

    def next_round(self):
        goal = self.rounds + 2
        until("the fleet has made a round of calls", lambda: self.rounds >= goal)
        assert not self.failures

    def stop(self):
        self.stopping.set()
        if self.thread.is_alive():
            self.thread.join()


def spring_settings(kind, address, namespace):
    if kind == "nacos":
        parts = () if namespace == "default" else ("config", "discovery")
        return {
            "spring.cloud.nacos.server-addr": address,
            "spring.cloud.nacos.discovery.ip": "127.0.0.1",
            "spring.config.import": "nacos:front.yaml",
        } | {f"spring.cloud.nacos.{part}.namespace": namespace for part in parts}
    return {
        "eureka.client.service-url.defaultZone": f"http://{address}/eureka",
        "eureka.client.registry-fetch-interval-seconds": 1,
        "eureka.instance.prefer-ip-address": "true",
        "eureka.instance.ip-address": "127.0.0.1",
    }


@pytest.mark.parametrize(
    ("kind", "start", "client"),
    [
        ("consul", consul, ConsulClient),
        ("nacos", None, NacosClient),
        ("nacos", rnacos, NacosClient),
        ("eureka", eureka, EurekaClient),
    ],
    ids=["consul", "nacos", "r-nacos", "eureka"],
)
def test_a_fleet_moves(servers, kind, start, client):
    running, flags = (None, []) if start else running_nacos(servers)
    address, namespace = (start(servers), "default") if start else (running.address, running.namespace)
    consul_api = servers.address()
    [member] = cluster(servers, 1, "--listen-consul", consul_api)
    # A program changes only its registry's address.
    old, new = client(address), client(consul_api if kind == "consul" else getattr(member, kind))
    old.name, new.name = "old", "new"
    if running:
        old.api, new.api = running, NacosNamespace(member.nacos, namespace)
    bridge, fleet = Bridge(servers, member, kind, f"http://{address}", *flags, namespace=namespace), Fleet(servers)
    programs = [fleet.add(service, old) for service in SERVICES * 2]
    until("they are listed", lambda: all(len(old.ports(service)) == 2 for service in SERVICES))
    fleet.thread.start()

    def settle():
        """Both registries list each program once."""
        for service in SERVICES:
            ports = sorted(one.backend.port for one in fleet.programs if one.service == service and one.is_listed)
            for side in old, new:
                until(f"{side.name} has {ports}", lambda s=side, n=service, p=ports: sorted(s.ports(n)) == p)
        fleet.next_round()

    leader = bridge.start()
    bridge.expect(only_in_old=6)
    standby = bridge.start()
    for number, program in enumerate(programs):
        service, port = program.service, program.backend.port
        if number < len(SERVICES):
            # A rolling deployment.
            fleet.add(service, new)
            settle()
            with fleet.lock:
                program.is_listed = False
                old.deregister(service, port)
            settle()
            with fleet.lock:
                fleet.programs.remove(program)
                program.backend.shutdown()
                program.backend.server_close()
        else:
            # It keeps its address, and is on both sides for a while.
            new.register(service, port)
            left = len(programs) - number - 1
            bridge.expect(in_both=1, **({"only_in_old": left} if left else {}))
            assert bridge.status(TIMEOUT)["safe"] == (not left)
            settle()
            with fleet.lock:
                program.registry = new
                old.deregister(service, port)
        settle()
        if number == 1:
            leader.kill()
            standby.until("the standby leads", lambda: "leading" in standby.output())
        if number == 3:
            # Here the old callers of one service have only copies.
            assert standby.stop() == 0
            settle()
            bridge.start()

    if kind != "consul":
        # A real client that was forgotten on the old side.
        if kind == "nacos":
            old.api.publish("front.yaml", "limit: 7")
            until("the configuration is copied", lambda: new.api.content("front.yaml") == "limit: 7")
        own = servers.address()
        settings = spring_settings(kind, address, namespace) | {"spring.application.name": "front"}
        settings["spring.cloud.loadbalancer.cache.enabled"] = "false"
        front = spring(servers, "front", java(f"{kind}-spring", "shop.Shop"), own, settings)
        front.until("it calls a copy", lambda: fetch(f"http://{own}/call/stock") == (200, "stock"), 4 * TIMEOUT)
        # It skips a removed copy that r-nacos still lists.
        if start is rnacos:
            with fleet.lock:
                new.register("stock", 1)
                until("the copy is there", lambda: 1 in old.ports("stock"))
                new.deregister("stock", 1)
                until("the copy is hidden", lambda: 1 not in old.ports("stock"))
            until("its calls succeed", lambda: all(fetch(f"http://{own}/call/stock")[0] == 200 for _ in range(50)))
            assert 1 in old.api.hosts("stock")
        until("Quorate has it", lambda: new.ports("front") == [int(own.split(":")[1])])
        wanted = {("only_in_old", "front")} | ({("subscriber", "stock")} if kind == "nacos" else set())
        until("the status names it", lambda: wanted <= {(f["kind"], f["name"]) for f in bridge.status()["findings"]})
        front.stop()

    bridge.expect()
    assert bridge.status(TIMEOUT)["safe"]
    if kind == "eureka":
        port = new.ports("stock")[0]
        for status in "OUT_OF_SERVICE", "UP":
            assert new.api.http("PUT", f"apps/STOCK/host:stock:{port}/status?value={status}")[0] == 200
            until(f"the copy is {status}", lambda status=status: old.api.statuses("stock")[port] == status)
    bridge.stop()
    assert bridge.remove().returncode == 0
    fleet.next_round()
    fleet.stop()
    assert not fleet.failures and fleet.calls["old", "new"] and fleet.calls["new", "old"]
    print(dict(fleet.calls))
    for service in SERVICES:
        until("no copy remains", lambda service=service: not old.ports(service))
        assert not any("bridge" in name for name in instances(member, service, namespace))
    if kind == "consul":
        assert len(old.agent.get("catalog/nodes")) == 1


@pytest.mark.parametrize(
    ("kind", "start", "client"), [("consul", consul, ConsulClient), ("eureka", eureka, EurekaClient)]
)
def test_a_name_that_quorate_escapes_crosses_both_ways(servers, kind, start, client):
    address, consul_api = start(servers), servers.address()
    [member] = cluster(servers, 1, "--listen-consul", consul_api)
    old, new = client(address), client(consul_api if kind == "consul" else member.eureka)
    old.register("-a$b", 1)
    new.register("-a$b", 2)
    bridge = Bridge(servers, member, kind, f"http://{address}")
    bridge.start()
    bridge.expect(only_in_old=1)
    until("both sides have both", lambda: sorted(old.ports("-a$b")) == sorted(new.ports("-a$b")) == [1, 2])


def test_metadata_that_consul_cannot_store_is_reported(servers):
    old, [member] = ConsulClient(consul(servers)), cluster(servers, 1)
    assert Eureka(member.eureka).register("web", 1, metadata={"methods": "m" * 513}) == 204
    bridge = Bridge(servers, member, "consul", f"http://{old.agent.address}")
    bridge.start()
    until("the status names the key", lambda: "cannot store: methods\n" in bridge.command("status").stdout)
    assert old.ports("web") == [1]


def test_changes_in_an_idle_consul_cross_at_once(servers):
    old, [member], paths = ConsulClient(consul(servers)), cluster(servers, 1), []
    bridge = Bridge(
        servers,
        member,
        "consul",
        stand_in(servers, lambda request: paths.append(request.path) or forward(request, old.agent.address)),
    )
    old.register("web", 1)
    old.register("web", 2)
    bridge.start()
    bridge.expect(only_in_old=2)
    for change, statuses in [
        ("check/fail/service:i1", ["down", "up"]),
        ("check/pass/service:i1", ["up", "up"]),
        ("service/deregister/i1", ["up"]),
        ("maintenance?enable=true", ["draining"]),
    ]:
        until("the bridge reads no service", lambda: not any("/service/" in path for path in paths[-9:]))
        old.agent.put(change)
        # Sooner than the full reading after 30 s.
        until(change, lambda s=statuses: sorted(one["status"] for one in instances(member, "web").values()) == s, 20)


def test_consul_with_acls_and_tls_gets_tags_weights_and_health(servers):
    def pem(name):
        return servers.directory / f"{name}.pem"

    for arguments in ("ca", "create"), ("cert", "create", "-server"), ("cert", "create", "-client"):
        run(TOOLS / "consul/bin/consul", "tls", *arguments, cwd=servers.directory)
    https, token = servers.address(), {"X_Consul_Token": ROOT_TOKEN}
    more = servers.directory / "https.json"
    settings = {"ca_file": pem("consul-agent-ca"), "cert_file": pem("dc1-server-consul-0")}
    settings = {key: str(one) for key, one in (settings | {"key_file": pem("dc1-server-consul-0-key")}).items()}
    settings["acl"] = {"enabled": True, "default_policy": "deny", "tokens": {"master": ROOT_TOKEN, "agent": ROOT_TOKEN}}
    theirs = start_consul(servers, verify_incoming_https=True, **settings)
    theirs.server.kill()
    more.write_text(json.dumps({"ports": {"https": int(https.split(":")[1])}}))
    theirs.server.command.append(f"-config-file={more}")
    theirs.server.start()
    theirs.until("consul", {"consul": "passing"}, **token)
    # The rights that the guide names.
    rules = 'service_prefix "" { policy = "write" }\nnode_prefix "" { policy = "read" }\n'
    rules += 'node "quorate-bridge-consul" { policy = "write" }'
    assert theirs.http("acl/policy", {"Name": "bridge", "Rules": rules}, "PUT", **token)[0] == 200
    secret = json.loads(theirs.http("acl/token", {"Policies": [{"Name": "bridge"}]}, "PUT", **token)[1])["SecretID"]
    (servers.directory / "token").write_text(secret)

    api = servers.address()
    [member] = cluster(servers, 1, "--listen-consul", api)
    ours = Agent(api)
    flags = ["--registry-ca", pem("consul-agent-ca"), "--registry-credentials", servers.directory / "token"]
    flags += ["--registry-cert", pem("dc1-client-consul-0"), "--registry-key", pem("dc1-client-consul-0-key")]
    bridge = Bridge(servers, member, "consul", f"https://{https}", *flags)
    # Without a token, Consul looks empty.
    anonymous = Bridge(servers, member, "consul", f"http://{theirs.address}", namespace="other")
    anonymous.start()
    anonymous.await_problem("Consul hides services")
    web = {"Name": "web", "Address": "127.0.0.1", "Tags": ["b", "a=1,2"], "Meta": {"zone": "z", "version": "2"}}
    web |= {"Weights": {"Passing": 3, "Warning": 1}, "Check": {"TTL": "10m", "Status": "passing"}}
    theirs.register(web | {"ID": "one", "Port": 1}, **token)
    ours.register(web | {"ID": "two", "Port": 2})
    process = bridge.start()
    bridge.expect(only_in_old=1)

    def view(agent, **headers):
        return sorted(
            (it["Port"], it["Tags"], it["Meta"]["zone"], it["Meta"]["version"], it["Weights"]["Passing"])
            for it in (one["Service"] for one in agent.get("health/service/web?passing", **headers))
        )

    assert view(ours) == view(theirs, **token) == [(port, ["b", "a=1,2"], "z", "2", 3) for port in (1, 2)]
    ours.put("check/fail/service:two")
    theirs.put("service/maintenance/one?enable=true", **token)
    until("neither is passing", lambda: view(ours) == view(theirs, **token) == [])
    assert {one["status"] for one in instances(member, "web").values()} == {"down", "draining"}

    # A program moves and leaves its failed registration behind. Consul's clients still get it.
    theirs.put("service/maintenance/one?enable=false", **token)
    theirs.put("check/fail/service:one", **token)
    ours.register(web | {"ID": "one", "Port": 1})
    until("its copy is passing", lambda: [one[0] for one in view(theirs, **token)] == [1])

    # A copy that Consul does not have must not make the removal fail.
    bridge.stop()
    ours.register(web | {"ID": "three", "Port": 3})
    assert bridge.remove().stdout == "removed 0 copies from Quorate, and 2 from Consul\n"
    assert list(theirs.statuses("web", **token)) == ["one"] and secret not in process.output()


def test_copies_outlast_a_lost_quorum_and_a_restart_of_quorate(servers):
    members, [old] = cluster(servers, 3), cluster(servers, 1)
    # The rights that the guide names.
    secure(members[0], app=("discover,register", "*"))
    as_root(members[0], "role", "grant-permission", "app", "readwrite", "/_quorate/bridge/", "--prefix")
    theirs, ours = EurekaClient(old.eureka), EurekaClient(members[2].eureka)
    ours.api = Eureka(members[2].eureka, "app")
    theirs.register("web", 1)
    ours.register("web", 2)
    command = [QUORATE, "bridge", "run", "eureka", f"http://{old.eureka}", "--keep", "9s", "--interval", "0.2"]
    command += ["--user", "app", "--endpoints", ",".join(one.client for one in members)]
    processes = [servers.spawn(name, *command, env={"QUORATE_PASSWORD": PASSWORD}) for name in ("a", "b")]

    def has(side, *ports):
        until(f"it has {ports}", lambda: sorted(side.ports("web")) == list(ports), ignoring=AssertionError)

    def keeps(*ports):
        """For longer than a copy lasts without renewals."""
        end = time.monotonic() + 15
        while time.monotonic() < end:
            assert sorted(theirs.ports("web")) == list(ports)
            time.sleep(0.05)

    has(theirs, 1, 2)
    has(ours, 1, 2)
    for member in members[:2]:
        member.kill()
    keeps(1, 2)
    theirs.register("web", 3)
    has(ours, 1, 2, 3)

    # The restarted cluster lacks the instance 2 until its program returns.
    members[2].kill()
    for member in members:
        member.start()
    keeps(1, 2, 3)
    ours.register("web", 2)
    has(ours, 1, 2, 3)
    until("a process stands by again", lambda: any("standing by" in one.output() for one in processes))
