"""What the APIs of Consul, Nacos and Eureka share: the choice of their rules, and the list of unserved routes."""

from canary import cli
from migration_support import Eureka, Nacos, cluster, nacos_address
from servers import QUORATE, fetch, run, until


def rules(member):
    """By whether the namespace `default` is the public one."""
    api = Nacos(member.nacos)
    until("it has the configuration", lambda: api.content("probe") == "public")
    return {"public": "legacy", 404: "current"}[api.content("probe", tenant="default")]


def restart(member, **env):
    member.stop()
    member.env = env
    return member.start().wait()


def standby_of(servers, source):
    [standby] = cluster(servers, 1)
    run(QUORATE, "mirror", "--from", source.client, "--to", standby.client, "--once")
    cli(standby, "standby", "promote")
    return standby


def restored_from(servers, source):
    copy = servers.member("serve", "--listen-nacos", address := nacos_address(servers))
    copy.nacos, snapshot = address, servers.directory / f"{copy.name}.db"
    cli(source, "snapshot", "save", snapshot)
    run(QUORATE, "snapshot", "restore", snapshot, "--data-dir", copy.data)
    return copy.start().wait()


def test_a_cluster_and_its_copies_keep_their_rules_until_the_flag_changes_them(servers):
    [member] = cluster(servers, 1, "--max-cluster-version=5")
    Nacos(member.nacos).publish("probe", "public")
    member.command.remove("--max-cluster-version=5")
    restart(member).until("it is upgraded", lambda: "cluster version is now 8" in member.output())
    assert [rules(one) for one in (member, standby_of(servers, member), restored_from(servers, member))] == [
        "legacy"
    ] * 3

    standby = standby_of(servers, restart(member, QUORATE_PROTOCOL_RULES="current"))
    assert [rules(one) for one in (member, standby, restored_from(servers, standby))] == ["current"] * 3
    assert rules(restart(standby, QUORATE_PROTOCOL_RULES="legacy")) == "legacy"


def test_a_standby_and_its_backup_take_over_the_exact_rules(servers):
    [member] = cluster(servers, 1, "--protocol-rules=exact")
    standby = standby_of(servers, member)
    for one in member, standby, restored_from(servers, standby):
        response = fetch(f"http://{one.nacos}/nacos/v1/cs/configs?dataId=absent&group=g")
        assert response == (404, "config data not exist\n")


def test_doctor_adds_up_the_unserved_calls_of_all_members(servers):
    members, consul = cluster(servers, 2), servers.address()
    restart(members[1], QUORATE_LISTEN_CONSUL=consul, QUORATE_PROTOCOL_RULES="legacy")
    for member in members:
        Eureka(member.wait().eureka).http("PUT", "asg/hidden/status")
        Nacos(member.nacos).http("GET", "v1/core/cluster/nodes", accessToken="hidden")
    fetch(f"http://{consul}/v1/acl/token/hidden")
    notes = members[0].quorate("doctor", check=False).stderr
    for route in "PUT /eureka/asg (2 calls)", "/v1/core/cluster/nodes (2 calls)", "GET /v1/acl/token (1 call)":
        assert route in notes
    assert "hidden" not in notes and "[protocol_rules_differ]" in notes
