"""Ordinary events that stop healthy processes during a release."""

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from servers import Program


@dataclass
class Fleet:
    programs: list[Program]
    #: The instances that have used the version.
    reached: Callable[[], list[int]]
    is_up: Callable[[], bool]

    async def await_reach(self, count: int) -> list[int]:
        while len(reached := self.reached()) < count:
            await asyncio.sleep(0.1)
        return reached

    async def restart(self, program: Program) -> None:
        await asyncio.to_thread(program.stop)
        await asyncio.to_thread(program.start().until, "it is up again", self.is_up)


Life = Callable[[Fleet], Awaitable[None]]


async def autoscale(fleet: Fleet) -> None:
    """Stops the only instance that has the version, and adds it again once the release has gone on without it."""
    program = fleet.programs[fleet.reached()[0]]
    await asyncio.to_thread(program.stop)
    await fleet.await_reach(2)
    program.start()


async def deploy(fleet: Fleet) -> None:
    for program in fleet.programs:
        await fleet.restart(program)


async def recycle(fleet: Fleet) -> None:
    """Keeps restarting the processes in turn, as a supervisor with a maximum lifetime does."""
    for program in itertools.cycle(fleet.programs):
        await fleet.restart(program)
        await asyncio.sleep(8)
