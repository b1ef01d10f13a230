"""An edge node is its host's agent. Each host is a network namespace, in which the default ports are free."""

import json
import sys
from types import SimpleNamespace

import pytest
from edge_support import FLAGS
from servers import QUORATE, Program, run, until

#: Responds with the status that was last POSTed as a path, and with 403 to a probe that lacks its secret.
PROGRAM = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    status = 200
    def do_GET(self):
        self.send_response(Handler.status if self.headers["X-Key"] == "secret" else 403)
        self.end_headers()
    def do_POST(self):
        Handler.status = int(self.path[1:])
        self.do_GET()
http.server.HTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
"""


class Host:
    def __init__(self, servers, number, first=None):
        self.servers, self.ip, self.enter = servers, f"10.0.0.{number}", first.enter if first else []
        holder = self.start("unshare", "-n" if first else "-Urn", "sh", "-c", "echo ready; exec sleep infinity")
        holder.until("the host exists", holder.output)
        pid = holder.process.pid
        self.enter = ["nsenter", "-U", "-n", "--preserve-credentials", "-t", pid]
        if first:
            first.links(f"link add v{number} type veth peer name lan netns {pid}", f"link set v{number} master lan up")
        else:
            self.links("link add lan address 02:00:00:00:00:01 type bridge")
        self.links("link set lo up", f"addr add {self.ip}/24 dev lan", "link set lan up")

    def links(self, *commands):
        run(*self.enter, "ip", "-batch", "-", stdin="\n".join(commands))

    def start(self, *command):
        self.servers.count += 1
        program = Program([*self.enter, *command], self.servers.directory / f"{self.ip}-{self.servers.count}.log")
        self.servers.own(program)
        return program.start()

    def http(self, url, method="GET", body=None):
        data = [] if body is None else ["-H", "Content-Type: application/json", "-d", json.dumps(body)]
        curl = ["curl", "-s", "--noproxy", "*", "-w", "%{http_code}", "-X", method, *data, url]
        text = run(*self.enter, *curl, check=False).stdout
        return int(text[-3:]), text[:-3]

    def get(self, path, at="127.0.0.1"):
        status, text = self.http(f"{at}:8500/v1/{path}")
        return json.loads(text) if status == 200 else None

    def put(self, path, body=None, at="127.0.0.1"):
        return self.http(f"{at}:8500/v1/agent/{path}", "PUT", body)[0]

    def register(self, name, at="127.0.0.1", **fields):
        assert self.put("service/register", {"Name": name, "Port": 80} | fields, at) == 200

    def expect(self, service, statuses):
        """Waits for each host's worst status."""

        def found():
            entries = self.get(f"health/service/{service}") or []
            worst = ["critical", "warning", "passing"].index
            return {
                one["Service"]["Address"] or one["Node"]["Address"]: min(
                    (c["Status"] for c in one["Checks"]), key=worst
                )
                for one in entries
            }

        until(f"{service} is {statuses}", lambda: found() == statuses)

    def wait(self):
        self.server.until("it serves", lambda: self.get("status/leader") and self.get("catalog/services") is not None)


@pytest.fixture(scope="module")
def hosts(module_servers):
    """Two members, and the edge nodes `a` and `b`, which have the same default name."""
    if run("unshare", "-Urn", "true", check=False).returncode:
        pytest.skip("Missing: unprivileged user namespaces")
    member = Host(module_servers, 1)
    other, a, b = (Host(module_servers, number, member) for number in (2, 7, 8))
    consul = "--listen-consul", "0.0.0.0:8500", "--insecure"
    cluster = ",".join(f"{one.ip}=http://{one.ip}:2380" for one in (member, other))
    for one in (member, other):
        flags = f"--name {one.ip} --data-dir {one.ip} --listen-client 0.0.0.0:2379 --listen-peer {one.ip}:2380"
        one.server = one.start(QUORATE, "serve", *flags.split(), "--initial-cluster", cluster, *consul, *FLAGS)
    for one in (member, other):
        one.wait()
    for one in (a, b):
        one.server = one.start(QUORATE, "edge", "--join", f"{member.ip}:2379", *consul)
        one.wait()
    return SimpleNamespace(member=member, other=other, a=a, b=b)


def test_a_client_on_loopback_is_published_with_its_hosts_address(hosts):
    providers = hosts.a, hosts.b, hosts.other
    for host in providers:
        host.start(QUORATE, "register", "sdk", ":8080")
        url = f"127.0.0.1:2379/v1/services/http/instances/{host.ip}"
        assert host.http(url, "PUT", {"address": "0.0.0.0:8080", "ttl": "5m"})[0] == 200
        host.register("plain")
    for service in ("sdk", "http", "plain"):
        hosts.member.expect(service, {host.ip: "passing" for host in providers})


def test_an_explicit_loopback_address_stays_with_a_warning(hosts):
    program = hosts.a.start(QUORATE, "register", "private", "127.0.0.1:8080")
    hosts.member.expect("private", {"127.0.0.1": "passing"})
    body = {"address": "127.0.0.1:8080", "ttl": "5m"}
    assert hosts.a.http("127.0.0.1:2379/v1/services/private/instances/http", "PUT", body)[0] == 200
    until("both warn", lambda: all("a loopback address" in one.output() for one in (program, hosts.a.server)))


def test_the_agent_routes_mean_one_host(hosts):
    a, b, member = hosts.a, hosts.b, hosts.member
    for host, name in [(a, "web"), (b, "web"), (b, "only-b"), (member, "direct")]:
        host.register(name, Address=host.ip, Check={"TTL": "10m"})
    assert b.put("check/pass/service:web") == 200
    member.expect("web", {a.ip: "critical", b.ip: "passing"})
    assert len({one["Node"] for one in member.get("catalog/service/web")}) == 2
    for at in ("127.0.0.1", a.ip):
        assert {one["Address"] for one in a.get("agent/services", at).values()} - {""} == {a.ip}
        assert [one["Status"] for one in a.get("agent/checks", at).values()] == ["critical"]
    assert hosts.other.get("agent/service/web", a.ip)["Address"] == a.ip
    assert hosts.other.put("service/deregister/only-b", at=a.ip) == 404
    assert a.get("agent/self")["Member"]["Addr"] == a.ip
    for name in ("only-b", "direct"):
        for path in ("service", "health/service/id", "health/service/name"):
            assert a.http(f"127.0.0.1:8500/v1/agent/{path}/{name}")[0] == 404, path
        for path in ("service/deregister/", "service/maintenance/", "check/pass/service:", "check/deregister/service:"):
            assert a.put(f"{path}{name}?enable=true") == 404, path

    for name in a.get("agent/services"):
        assert a.put(f"service/deregister/{name}") == 200
    member.expect("web", {b.ip: "passing"})
    assert {"web", "only-b", "direct"} <= set(member.get("catalog/services"))
    assert set(member.get("agent/services")) == {"direct"}


def test_checks_run_on_the_host_and_the_members_stand_in(hosts):
    a, b, member = hosts.a, hosts.b, hosts.member
    for address, port in [("127.0.0.1", 81), (a.ip, 82)]:
        a.start(sys.executable, "-c", PROGRAM, address, port)
    http = {"HTTP": "http://localhost:81/", "Header": {"X-Key": ["secret"]}, "Interval": "200ms"}
    tcp, grpc = {"TCP": "127.0.0.1:81", "Interval": "200ms"}, {"GRPC": "127.0.0.1:2379", "Interval": "200ms"}
    # Enough for each member to lead the slot of one.
    services = [f"inner{number}" for number in range(6)]
    for service in services:
        a.register(service, Checks=[http, tcp, grpc])
    a.register("outer", Check=tcp | {"TCP": "localhost:82"})
    for service in (*services, "outer"):
        member.expect(service, {a.ip: "passing"})
    # Neither another agent nor another host's client gets the results of this loopback.
    b.register("foreign", Check=tcp | {"Status": "passing"})
    member.register("foreign", a.ip, Address=member.ip, Check=tcp | {"Status": "passing"})
    member.expect("foreign", {b.ip: "critical", member.ip: "critical"})

    index = member.get("health/service/inner0")[0]["Service"]["ModifyIndex"]
    a.server.kill()
    a.server.start()
    a.wait()
    assert member.get("health/service/inner0")[0]["Service"]["ModifyIndex"] == index
    for code, status in [(429, "warning"), (500, "critical"), (200, "passing")]:
        a.http(f"127.0.0.1:81/{code}", "POST")
        member.expect("inner0", {a.ip: status})

    a.register("late", Check=tcp | {"TCP": "localhost:83"})
    a.server.kill()
    a.start(sys.executable, "-c", PROGRAM, a.ip, 83)
    until("a member's probe passes", lambda: member.get("health/checks/late")[0]["Status"] == "passing")
    # The host is lost before a member's failures on loopback count.
    member.expect("inner0", {a.ip: "critical"})
    assert {check["Status"] for check in member.get("health/checks/inner0")} == {"passing"}
    a.server.start()
    member.expect("inner0", {a.ip: "passing"})


@pytest.mark.usefixtures("hosts")
def test_containers_with_one_address_belong_to_their_hosts_and_a_pools_client_to_none(servers):
    member, bridge = Host(servers, 1), "172.17.0.1"
    consul = "--listen-consul", "0.0.0.0:8500", "--insecure"
    flags = f"--listen-client {member.ip}:2379 --listen-peer {member.ip}:2380"
    member.server = member.start(QUORATE, "serve", *flags.split(), *consul, *FLAGS)
    member.wait()
    a, b, *pool = (Host(servers, number, member) for number in (7, 8, 9, 10))
    for one in (a, b, *pool):
        flags = f"--name host-{one.ip} --join {member.ip}:2379 --listen-client {one.ip}:2379"
        one.server = one.start(QUORATE, "edge", *flags.split(), *consul, *["--take-clients"] * (one in pool))
        one.wait()
    for one in (a, b, b):
        # A request to this address also comes from it.
        one.links(f"addr replace {bridge}/32 dev lo")
        one.register("web", bridge, Address=one.ip, Check={"TTL": "10m"})
    assert b.put("check/pass/service:web", at=bridge) == 200
    member.expect("web", {a.ip: "critical", b.ip: "passing"})
    nodes = [one["Node"] for one in member.get("catalog/service/web")]
    assert nodes == [f"host-{one.ip}" for one in (a, b)]
    assert a.put("service/deregister/web", at=bridge) == 200
    status, text = a.http(f"{bridge}:8500/v1/agent/service/deregister/web", "PUT")
    assert (status, "Another host" in text, a.get("agent/services", bridge)) == (404, True, {})
    member.expect("web", {b.ip: "passing"})

    a.register("bare", bridge)
    assert [one["Address"] for one in member.get("catalog/service/bare")] == [a.ip]

    for one in pool:
        a.register("pooled", one.ip, Address="shop.test", Check={"TTL": "10m"})
    assert [a.put("check/pass/service:pooled", at=one.ip) for one in pool] == [200, 200]
    assert len(member.get("catalog/service/pooled")) == 1
