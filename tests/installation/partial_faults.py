"""Faults that leave a host partly working. Each step judges the promise during its fault, and then ends the fault."""

import contextlib
import functools
import os
import signal
import subprocess
from pathlib import Path

import apis
import hosts
import procedures
from apis import CLIENT, CONSUL, PEER, PROBES, request, retry
from fault_steps import FAULT_SECONDS, failing, find_member
from host_faults import empty, repaired
from model_judge import Judge
from nodes import MEMBERS_NAME, MIB, SMALL_QUOTA, Edge, Member
from promise import REQUESTS, Promise, promised
from servers import QUORATE
from world import World

#: A member keeps this much of its disk free.
RESERVE = 256 * MIB
#: The log's tail, and the writes between two checkpoints.
LOG_BYTES = (64 + 8) * MIB


def _lead(world: World, member: Member) -> None:
    world.home.command(f"member lead {member.name}")


def _serve(promise: Promise) -> None:
    """The fault is still there: the healthy members serve, and every working node shows the model."""
    promise.confirm()
    promise.judge.agree()


def _overflow_quota(promise: Promise) -> None:
    promise.churn(SMALL_QUOTA * 3 // 2, FAULT_SECONDS)
    _serve(promise)


def block_port(world: World, judge: Judge, target: str, port: str, direction: str, how: str) -> None:
    member = find_member(world, target)
    number = {"peer": PEER, "client": CLIENT}[port]
    with promised(judge, member) as promise, world.hosts.firewall(member.host, direction, number, how):
        # Long enough for a second gap, if the leadership returns to the member.
        judge.hold(2 * FAULT_SECONDS)
        _serve(promise)


def small_volume(world: World, judge: Judge, target: str) -> None:
    """History outgrows volumes that are far below the quota. The live data fits, so every member is healthy."""
    if not world.topology["volumes"]:
        return
    members, room = world.home.members if target == "all" else [find_member(world, target)], 32 * MIB
    with promised(judge) as promise, contextlib.ExitStack() as volumes:
        for member in members:
            volumes.enter_context(hosts.free_space(member.data, RESERVE + LOG_BYTES + room))
        promise.churn(LOG_BYTES + room // 4, 2 * FAULT_SECONDS)
        _serve(promise)
    # Later steps would spend their time on copies of this history.
    world.home.command("compact --keep 5")


def full_volume(world: World, judge: Judge, target: str, free_mib: int) -> None:
    """A member exits when a write fails, and its supervisor starts it again."""

    def supervise() -> None:
        if member.process.poll() is not None:
            member.start()
        REQUESTS["write"](member)

    if not world.topology["volumes"]:
        return
    member = find_member(world, target)
    with promised(judge, member) as promise:
        member.is_up = free_mib > 0
        with hosts.free_space(member.data, free_mib * MIB):
            promise.churn(4 * MIB, FAULT_SECONDS)
            _serve(promise)
        retry("member does not return", supervise)
        member.is_up = True


def unequal_quota(world: World, judge: Judge, factor: float, leads: bool) -> None:
    """A rolling change of --quota stops after one member, and is taken back. The factor 0 disables its quota."""
    member = find_member(world, "follower")
    member.restart("--quota", f"{int(SMALL_QUOTA * factor)}B")
    with promised(judge) as promise:
        if leads:
            _lead(world, member)
        _overflow_quota(promise)
    with promised(judge, member):
        member.restart()


def mixed_versions(world: World, judge: Judge, upgraded: int, first_leader: str) -> None:
    """An upgrade stops halfway, for as long as each release takes to lead through more than a quota of history."""
    for cluster in filter(None, (world.standby, world.other)):
        cluster.upgrade()
    world.home.binary, voters = QUORATE, world.home.voters()
    for member in voters[:upgraded]:
        with promised(judge, member):
            member.restart()
    with promised(judge) as promise:
        for leader in (voters[0], voters[-1]) if first_leader == "new" else (voters[-1], voters[0]):
            _lead(world, leader)
            _overflow_quota(promise)
    procedures.upgrade(world, judge)


def stall_reader(world: World, judge: Judge, target: str, of: str) -> None:
    """A client stops reading a member's snapshot, or a member the leader's entries, while history fills the quota."""
    member = find_member(world, target)
    if of == "entries":
        with promised(judge, member) as promise, failing(world, member, "pause"):
            _overflow_quota(promise)
        return
    with promised(judge) as promise:
        # The snapshot must not fit into the server's buffers.
        promise.churn(SMALL_QUOTA * 3 // 4, 3)
        with apis.grpc_call(member, "/etcdserverpb.Maintenance/Snapshot") as exchange:
            exchange({})
            _overflow_quota(promise)


def stall_log(world: World, judge: Judge, target: str) -> None:
    """The reader of a member's stderr stops, and the pipe is full. That member must serve too."""
    member = find_member(world, target)
    with member.log.open("a") as output:
        reader = subprocess.Popen(["grep", "--line-buffered", "."], stdin=subprocess.PIPE, stdout=output)
    file, pipe = member.log, Path(f"/proc/{reader.pid}/fd/0")
    member.stop()
    member.log = pipe
    member.start().log = file
    member.wait()
    if target == "leader":
        _lead(world, member)
    with promised(judge) as promise:
        reader.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, reader.pid, os.WSTOPPED)
        with pipe.open("wb", buffering=0) as filler:
            os.set_blocking(filler.fileno(), False)
            while filler.write(b"\n"):
                pass
        for _ in range(FAULT_SECONDS):
            # The member logs these changes.
            for path, body in ("register", {"Name": "logged", "Port": 1}), ("deregister/logged", None):
                call = member, CONSUL, "PUT", f"/v1/agent/service/{path}", body
                promise.within(functools.partial(apis.unless_absent, *call))
            judge.hold(1)
        _serve(promise)
        reader.send_signal(signal.SIGCONT)


def dead_address(world: World, judge: Judge) -> None:
    """Commands and a new edge node know the members by one name, whose first address is silent."""
    home, address = world.home, f"{MEMBERS_NAME}:{CLIENT}"
    join = ["--join", address]
    if home.credentials:
        join = ["--join-token-file", home.save("name-token", f"token create --role edge --address {address}")]
    with promised(judge) as promise, hosts.name(MEMBERS_NAME, [hosts.SILENT, *(one.host for one in home.voters())]):
        edge = Edge(home, "edge-by-name", hosts.BESIDE_SILENT, join).start()
        promise.within(lambda: (request(edge, PROBES, "GET", "/readyz"), judge.write_key(edge, "etcd")))
        for line in "put by-name value", "member list", "snapshot save by-name.db", "doctor":
            promise.within(functools.partial(home.offline, *line.split(), *home.client_flags(address)))
        edge.stop()


def lose_disk(world: World, judge: Judge, target: str, part: str) -> None:
    """A member starts on an empty disk, or with garbage in `wal` or `store`. No operator helps it."""
    member = find_member(world, target)
    with repaired(world, judge, member, needs_token=part == "all"):
        if part == "all":
            empty(member.data)
        else:
            for path in (member.data / part).iterdir():
                path.write_bytes(os.urandom(path.stat().st_size))
