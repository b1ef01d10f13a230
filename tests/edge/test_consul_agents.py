"""An edge node as a Consul node: its name, and `serfHealth` for its registrations and locks."""

import signal
from concurrent.futures import ThreadPoolExecutor

from consul_support import Agent, agents
from edge_support import FLAGS, edge, upstream
from servers import until


def host(servers, member):
    address = servers.address()
    return Agent(address, edge(servers, member, "--listen-consul", address))


def lock(agent, key, **session):
    assert agent.write(f"kv/{key}?acquire={agent.write('session/create', session)['ID']}", None)


def held(agent):
    return {one["Key"] for one in agent.get("kv/?recurse") if "Session" in one}


def test_a_host_has_one_name(servers):
    [member] = agents(servers, 1, *FLAGS)
    near = host(servers, member.server)
    name = near.get("agent/self")["Config"]["NodeName"]
    for path, field in [("catalog/nodes", "Node"), ("agent/members", "Name"), (f"health/node/{name}", "Node")]:
        assert name in [one[field] for one in member.get(path)], path
    near.register({"Name": "web", "Check": {"TTL": "10m", "Status": "passing"}})
    lock(near, "plain")
    lock(near, "checked", Node=name, Checks=["service:web"])
    assert len(member.get(f"session/node/{name}")) == 2
    assert list(member.get(f"catalog/node/{name}")["Services"]) == ["web"]


def test_registrations_fail_with_their_edge_node_until_it_returns(servers):
    [member] = agents(servers, 1, *FLAGS)
    near = host(servers, member.server)
    near.register({"Name": "web", "Port": 1})
    near.register({"Name": "ttl", "Check": {"TTL": "10m", "Status": "passing"}})
    lock(near, "key")
    near.server.kill()
    for name in ("web", "ttl"):
        member.until(name, {name: "critical"})
    assert [check["CheckID"] for check in member.get("health/state/critical")] == ["serfHealth"]
    assert member.native("web") == {"127.0.0.1:1": "down"}
    until("the lock is free", lambda: not held(member))
    near.server.start()
    for name in ("web", "ttl"):
        member.until(name, {name: "passing"})


def test_a_lock_outlasts_a_move_an_election_and_a_restart_but_not_its_edge_node(servers):
    """No member has --listen-consul. The end of the dead host's locks shows that the others have had as long to end."""
    members = servers.cluster("serve", 3, *FLAGS)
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


def test_a_temporary_failure_has_status_500(servers):
    member, other = agents(servers, 2, *FLAGS)
    near = host(servers, member.server)
    near.register({"Name": "down", "Check": {"TTL": "10m"}})
    for agent in near, member:
        until("it is critical", lambda agent=agent: agent.http("agent/health/service/name/down")[0] == 503)
    other.server.kill()
    for agent in member, near:
        assert agent.http("kv/key", "value", "PUT")[0] == 500
    member.server.kill()
    assert near.http("kv/key")[0] == near.http("session/renew/any", "", "PUT")[0] == 500


def test_a_token_field_and_a_zero_ttl_beside_a_probe_are_accepted(servers):
    [member] = agents(servers, 1, *FLAGS)
    check = {"TCP": member.address, "Interval": "1s", "TTL": "0s", "Token": "ignored"}
    member.register({"Name": "web", "Token": "ignored", "Check": check})
    until("the probe passes", lambda: member.get("health/service/web?passing"))
    assert "ignored" not in member.http("health/service/web")[1]
