"""The zone behind the caching resolvers Unbound and CoreDNS. Both query only this test's servers."""

import itertools

import dns.exception
import dns.message
import dns.query
import dns.rcode
import listed
import pytest
from host_names import HostNames
from listed import register
from servers import TOOLS

UNBOUND = TOOLS / "unbound"
# The strictest settings. The root zone goes to the server too, which refuses it.
UNBOUND_CONFIG = """
server:
    interface: 127.0.0.1@{port}
    outgoing-interface: 127.0.0.1
    do-ip6: no
    do-daemonize: no
    use-syslog: no
    username: ""
    chroot: ""
    directory: "."
    pidfile: ""
    qname-minimisation-strict: yes
    harden-below-nxdomain: yes
    use-caps-for-id: yes
stub-zone:
    name: "."
    stub-addr: {server}
"""


class Resolver:
    def __init__(self, servers, kind, server):
        self.port, address = int(servers.address().split(":")[1]), f"127.0.0.1:{server.dns[1]}"
        config = servers.directory / f"{kind}.conf"
        if kind == "coredns":
            block = listed.guide_block("dns.md", "quorate:53").replace("127.0.0.1:8600", address)
            config.write_text(block.replace(":53 {", f":{self.port} {{\nbind 127.0.0.1"))
            program = servers.spawn(kind, TOOLS / "coredns-1.8/bin/coredns", "-conf", config)
        else:
            address = address.replace(":", "@")
            block = listed.guide_block("dns.md", "server:").replace("127.0.0.1@8600", address)
            if kind == "unbound-forward":
                block = block.replace("stub-", "forward-")
            config.write_text(block + UNBOUND_CONFIG.format(port=self.port, server=address))
            libraries = ":".join(map(str, UNBOUND.glob("usr/lib/*-linux-gnu")))
            program = servers.spawn(
                kind, UNBOUND / "usr/sbin/unbound", "-c", config, env={"LD_LIBRARY_PATH": libraries}
            )
        program.until("it responds", self.responds)

    def responds(self):
        try:
            return dns.query.udp(dns.message.make_query("quorate", "SOA"), "127.0.0.1", 0.5, self.port).answer
        except (OSError, dns.exception.Timeout):
            return False

    def ask(self, name, kind):
        query = dns.message.make_query(f"{name}.quorate", kind)
        return dns.query.udp_with_fallback(query, "127.0.0.1", 30, self.port)[0]

    def __call__(self, name, kind="A"):
        """The last field of each record, or else the response code."""
        response = self.ask(name, kind)
        found = sorted(one.to_text().split()[-1].lower() for records in response.answer for one in records)
        return found or dns.rcode.to_text(response.rcode())


@pytest.fixture
def server(servers):
    names = HostNames(servers, {"a.example.test.": ["192.0.2.1", "2001:db8::1"]})
    return listed.start(servers, "--dns-ttl", "10m", "--dns-user", "dns", "--dns-resolver", names.address)


@pytest.fixture(params=["unbound-stub", "unbound-forward", "coredns"])
def start(request, servers, server):
    return lambda: Resolver(servers, request.param, server)


def test_host_names_have_addresses_and_srv_records_in_any_order(server, start):
    expected = {"A": ["192.0.2.1"], "AAAA": ["2001:db8::1"], "SRV": ["a.example.test."], "TXT": "NOERROR"}
    orders = list(itertools.permutations(expected))
    for number in range(len(orders)):
        register(server, f"db{number}", "a.example.test:5432")
    resolve = start()
    for number, order in enumerate(orders):
        for _ in range(2):
            assert {kind: resolve(f"db{number}.service", kind) for kind in order} == expected


@pytest.mark.parametrize("auth", [False, True], ids=["open", "auth"])
def test_names_with_dots_resolve_after_their_parents(server, start, auth):
    names = {
        "ledger.eu.v2.service": ("ledger.eu.v2", "default"),
        "_metrics._tcp.till.service": ("till.metrics", "default"),
        "_ledger.eu.v3._tcp.service": ("ledger.eu.v3", "default"),
        "pkg.orders.shop.svc": ("pkg.Orders", "shop"),
        "cart.v1.service.eu.west.ns": ("cart.v1", "eu.west"),
    }
    if auth:
        names = dict(list(names.items())[:3])
    for service, namespace in names.values():
        register(server, service, "10.0.0.5:80", namespace)
    if auth:
        listed.enable_auth(server, "dns", *(service for service, _ in names.values()))
    resolve = start()
    for name in names:
        labels = name.split(".")
        for at in range(len(labels) - 1, 0, -1):
            assert resolve(".".join(labels[at:])) == "NOERROR", labels[at:]
        assert resolve(name.title()) == ["10.0.0.5"]
        assert resolve(name, "SRV") == ["0a000005.addr.quorate."]
    assert resolve("0a000005.addr") == ["10.0.0.5"]


def test_negative_responses_are_cached_for_the_ttl_and_hide_no_other_type(server, start):
    for number in range(200):
        register(server, "big", f"10.0.1.{number}:80")
    resolve = start()
    assert (resolve("big.service", "AAAA"), resolve("late.service")) == ("NOERROR", "NXDOMAIN")
    assert len(resolve("big.service")) == len(resolve("_big._tcp.service", "SRV")) == 200
    register(server, "late", "10.0.0.5:80")
    response = resolve.ask("late.service", "A")
    (soa,) = response.authority
    assert response.rcode() == dns.rcode.NXDOMAIN and 0 < soa.ttl <= soa[0].minimum == 600
