"""Consul's DNS names with a tag, a datacenter or a node, at a member and at an edge node."""

import dns.message
import dns.query
import dns.rcode
import listed
import pytest
from consul_support import Agent, agents
from edge_support import FLAGS, edge
from servers import TIMEOUT, Servers, until

DNS = ("--listen-dns", "127.0.0.1:0", "--dns-domain", "consul", "--consul-datacenter", "East")
ACTIVE, STANDBY, NODE = "10.0.0.1", "10.0.0.2", "10.0.0.9"
Address = tuple[str, int]


def resolve(server: Address, name: str, kind: str = "A") -> str:
    """The records, or else the response code."""
    response = dns.query.udp(dns.message.make_query(f"{name}.consul", kind), server[0], TIMEOUT, server[1])
    found = sorted(record.to_text() for records in response.answer for record in records)
    return " ".join(found) or dns.rcode.to_text(response.rcode())


def expect(server: Address, name: str, expected: str) -> None:
    until(f"{name} gives {expected}", lambda: resolve(server, name) == expected)


def register(agent: Agent, service: str, address: str, *tags: str, **fields: object) -> None:
    agent.register({"Name": service, "ID": service + address, "Address": address, "Port": 80, "Tags": tags} | fields)


def start(servers: Servers, *flags: str) -> Agent:
    (agent,) = agents(servers, 1, *FLAGS, *DNS, *flags)
    listed.with_dns(agent.server)
    register(agent, "vault", ACTIVE, "Active", "v1.2")
    register(agent, "vault", STANDBY, "standby")
    register(agent, "vault", "10.0.0.3", "active", "sealed", Check={"TTL": "1h"})
    register(agent, "vault", "10.0.0.4", "active", Namespace="shop")
    for node, address in [("DB-1.example", NODE), ("alias", "active.vault.service.consul")]:
        agent.write("catalog/register", {"Node": node, "Address": address, "Service": {"Service": node[:2].lower()}})
    return agent


@pytest.fixture(scope="module")
def agent(module_servers: Servers) -> Agent:
    return start(module_servers)


@pytest.fixture(scope="module", params=["member", "edge"])
def server(module_servers: Servers, agent: Agent, request: pytest.FixtureRequest) -> Address:
    node = agent.server if request.param == "member" else listed.with_dns(edge(module_servers, agent.server, *DNS))
    expect(node.dns, "vault.service", f"{ACTIVE} {STANDBY}")
    return node.dns


def test_each_form_of_a_name(agent: Agent, server: Address) -> None:
    expected = {
        "active.vault.service": ACTIVE,
        "STANDBY.Vault.service.EAST": STANDBY,
        "v1.2.vault.service.east.dc": ACTIVE,
        "_vault._standby.service": STANDBY,
        "_vault._tcp.service.east": f"{ACTIVE} {STANDBY}",
        "active.vault.service.shop.ns.east.dc": "10.0.0.4",
        "db-1.example.node": NODE,
        "db-1.example.node.east": NODE,
        "alias.node": ACTIVE,
        f"{agent.server.name}.node": "127.0.0.1",
    }
    expected |= dict.fromkeys(["east", "dc", "east.dc", "service.east", "node", "node.east"], "NOERROR")
    unknown = ["sealed.vault.service", "active.vault.default.svc", "vault.service.dc1", "dc1", "db-2.node"]
    expected |= dict.fromkeys([*unknown, "alias.node.dc1", r"\255.vault.service", r"\255.node", r"\255"], "NXDOMAIN")
    assert {name: resolve(server, name) for name in expected} == expected
    assert resolve(server, "_vault._active.service.east", "SRV") == "1 65535 80 0a000001.addr.consul."
    assert resolve(server, "db-1.example.node", "SRV") == "NOERROR"


def test_a_tag_and_a_node_follow_their_changes(agent: Agent, server: Address) -> None:
    for primary, replica in [(ACTIVE, STANDBY), (STANDBY, ACTIVE)]:
        register(agent, "db", replica, "replica")
        register(agent, "db", primary, "primary")
        agent.write("catalog/register", {"Node": "moving", "Address": primary})
        expect(server, "primary.db.service", primary)
        expect(server, "moving.node", primary)
    agent.write("catalog/deregister", {"Node": "moving"})
    expect(server, "moving.node", "NXDOMAIN")


def test_a_service_with_the_whole_name_hides_the_tag_even_while_it_is_down(agent: Agent) -> None:
    register(agent, "v2", ACTIVE, "ledger")
    expect(agent.server.dns, "ledger.v2.service", ACTIVE)
    for status, expected in [("up", STANDBY), ("down", "NXDOMAIN")]:
        listed.register(agent.server, "ledger.v2", f"{STANDBY}:80", status=status)
        expect(agent.server.dns, "ledger.v2.service", expected)


def test_a_name_needs_the_right_on_its_service(servers: Servers) -> None:
    member = start(servers, "--dns-user", "dns").server
    as_root = listed.enable_auth(member, "dns", "vault")
    expected = {"active.vault.service.east": ACTIVE, "sealed.vault.service": "NXDOMAIN"}
    expected |= dict.fromkeys(["active.vault.service.shop.ns", "db.service.east", "active.nobody.service"], "REFUSED")
    expected["db-1.example.node"] = "NXDOMAIN"
    assert {name: resolve(member.dns, name) for name in expected} == expected
    as_root("role", "grant-service", "dns", "discover", "db")
    assert resolve(member.dns, "db-1.example.node") == NODE
    as_root("user", "revoke-role", "dns", "dns")
    assert resolve(member.dns, "active.vault.service") == "REFUSED"
    assert resolve(member.dns, "db-1.example.node") == "NXDOMAIN"
