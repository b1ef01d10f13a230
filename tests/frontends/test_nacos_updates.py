"""Nacos's updates of instances, and several connections at one address."""

import json

import pytest
import quorate
from canary import cli
from consul_support import Backend
from edge_support import edge
from migration_support import Eureka, Nacos, cluster
from nacos_grpc import Connection
from servers import until


@pytest.fixture(scope="module")
def members(module_servers):
    return cluster(module_servers, 3)


def sees(member, service, field, values):
    api = Nacos(member.nacos)
    until(f"{field} is {values}", lambda: [one[field] for one in api.hosts(service).values()] == values)


def test_an_update_reaches_all_members_and_edge_nodes_and_outlasts_a_registration(servers, members):
    def picked():
        return [(one.weight, one.version) for one in client.discover("warm").instances if one.status == "up"]

    provider, api = Connection(servers, members[0]), Nacos(members[1].nacos)
    client = servers.enter_context(quorate.Client(edge(servers, members[2]).client))
    provider.register("warm", 1, enabled=False, metadata={"a": "b"})
    assert picked() == []
    api.instance("PUT", "warm", 1, enabled="true", weight=5, metadata="version=2")
    until("the SDK has it", lambda: picked() == [(500, "2")])
    sees(members[2], "warm", "weight", [5])
    assert "127.0.0.1:1" in cli(members[2], "instances", "warm", "--select", "version=2").stdout
    provider.register("warm", 1, enabled=False, metadata={"a": "c"})
    sees(members[1], "warm", "metadata", [{"a": "c", "version": "2"}])
    api.instance("PATCH", "warm", 1, weight=9000)
    api.text("DELETE", "v3/admin/ns/instance/metadata/batch", serviceName="warm", metadata="version=,a=")
    sees(members[2], "warm", "metadata", [{"a": "c"}])
    sees(members[2], "warm", "weight", [9000])
    api.instance("PUT", "warm", 1, enabled="false")
    until("the SDK has lost it", lambda: not picked())
    assert "updated through Nacos's API" in cli(members[2], "why", "127.0.0.1:1").stdout
    assert "warm" not in cli(members[1], "override").stdout
    assert api.http("PATCH", "v1/ns/instance", serviceName="warm", ip="127.0.0.1", port=2, weight=1)[0] == 404


def test_an_update_undoes_neither_an_override_nor_an_sdks_draining(servers, members):
    api, client = Nacos(members[0].nacos), servers.enter_context(quorate.Client(members[0].client))
    client.register("mixed", "127.0.0.1:2").update(status="draining")
    for port in 3, 4:
        api.instance("POST", "mixed", port, enabled="false")
    cli(members[0], "override", "out", "--service", "mixed", "--instance", "127.0.0.1:3")
    for port in 2, 3, 4:
        api.instance("PUT", "mixed", port, enabled="true")
    sees(members[0], "mixed", "port", [4])


def test_a_persistent_instance_is_probed_once_it_is_enabled(servers, members):
    api, port = Nacos(members[0].nacos), Backend(servers).port
    api.instance("POST", "db", port, ephemeral="false", enabled="false", healthy="false")
    api.instance("PUT", "db", port, ephemeral="false", enabled="true")
    sees(members[1], "db", "healthy", [True])


@pytest.mark.parametrize("other", [0, 1])
def test_an_address_stays_while_any_connection_holds_it(servers, members, other):
    service = f"workers-{other}"
    old, new = Connection(servers, members[0]), Connection(servers, members[other])
    old.register(service, 5, weight=2)
    sees(members[other], service, "weight", [2])
    new.register(service, 5, weight=4)
    sees(members[2], service, "weight", [3])
    for leaving, weights in (new, [2]), (old, []):
        leaving.ok("InstanceRequest", type="deregisterInstance", serviceName=service)
        sees(members[2], service, "weight", weights)


def test_the_connections_at_an_address_in_a_cluster_are_hidden_and_removed_together(servers, members):
    def counts():
        services = json.loads(members[0].http("/v1/services")[1])["services"]
        return [(one["instances"], one["up"]) for one in services if one["name"] == "zoned"]

    target = "--service", "zoned", "--instance", "127.0.0.1:6#eu"
    for weight in 2, 4:
        Connection(servers, members[0]).register("zoned", 6, clusterName="eu", weight=weight)
    sees(members[0], "zoned", "weight", [3])
    until("they are one endpoint for other protocols", lambda: counts() == [(1, 1)])
    for verb, ports in ("out", []), ("clear", [6]):
        cli(members[0], "override", verb, *target)
        sees(members[0], "zoned", "port", ports)
    Nacos(members[0].nacos).instance("DELETE", "zoned", 6, clusterName="eu")
    sees(members[0], "zoned", "port", [])


def test_an_update_applies_to_an_instance_of_eureka(servers, members):
    eureka, api = Eureka(members[0].eureka), Nacos(members[0].nacos)
    Connection(servers, members[0]).register("updated", 1)
    eureka.register("updated", 2)
    sees(members[0], "updated", "port", [1, 2])
    assert eureka.http("DELETE", "apps/UPDATED/127.0.0.1:1")[0] == 409
    for enabled, ports in ("false", [1]), ("true", [1, 2]):
        api.instance("PUT", "updated", 2, enabled=enabled)
        sees(members[0], "updated", "port", ports)
