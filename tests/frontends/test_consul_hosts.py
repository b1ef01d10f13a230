"""A Consul ID belongs to its host and service; changes from many clients share their commits."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from consul_support import Host, agents
from servers import until

PASSING = {"TTL": "10m", "Status": "passing"}


@pytest.fixture(scope="module")
def hosts(module_servers):
    [agent] = agents(module_servers, 1)
    return [Host(agent, f"127.0.0.{number}") for number in (11, 12, 13)]


def listed(agent, service):
    """The worst status of each instance, by the end of its address. All must have the service's name as their ID."""
    entries = agent.get(f"health/service/{service}")
    assert all(entry["Service"]["ID"] == service for entry in entries)
    return {
        int(entry["Node"]["Address"].split(".")[-1]): min(check["Status"] for check in entry["Checks"])
        for entry in entries
    }


def test_each_host_has_its_own_instance_of_one_id(hosts):
    a, b, stranger = hosts
    for host in (a, b, b):
        host.register({"Name": "web", "Address": host.ip, "Port": 80, "Check": PASSING})
    assert listed(a, "web") == {11: "passing", 12: "passing"}
    instances = json.loads(a.server.http("/v1/services/web")[1])["instances"]
    assert {one["id"] for one in instances} == {"web", "web@127.0.0.12"}
    b.put("check/fail/service:web")
    assert listed(a, "web") == {11: "passing", 12: "critical"}
    for host, status in [(a, 200), (b, 503)]:
        assert host.get("agent/service/web")["Address"] == host.get("agent/services")["web"]["Address"] == host.ip
        assert host.http("agent/health/service/id/web")[0] == status
    for path in ("check/pass/service:web", "service/maintenance/web?enable=true", "service/deregister/web"):
        assert "several hosts" in stranger.put(path, expect=400)

    # The ID is unique again, but the host that has left cannot remove the other by repeating itself.
    a.put("service/deregister/web")
    a.put("service/deregister/web", expect=404)
    a.put("check/fail/service:web", expect=404)
    stranger.put("check/pass/service:web")
    assert listed(a, "web") == {12: "passing"}
    stranger.put("check/fail/service:web")
    stranger.put("service/deregister/web")
    assert listed(a, "web") == {}


@pytest.mark.parametrize(("name", "check"), [("unchecked", None), ("dead", {"TTL": "10m"})])
def test_a_program_at_a_new_address_replaces_its_old_self_without_a_passing_check(hosts, name, check):
    old, new, stranger = hosts
    old.register({"Name": name, "Check": check})
    new.register({"Name": name, "Check": check and PASSING})
    old.put(f"service/deregister/{name}", expect=404)
    assert listed(old, name) == {12: "passing"}
    stranger.put(f"service/maintenance/{name}?enable=true")
    assert listed(old, name) == {12: "critical"}


def test_another_service_on_another_host_takes_nothing(hosts):
    a, b, _ = hosts
    a.register({"Name": "first", "ID": "8080", "Check": {"TTL": "10m"}})
    b.register({"Name": "second", "ID": "8080", "Check": PASSING})
    assert (a.statuses("first"), a.statuses("second")) == ({"8080": "critical"}, {"8080": "passing"})
    b.put("service/deregister/8080")
    assert (a.statuses("first"), a.statuses("second")) == ({"8080": "critical"}, {})


def test_a_proxy_cannot_hide_that_an_id_is_taken(hosts):
    hosts[0].register({"Name": "proxied", "Check": PASSING})
    body = {"Name": "proxied", "Address": "127.0.0.12"}
    assert "unique ID" in hosts[1].register(body, expect=400, X_Forwarded_For="127.0.0.12")


def test_hosts_that_register_one_id_at_once_through_several_members_all_stay(servers):
    members = agents(servers, 3)
    hosts = [Host(members[number % 3], f"127.0.0.{number}") for number in range(11, 23)]
    with ThreadPoolExecutor(len(hosts)) as pool:
        list(pool.map(lambda host: host.register({"Name": "web", "Check": PASSING}), hosts))
    expected = dict.fromkeys(range(11, 23), "passing")
    until("all are listed", lambda: listed(members[0], "web") == expected, 15)


def test_concurrent_changes_share_commits_and_each_meets_the_limit(servers):
    [agent] = agents(servers, 1, "--max-persistent-instances", "64")

    def entries():
        return int(
            re.search(r"^etcd_server_proposals_committed_total (\d+)", agent.server.http("/metrics")[1], re.M)[1]
        )

    def register(number):
        return agent.http("agent/service/register", {"Name": "web", "ID": f"web-{number}"}, "PUT")[0]

    before = entries()
    with ThreadPoolExecutor(80) as pool:
        statuses = list(pool.map(register, range(80)))
    assert sorted(statuses) == 64 * [200] + 16 * [429]
    assert entries() - before < 64
    assert len(agent.statuses("web")) == 64
    assert agent.server.quorate("audit").stdout.count("add persistent instance") == 64
