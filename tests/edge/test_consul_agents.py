"""An edge node as a Consul node: its name, and `serfHealth` for its registrations and locks."""

import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from consul_support import Agent, agents
from edge_support import FLAGS, edge, upstream
from servers import until

EXACT = "--protocol-rules", "exact"


def host(servers, member):
    address = servers.address()
    return Agent(address, edge(servers, member, "--listen-consul", address))


def lock(agent, key, **session):
    assert agent.write(f"kv/{key}?acquire={agent.write('session/create', session)['ID']}", None)


def held(agent):
    return {one["Key"] for one in agent.get("kv/?recurse") if "Session" in one}


@pytest.mark.parametrize("rules", ["current", "exact"])
def test_a_host_has_one_name(servers, rules):
    [member] = agents(servers, 1, *FLAGS, "--protocol-rules", rules)
    near = host(servers, member.server)
    name = near.get("agent/self")["Config"]["NodeName"]
    for path, field in [("catalog/nodes", "Node"), ("agent/members", "Name"), (f"health/node/{name}", "Node")]:
        assert (name in [one[field] for one in member.get(path)]) == (rules == "exact"), path
    near.register({"Name": "web", "Check": {"TTL": "10m", "Status": "passing"}})
    lock(near, "plain")
    lock(near, "checked", Node=name, Checks=["service:web"])
    assert len(member.get(f"session/node/{name}")) == 2
    assert list(member.get(f"catalog/node/{name}")["Services"]) == ["web"]


def test_registrations_fail_with_their_edge_node_until_it_returns_or_the_rules_change(servers):
    members = [agents(servers, 1, *FLAGS, "--protocol-rules", rules)[0] for rules in ("current", "exact", "exact")]
    hosts = [host(servers, one.server) for one in members]
    for one in hosts:
        one.register({"Name": "web", "Port": 1})
        one.register({"Name": "ttl", "Check": {"TTL": "10m", "Status": "passing"}})
        lock(one, "key")
        one.server.kill()
    frozen, returning, changed = members
    for one in (returning, changed):
        for name in ("web", "ttl"):
            one.until(name, {name: "critical"})
        assert [check["CheckID"] for check in one.get("health/state/critical")] == ["serfHealth"]
        assert one.native("web") == {"127.0.0.1:1": "down"}
        until("the lock is free", lambda one=one: not held(one))
    hosts[1].server.start()
    changed.server.stop()
    changed.server.command[changed.server.command.index("exact")] = "current"
    changed.server.start().wait()
    for one in members:
        one.until("web", {"web": "passing"})
    returning.until("ttl", {"ttl": "passing"})
    assert held(frozen) == {"key"}


def test_a_lock_outlasts_a_move_an_election_and_a_restart_but_not_its_edge_node(servers):
    """No member has --listen-consul. The end of the dead host's locks shows that the others have had as long to end."""
    members = servers.cluster("serve", 3, *FLAGS, *EXACT)
    moving, restarting, dying = (host(servers, members[0]) for _ in range(3))
    for one, key in [(moving, "moving"), (restarting, "restarting"), (dying, "dying")]:
        lock(one, key)
    lock(dying, "unchecked", Checks=[])
    lock(moving, "named", Node=dying.server.name)
    restarting.server.kill()
    restarting.server.start().wait()

    hung = upstream(moving.server, members)
    hung.pause()
    until("it has moved", lambda: upstream(moving.server, members) is not hung)
    hung.process.send_signal(signal.SIGCONT)

    def leader():
        found = [one for one in members if "\netcd_server_is_leader 1" in one.http("/metrics")[1]]
        return len(found) == 1 and found[0]

    until("there is one leader", leader).kill()
    until("there is another", lambda: moving.http("kv/moving")[0] == 200)
    dying.server.kill()
    until("its locks are free", lambda: not held(moving) & {"dying", "named"}, max_pause=1)
    assert held(moving) == {"moving", "restarting", "unchecked"}


def test_the_query_that_watches_a_lock_outlasts_the_end_of_a_member(servers):
    members = servers.cluster("serve", 3, *FLAGS)
    near = host(servers, members[0])
    lock(near, "key")

    def watch():
        index = 0
        while "Session" in (entry := near.get(f"kv/key?consistent&index={index}&wait=1s")[0]):
            index = entry["ModifyIndex"]

    with ThreadPoolExecutor() as pool:
        watchers = [pool.submit(watch) for _ in range(4)]
        for end in ["stop", "kill", "stop", "stop"]:
            old = upstream(near.server, members)
            getattr(old, end)()
            until("it has moved", lambda old=old: upstream(near.server, members) is not old)
            old.start().wait()
        near.write(f"session/destroy/{near.get('kv/key')[0]['Session']}", None)
        for watcher in watchers:
            watcher.result()


@pytest.mark.parametrize(("rules", "status"), [("current", 503), ("exact", 500)])
def test_a_temporary_failure_has_the_status_of_the_rules(servers, rules, status):
    member, other = agents(servers, 2, *FLAGS, "--protocol-rules", rules)
    near = host(servers, member.server)
    near.register({"Name": "down", "Check": {"TTL": "10m"}})
    for agent in near, member:
        until("it is critical", lambda agent=agent: agent.http("agent/health/service/name/down")[0] == 503)
    other.server.kill()
    for agent in member, near:
        assert agent.http("kv/key", "value", "PUT")[0] == status
    member.server.kill()
    assert near.http("kv/key")[0] == near.http("session/renew/any", "", "PUT")[0] == status


def test_a_token_field_and_a_zero_ttl_beside_a_probe_are_accepted(servers):
    [member] = agents(servers, 1, *FLAGS, *EXACT)
    check = {"TCP": member.address, "Interval": "1s", "TTL": "0s", "Token": "ignored"}
    member.register({"Name": "web", "Token": "ignored", "Check": check})
    until("the probe passes", lambda: member.get("health/service/web?passing"))
    assert "ignored" not in member.http("health/service/web")[1]


@pytest.mark.parametrize("flags", [(), ("--protocol-rules", "current"), EXACT])
def test_a_new_cluster_without_chosen_rules_names_the_exact_ones(servers, flags):
    [member] = agents(servers, 1, *FLAGS, *flags)
    assert member.server.output().count("--protocol-rules exact") == (not flags)
    assert ("protocol_rules_default" in member.server.quorate("doctor", check=False).stderr) == (not flags)
    assert "--protocol-rules" not in servers.start("serve").output()
