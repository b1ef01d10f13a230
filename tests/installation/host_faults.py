"""Passing faults of one host that must leave no lasting harm. No operator and no program helps afterwards."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import operation_steps as operations
from fault_steps import failing, find_member
from model_judge import Judge
from nodes import Member
from promise import REQUESTS, promised
from world import World

#: Longer than the TTL and the deregistration time of `ConsulOnce` together.
LONG_CUT_SECONDS = 85


def empty(directory: Path) -> None:
    """The directory itself may be a mount point."""
    for path in directory.iterdir():
        (shutil.rmtree if path.is_dir() else os.remove)(path)


@contextlib.contextmanager
def repaired(world: World, judge: Judge, member: Member, needs_token: bool = True) -> Iterator[None]:
    """Kills a member, lets the caller change its files, and starts it with --auto-repair."""
    home = world.home
    flags = ["--join", ",".join(voter.peer for voter in home.voters() if voter is not member)]
    if home.credentials and needs_token:
        flags = home.join_flags(member)
    if "--auto-repair" in home.offline("serve", "--help"):
        flags.append("--auto-repair")
    with promised(judge, member) as promise:
        member.kill()
        yield
        member.start(*flags)
        promise.confirm()
        judge.agree()
        judge.eventually([("member does not return", REQUESTS["write"], member)])
        judge.eventually([("member does not return", home.has_joined, member)])
        home.command("slots --wait")


def repair_repeatedly(world: World, judge: Judge) -> None:
    """Every voter loses its disk in turn, and the first one twice."""
    voters = world.home.voters()
    for member in *voters, voters[0]:
        with repaired(world, judge, member):
            empty(member.data)


def late_volume(world: World, judge: Judge, target: str) -> None:
    """A host boots without its volume, and its member is repaired. The next boot has the volume again."""
    member = find_member(world, target)
    volume = Path(f"{member.name}.volume")
    with repaired(world, judge, member):
        shutil.copytree(member.data, volume)
        empty(member.data)
    with repaired(world, judge, member):
        empty(member.data)
        shutil.copytree(volume, member.data, dirs_exist_ok=True)
    shutil.rmtree(volume)


def long_cut(world: World, judge: Judge) -> None:
    """A host is cut off for longer than its program's deregistration time. That program stays afterwards."""
    app = world.apps[1]
    operations.register(world, judge, "shop", 1, 8004, "consulonce", "a", True)
    judge.agree()
    judge.holders.discard(app)
    world.model.unreachable.add(app.host)
    world.model.changing()
    with failing(world, app.edge, "isolate"):
        judge.hold(LONG_CUT_SECONDS)
