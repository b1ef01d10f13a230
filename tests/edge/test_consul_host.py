"""An edge node as the authority for its host's Consul registrations, through cuts, restarts and stops."""

import contextlib
import json
import socket
import socketserver
import threading

import pytest
from consul_support import Agent, Backend
from edge_support import PASSWORD, as_root, edge, enable_auth
from servers import until

TTL = {"TTL": "10m"}


class Cable(socketserver.ThreadingTCPServer):
    """An edge node's only way to a member. A cut closes its connections."""

    daemon_threads = True

    def __init__(self, servers):
        super().__init__(("127.0.0.1", 0), None)
        self.address, self.target, self.open, self.is_cut = f"127.0.0.1:{self.server_address[1]}", None, [], False
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()
        servers.enter_context(self)
        servers.callback(self.shutdown)

    def finish_request(self, near, _):
        with contextlib.suppress(OSError), socket.create_connection(self.target.split(":")) as far:
            self.open += [near, far]
            if not self.is_cut:
                threading.Thread(target=self.copy, args=(far, near), daemon=True).start()
                self.copy(near, far)

    @staticmethod
    def copy(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    @contextlib.contextmanager
    def cut(self):
        self.is_cut = True
        while self.open:
            with contextlib.suppress(OSError):
                self.open.pop().shutdown(socket.SHUT_RDWR)
        yield
        self.is_cut = False


def start(servers, *flags, edge_flags=(), warm_up="1s", **rights):
    """Returns Consul's API at a member and at its edge node, and the cable between them."""
    cable, far, near = Cable(servers), servers.address(), servers.address()
    flags += "--advertise-client", cable.address, "--bcrypt-cost", 4, "--registry-warm-up", warm_up
    member = servers.start("serve", "--listen-consul", far, *flags)
    cable.target = member.client
    login = enable_auth(member, servers.directory, **rights) if rights else ()
    return (
        Agent(far, member),
        Agent(near, edge(servers, cable.address, "--listen-consul", near, *login, *edge_flags)),
        cable,
    )


def restart(agent, end="kill"):
    getattr(agent.server, end)()
    agent.server.start().wait()


def own_checks(agent, **headers):
    return {name: check["Status"] for name, check in agent.get("agent/checks", **headers).items()}


def test_a_host_that_is_cut_off_is_served_and_the_members_catch_up(servers):
    member, near, cable = start(servers)
    backend = Backend(servers)
    near.register({"Name": "web", "ID": "probed", "Check": {"HTTP": backend.url, "Interval": "100ms"}})
    # An edge node runs only the probes that a member has listed to it. After a restart it knows no others.
    restart(near)
    assert set(near.get("agent/services")) == {"probed"}
    near.register({"Name": "web", "ID": "beating", "Check": TTL})
    for name in "leaving", "resting":
        near.register({"Name": "web", "ID": name})
    with cable.cut():
        near.put("check/warn/service:beating?note=busy")
        near.put("service/deregister/leaving")
        near.put("service/maintenance/resting?enable=true")
        near.register({"Name": "web", "ID": "new", "Check": TTL})
        near.put("check/pass/service:new")
        near.put("check/register", {"Name": "extra", "ServiceID": "new", "Status": "passing", **TTL})
        near.put("check/pass/unknown", expect=404)
        near.register({"Name": "web", "Port": "http"}, expect=400)
        assert set(near.get("agent/services")) == {"beating", "probed", "resting", "new"}
        assert own_checks(near) == {
            "service:beating": "warning",
            "service:probed": "passing",
            "_service_maintenance:resting": "critical",
            "service:new": "passing",
            "extra": "passing",
        }
        assert near.http("agent/health/service/id/probed")[0] == 200
        backend.status = 500
        until("the probe fails", lambda: near.http("agent/health/service/id/probed")[0] == 503)
        backend.status = 200
        near.put("maintenance?enable=true")
        assert own_checks(near)["_node_maintenance"] == "critical"
        near.put("maintenance?enable=false")
        # Only the members know the registrations of a client behind a proxy.
        assert near.http("agent/services", X_Forwarded_For="10.0.0.1")[0] == 500
    member.until("web", {"beating": "warning", "probed": "passing", "resting": "critical", "new": "passing"})
    assert member.checks("web", "Output")["service:beating"] == "busy"


def test_an_edge_node_restores_what_was_dropped_while_it_was_away_also_after_its_restart(servers):
    member, near, cable = start(servers, shop="register,discover web", gone="register,discover old")
    root, shop, gone = ({"X_Consul_Token": f"{user}:{PASSWORD}"} for user in ("root", "shop", "gone"))
    backend = Backend(servers)
    probe = {"HTTP": backend.url, "Interval": "100ms", "Header": {"X-Secret": ["word"]}}
    near.register({"Name": "web", "ID": "probed", "Tags": ["a"], "Check": probe}, **shop)
    for name in "beating", "removed":
        near.register({"Name": "web", "ID": name, "Check": TTL}, **shop)
    near.register({"Name": "old"}, **gone)
    restart(near)
    assert len(near.get("agent/services", **shop)) == 3
    # A removal that the edge node sees is on purpose.
    as_root(member.server, "persistent remove web removed")
    near.put("check/pass/service:removed", expect=404, **shop)
    near.put("check/pass/service:beating", **shop)
    near.put("check/pass/service:beating", expect=403, **gone)
    with cable.cut():
        for name in "probed", "beating":
            as_root(member.server, f"persistent remove web {name}")
        as_root(member.server, "user delete gone")
        member.until("old", {}, **root)
        backend.requests.clear()
        near.put("check/warn/service:beating", **shop)
        near.put("check/pass/service:beating", expect=403, **gone)
        near.put("service/deregister/beating", expect=403)
    member.until("web", {"probed": "passing", "beating": "warning"}, **root)
    assert backend.requests[-1][2]["X-Secret"] == "word"
    near.server.until("the other is rejected", lambda: "cannot restore" in near.server.output())
    assert member.statuses("old", **root) == {}
    as_root(member.server, "user delete shop")
    member.until("web", {}, **root)


def test_a_client_cannot_make_an_edge_nodes_own_calls(servers):
    member, near, _ = start(servers)
    for agent in member, near:
        status, _ = agent.http("../quorate/agent", '"List"', "PUT", Quorate_Edge_Agent="1")
        assert status == 501


@pytest.mark.parametrize("end", ["stop", "kill"])
@pytest.mark.parametrize("at_edge", [True, False], ids=["edge", "member"])
def test_a_restart_of_the_servers_changes_no_status(servers, at_edge, end):
    member, near, _ = start(servers, warm_up="6s")
    agent, backend = near if at_edge else member, Backend(servers)
    probe = {"HTTP": backend.url, "Interval": "1s"}
    agent.register({"Name": "web", "ID": "first", "Check": TTL | {"Status": "passing"}})
    agent.register({"Name": "web", "ID": "warning", "Check": TTL})
    agent.register({"Name": "web", "ID": "both", "Checks": [TTL, probe]})
    agent.register({"Name": "web", "ID": "plain"})
    agent.put("check/pass/service:both:1")
    agent.put("check/warn/service:warning")
    expected = {"first": "passing", "warning": "warning", "both": "passing", "plain": "passing"}
    member.until("web", expected)
    saved = member.server.data / "consul-heartbeats/states.json"

    def saved_states():
        return sorted(check["state"]["status"] for check in json.loads(saved.read_text())["checks"])

    until("the states are saved", lambda: saved_states() == ["passing", "passing", "warning"], ignoring=OSError)
    getattr(member.server, end)()
    if at_edge:
        saved.unlink()
        assert set(near.get("agent/services")) == set(expected)
    member.server.start().wait()

    def is_complete():
        seen = [reader.statuses("web") for reader in (near, member)]
        assert all(statuses in (None, expected) for statuses in seen), seen
        return all(seen)

    until("the warm-up is over", is_complete)


def test_only_the_edge_node_ends_a_ttl(servers):
    member, near, cable = start(servers)
    for name in "beating", "silent":
        near.register({"Name": name, "Check": {"TTL": "1s"}})
    near.register({"Name": "beating", "ID": "two", "Checks": [{"TTL": "1s"}, TTL | {"Status": "passing"}]})
    member.register({"Name": "clock", "Check": {"TTL": "5s", "Status": "passing"}})

    def beat():
        near.put("check/pass/service:beating")
        near.put("check/pass/service:two:1")

    near.put("check/pass/service:silent")
    until("its TTL ends", lambda: beat() or member.checks("silent", "Output") == {"service:silent": "TTL expired"})
    with cable.cut():
        until("a longer TTL ends", lambda: beat() or member.statuses("clock") == {"clock": "critical"})
        assert member.statuses("beating") == {"beating": "passing", "two": "passing"}
    member.until("beating", {"beating": "critical", "two": "critical"})


def test_a_ttl_ends_after_a_restart_of_its_edge_node(servers):
    member, near, _ = start(servers)
    near.register({"Name": "web", "Check": {"TTL": "2s"}})
    near.put("check/pass/service:web")
    restart(near)
    # The members' own lapse has no output.
    until("its TTL ends", lambda: member.checks("web", "Output") == {"service:web": "TTL expired"})


def test_an_edge_node_that_leaves_lists_its_host_until_its_end(servers):
    _, near, _ = start(servers)
    near.put("maintenance?enable=true")
    for _ in range(3):
        near.server.process.terminate()
        while near.server.process.poll() is None:
            status, text = near.http("agent/checks")
            assert status != 200 or "_node_maintenance" in text
        near.server.start().wait()


@pytest.mark.parametrize("ends_sessions", [False, True])
def test_an_edge_node_that_stops_leaves_at_once(servers, ends_sessions):
    member, near, _ = start(servers, edge_flags=[f"--consul-leave-ends-sessions={str(ends_sessions).lower()}"])
    near.register({"Name": "web", "Port": 1, "Check": TTL | {"Status": "passing"}})
    near.write("session/create", {})
    member.until("web", {"web": "passing"})
    assert near.server.stop() == 0
    assert member.get("health/service/web") == member.get("catalog/service/web") == []
    assert "web" not in member.get("catalog/services")
    assert near.server.name not in member.http("health/state/any")[1]
    assert member.native("web") == {"127.0.0.1:1": "down"}
    assert len(member.get("session/list")) == (not ends_sessions)
    near.server.start().wait()
    assert list(near.get("agent/services")) == ["web"]
    member.until("web", {"web": "passing"})


def test_an_edge_node_that_has_not_joined_fails_with_500(servers):
    member, near, _ = start(servers)
    member.server.kill()
    near.server.kill()
    near.server.start()
    assert until("it responds", lambda: near.http("kv/key")[0]) == 500


def test_a_hundred_of_traefiks_tags_are_accepted(servers):
    member, near, _ = start(servers)
    rule = "traefik.http.routers.shop-{0}.rule=Host(`shop-{0}.internal.example.com`) && PathPrefix(`/api/v{0}/orders`)"
    tags = [rule.format(number) for number in range(100)]
    near.register({"Name": "web", "Tags": tags, "Check": TTL | {"Status": "passing"}})
    member.write("catalog/register", {"Node": "n", "Address": "10.0.0.9", "Service": {"Service": "db", "Tags": tags}})
    for agent in member, near:
        agent.until("web", {"web": "passing"})
        assert agent.get("health/service/web")[0]["Service"]["Tags"] == tags
    assert member.get("catalog/service/db")[0]["ServiceTags"] == tags
