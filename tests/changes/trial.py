"""Releases versions to running services under steady calls, and records what their users see."""

import asyncio
import collections
import itertools
import json
import random
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

import aiohttp
import quorate.aiohttp
from kinds import GOOD, Kind, Settings
from life import Fleet, Life
from servers import QUORATE, ROOT, TIMEOUT, Program, Servers

HERE = Path(__file__).parent
ROLLED_BACK, PAUSED = 11, 12
#: The most trials that share processes. Each has four clients, and hundreds starve a debug server on a loaded machine.
BATCH = 7
CALLS_PER_SECOND = 32
#: In seconds: a caller gives up after the first, and counts a response after the second as a failure.
CALL_TIMEOUT, TOO_SLOW = 3, 1.1
#: The number of consecutive calls that show a service's usual state.
SAMPLE = 80


@dataclass
class Trial:
    kind: Kind
    stack: str
    caller: str
    way: str = "release"
    #: Whether each call has succeeded.
    calls: list[bool] = field(default_factory=list, repr=False)

    @property
    def expected_code(self) -> int:
        if self.kind in GOOD:
            return 0
        if self.kind.new.get("do") == "terminate":
            return PAUSED
        # Python does not tell `atexit` the code of `sys.exit`, so that end looks orderly.
        return PAUSED if (self.kind.new.get("do"), self.stack) == ("exit", "starlette") else ROLLED_BACK

    def __str__(self) -> str:
        return f"{self.kind.name}-{self.stack}-{self.caller}-{self.way}"


@dataclass
class Result:
    exit_code: int | None
    #: The number of instances that have used the version.
    reached: int
    calls: int
    failed: int
    recovered: bool
    status: str = field(repr=False)


Results = dict[str, Result | BaseException]


class Site:
    """One server, with the services and callers of all trials."""

    def __init__(self, servers: Servers) -> None:
        self.servers, self.gateway = servers, servers.address()
        servers.prints_logs = False
        self.server = servers.start("serve", "--traffic-interval", "1s")
        self.env = {"QUORATE_ENDPOINTS": self.server.url, "SDK": str(ROOT / "bindings/node"), "PYTHONPATH": str(HERE)}
        env = {"ADDRESS": self.gateway, "TIMEOUT": str(CALL_TIMEOUT), "QUORATE_CALLER": "gateway"}
        servers.spawn("gateway", "node", HERE / "gateway.cjs", env=self.env | env)
        self.client = quorate.AsyncClient(self.server.url, caller="web")
        self.registry = servers.enter_context(quorate.Client(self.server.url))
        self.sharing, self.alone = asyncio.Semaphore(1), asyncio.Semaphore(2)

    async def run_all(self, trials: list[Trial]) -> Results:
        for trial in trials:
            self.publish(f"{trial}.json", trial.kind.old | {"new": False})
            if trial.way == "rollout":
                self.publish(f"{trial}-canary.json", trial.kind.new | {"new": True})
                self.server.quorate("policy", "apply", "-", stdin=json.dumps(policy(trial)))
        batches = [[trial] for trial in trials if trial.kind.alone]
        for stack in sorted({trial.stack for trial in trials}):
            sharing = [trial for trial in trials if trial.stack == stack and not trial.kind.alone]
            batches += [sharing[first : first + BATCH] for first in range(0, len(sharing), BATCH)]
        async with self.client:
            return dict(collections.ChainMap(*await asyncio.gather(*map(self.run_batch, batches))))

    def publish(self, document: str, settings: Settings) -> None:
        body = json.dumps({"content": json.dumps(settings)}).encode()
        status, text = self.server.http(f"/v1/configs/{document}", body, method="PUT")
        assert status == 200, text

    async def quorate(self, arguments: str, stdin: str = "") -> tuple[int | None, str]:
        pipe, words = asyncio.subprocess.PIPE, [*arguments.split(), "--endpoints", self.server.url]
        process = await asyncio.create_subprocess_exec(QUORATE, *words, stdin=pipe, stdout=pipe, stderr=pipe)
        output = await process.communicate(stdin.encode())
        return process.returncode, b"".join(output).decode()

    async def run_batch(self, trials: list[Trial]) -> Results:
        """Runs trials concurrently on four processes, each with an instance of every trial's service."""
        async with self.alone if trials[0].kind.alone else self.sharing:
            fleet, names = [], list(map(str, trials))
            for instance in "0123":
                address = self.servers.address()
                env = self.env | {"ADDRESS": address, "INSTANCE": instance, "SERVICES": " ".join(names)}
                fleet.append(self.servers.spawn(f"{names[0]}.{instance}", *command(trials[0], address), env=env))
            results = await asyncio.gather(*(self.run(trial, fleet) for trial in trials), return_exceptions=True)
            for program in fleet:
                program.kill()
            return dict(zip(names, results, strict=True))

    def is_up(self, trial: Trial) -> bool:
        instances = self.registry.discover(str(trial)).instances
        return sum(instance.status == "up" for instance in instances) == 4

    async def run(self, trial: Trial, fleet: list[Program]) -> Result:
        await asyncio.to_thread(fleet[0].until, f"{trial} is up", lambda: self.is_up(trial))
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self.call_steadily(trial, fleet))]
            if trial.kind.alone and trial.kind.supervised:
                tasks.append(group.create_task(supervise(fleet)))
            if trial.kind.meanwhile:
                tasks.append(group.create_task(self.live(trial, fleet, trial.kind.meanwhile)))
            result = await self.release(trial, fleet)
            for task in tasks:
                task.cancel()
            return result

    async def live(self, trial: Trial, programs: list[Program], life: Life) -> None:
        fleet = Fleet(programs, lambda: self.reached(trial), lambda: self.is_up(trial))
        await fleet.await_reach(1)
        await life(fleet)

    async def release(self, trial: Trial, fleet: list[Program]) -> Result:
        kind = trial.kind
        # The last step can tell usual failures from new ones only by the calls before the release.
        # Only those calls tell a slow version from a slow host, too.
        for _ in range(5 if kind.old or kind.name == "slow" else 1):
            assert await becomes_usual(trial), "the service fails before the release"
        first = len(trial.calls)
        if trial.way == "rollout":
            start, show = f"rollout start {trial}", f"rollout status {trial}"
        else:
            start = f"config publish - --name {trial}.json --steps 25,50 --hold {kind.hold}s --max-wait {TIMEOUT}s"
            show = f"config status {trial}.json"
        code, output = await self.quorate(f"{start} --wait --timeout 4m", json.dumps(kind.new | {"new": True}))
        calls = trial.calls[first:]
        _, status = await self.quorate(show)
        if code == trial.expected_code == PAUSED:
            await self.quorate(f"config abort {trial}.json")
        if not kind.supervised and code != 0:
            for instance in self.reached(trial):
                fleet[instance].kill()
                fleet[instance].start()
        recovered = code == trial.expected_code and await becomes_usual(trial)
        return Result(code, len(self.reached(trial)), len(calls), calls.count(False), recovered, output + status)

    def reached(self, trial: Trial) -> list[int]:
        return [int(path.name[-1]) for path in self.servers.directory.glob(f"{trial}.reached.*")]

    async def call_steadily(self, trial: Trial, fleet: list[Program]) -> None:
        addresses = [program.env["ADDRESS"] for program in fleet]
        hosts = {"aiohttp": [str(trial)], "fetch": [self.gateway], "plain": addresses}[trial.caller]
        session = aiohttp.ClientSession(
            middlewares=[quorate.aiohttp.Middleware(self.client)] if trial.caller == "aiohttp" else [],
            timeout=aiohttp.ClientTimeout(CALL_TIMEOUT),
            skip_auto_headers=["content-type"],
        )

        async def call(method: str, host: str) -> None:
            deadline = time.monotonic() + TOO_SLOW
            try:
                async with session.request(method, f"http://{host}/{trial}/item", max_redirects=3) as response:
                    correct = (response.status, await response.text()) in [(200, "ok"), (304, "")]
            except (aiohttp.ClientError, TimeoutError):
                correct = False
            trial.calls.append(correct and time.monotonic() < deadline)

        draw = random.Random(str(trial))
        async with session, asyncio.TaskGroup() as group:
            for host in itertools.cycle(hosts):
                group.create_task(call(draw.choice(["GET", "GET", "POST"]), host))
                await asyncio.sleep(1 / CALLS_PER_SECOND)


async def becomes_usual(trial: Trial) -> bool:
    """Waits for SAMPLE consecutive calls with no more failures than the old version causes."""
    first, deadline = len(trial.calls), time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        sample = trial.calls[first:][-SAMPLE:]
        if len(sample) == SAMPLE and sample.count(False) <= SAMPLE * trial.kind.usual_failures:
            return True
        await asyncio.sleep(0.1)
    return False


async def supervise(fleet: list[Program]) -> None:
    while True:
        await asyncio.sleep(1)
        for program in fleet:
            if program.process.poll() is not None:
                program.start()


def command(trial: Trial, address: str) -> list[str]:
    if trial.stack == "flask":
        arguments = f"gunicorn service_flask:app --bind {address} --threads 32" + " --preload" * trial.kind.preload
    elif trial.stack == "starlette":
        arguments = "uvicorn service_starlette:app --no-access-log --host {} --port {}".format(*address.split(":"))
    else:
        return ["node", str(HERE / "service.cjs"), trial.stack]
    return [sys.executable, "-m", *arguments.split()]


def policy(trial: Trial) -> Settings:
    # One failure is within the tolerance of 0.2% only after 500 calls to the canary, which take over a minute.
    plan = {"steps": [25, 50, 100], "hold": f"{trial.kind.hold}s", "max_wait": "3m", "min_calls": 100}
    return {
        "service": str(trial),
        "subsets": {"stable": f"version={trial}.json", "canary": f"version={trial}-canary.json"},
        "routes": [{"name": "main", "to": [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 100}]}],
        "rollout": {"route": "main", "subset": "canary", **plan},
    }
