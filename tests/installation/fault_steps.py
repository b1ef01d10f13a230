"""Faults of processes and of the network. Each step begins in a settled installation, and ends its fault."""

import contextlib
import signal
import time

import operation_steps as operations
from apis import CLIENT, PROBES, Failed, expect, request, retry, status_of
from model import require

#: Longer than the TTL of locks and instances.
FAULT_SECONDS = 13
#: What guarantees.md allows for a start of all members, with or without the others' processes.
COLD_START_SECONDS = 40


def find_member(world, target):
    def upstream():
        edges = request(world.home.members[0], CLIENT, "GET", "/v1/cluster/edges")["edges"]
        names = [edge["upstream"] for edge in edges if edge["name"] == world.edges[0].name]
        expect(found := [member for member in world.home.members if member.name in names], edges)
        return found[0]

    if target == "upstream":
        return retry("edge is not listed", upstream)
    if target == "follower":
        leader = world.home.leader()
        return next(member for member in world.home.voters() if member is not leader)
    return world.home.leader() if target == "leader" else world.home.members[-1]


@contextlib.contextmanager
def failing(world, node, how):
    node.is_faulty = True
    match how:
        case "kill" | "stop" | "pause":
            getattr(node, how)()
        case "isolate" | "start_isolated":
            world.hosts.cut(node.host)
        case "cut_peers":
            world.hosts.cut(node.host, [member.host for member in world.home.members])
        case "lose_packets":
            world.hosts.cut(node.host, loss=0.1)
    yield
    world.hosts.heal()
    if node.is_up:
        node.process.send_signal(signal.SIGCONT)
    else:
        node.start()
    node.wait()
    node.is_faulty = False


def _go_on(world, judge, faulty, during):
    """The rest of the installation works during the fault, and the faulty node gives no stale value."""
    end = time.monotonic() + FAULT_SECONDS
    judge.agree()
    for step in during:
        operations.perform(world, judge, **step)
    judge.agree()
    with contextlib.suppress(Failed):
        judge.read_key(faulty, "etcd")
    judge.hold(end - time.monotonic())


def fail_member(world, judge, how, target, during):
    member = find_member(world, target)
    if how == "isolate" and world.model.drained:
        # The member loses its link too, and takes the region's calls back.
        world.model.changing()
    with failing(world, member, how):
        _go_on(world, judge, member, during)


def fail_edge(world, judge, how, during):
    app = world.apps[1]
    judge.holders.discard(app)
    world.model.unreachable.add(app.host)
    world.model.changing()
    with failing(world, app.edge, how):
        if how == "start_isolated":
            app.edge.kill()
            app.edge.start()
            retry("probes do not respond", lambda: request(app.edge, PROBES, "GET", "/livez"), 15)
            require(status_of(app.edge, PROBES, "GET", "/readyz") == 503, "ready without a cluster", app.edge.name)
        _go_on(world, judge, app.edge, during)


def cut_link(world, judge, drained):
    def alerts():
        expect("LinkDown" in world.home.command("alerts"), "LinkDown does not fire")

    if not world.other:
        return
    if drained != world.model.drained:
        operations.toggle_drain(world, judge)
        judge.settle()
    world.model.link_is_cut = True
    world.model.changing()
    world.hosts.cut(world.other.members[0].host)
    judge.agree()
    retry("no alert", alerts, 120)
    world.model.link_is_cut = False
    world.model.changing()
    world.hosts.heal()


def lose(world, judge, members):
    """Kills a majority. Locks end, and an importer that restarts as a whole has no copies at first."""
    judge.holders.clear()
    world.model.changing()
    for member in members:
        member.kill()


def _bring_back(world):
    for member in world.home.members:
        if not member.is_up:
            member.start()
    world.home.wait()


def lose_quorum(world, judge):
    lose(world, judge, world.home.voters()[1:])
    judge.hold(FAULT_SECONDS)
    operations.register(world, judge, "cart", 1, 8003, "sdk", "c", False)
    judge.discovery()
    operations.remove(world, next(one for one in world.providers if one.port == 8003))
    _bring_back(world)


def cold_start(world, judge, returning):
    # Each slot needs one of its three replicas.
    returning = max(returning, len(world.home.members) - 2)
    # Without a quorum, a member that has crashed can lack the writes of its last 5 s.
    judge.hold(6 * (returning == 1))
    lose(world, judge, world.home.members)
    for member in world.home.voters()[:returning]:
        member.start()
    judge.discovery(COLD_START_SECONDS)
    _bring_back(world)


def stranger(world, judge):
    """The members are gone, and an unrelated cluster has the address of one."""

    def is_not_ready(edge):
        expect(status_of(edge, PROBES, "GET", "/readyz") != 200, edge.name)

    lose(world, judge, world.home.members)
    unrelated, host = world.cluster(f"stranger{len(world.hosts.unused)}-"), world.home.members[0].host
    members, world.home.members = world.home.members, []
    # These follow their addresses, or may exit when they find another cluster there.
    world.hosts.cut(host, [node.host for node in (world.apps[0], world.mirror) if node])
    for edge in world.edges:
        edge.is_up = False
    with judge.writing:
        unrelated.found(host).command(f"persistent add shop {world.hosts.new()}:1")
        judge.eventually([("ready on a cluster that is gone", is_not_ready, edge) for edge in world.edges])
        world.edges[0].kill()
        world.edges[0].start().is_up = False
        judge.hold(5)
        joined = request(unrelated.members[0], CLIENT, "GET", "/v1/cluster/edges")["edges"]
        # An edge node connects for a moment, to learn which cluster is there.
        require(all(one["connected_ms"] < 2000 for one in joined), "joined an unrelated cluster", joined)
        unrelated.members[0].kill()
    world.home.members = members
    world.hosts.heal()
    world.model.unreachable = {app.host for app in world.apps}
    world.model.changing()
    _bring_back(world)
    for edge in world.edges:
        if edge.process.poll() is not None:
            edge.start()
        edge.is_up = True
