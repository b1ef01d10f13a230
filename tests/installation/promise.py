"""Judges the promise during a fault: no healthy member fails its clients for more than 10 s."""

import contextlib
import functools
import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import apis
from apis import CONSUL, Failed, request
from model import Violation, require
from model_judge import Judge
from nodes import Member
from servers import until

RULE, GAP_SECONDS = "no service within 10 s", 10
PROBE_SECONDS = 0.5
#: These keep their connections, which the check's gRPC client does not.
REQUESTS: dict[str, Callable[[Member], object]] = {
    "write": lambda member: request(member, CONSUL, "PUT", "/v1/kv/probe", "value"),
    "read": lambda member: apis.get_key(member, "consul"),
    "lookup": lambda member: apis.read_consul(member, "shop"),
}


class Probe:
    """One kind of request at one member, and the longest time between its successes."""

    def __init__(self, name: str, action: Callable[[], object]) -> None:
        self.name, self.action, self.error = name, action, "no response"
        self.succeeded, self.longest = time.monotonic(), 0.0

    def gap(self) -> float:
        return max(self.longest, time.monotonic() - self.succeeded)

    def send(self) -> None:
        try:
            self.action()
            self.longest, self.succeeded = self.gap(), time.monotonic()
        except Failed as error:
            self.error = str(error)


class Promise:
    """Probes the `healthy` members from the start of a fault until the faulty one is back."""

    def __init__(self, judge: Judge, healthy: list[Member]) -> None:
        self.judge, self.healthy, self.ended = judge, healthy, threading.Event()
        self.probes = [
            Probe(f"{kind} at {member.name}", functools.partial(send, member))
            for member in healthy
            for kind, send in REQUESTS.items()
        ]

    def probe(self) -> None:
        """Requests overlap, so that one which hangs does not add its timeout to a gap."""
        with ThreadPoolExecutor(16 * len(self.probes)) as pool:
            while not self.ended.wait(PROBE_SECONDS):
                for probe in self.probes:
                    pool.submit(probe.send)
                try:
                    self.check()
                except Violation as violation:
                    self.judge.failure = self.judge.failure or violation

    def check(self) -> None:
        late = [f"{probe.name} ({probe.error})" for probe in self.probes if probe.gap() > GAP_SECONDS]
        require(not late, RULE, "; ".join(late))

    def confirm(self) -> None:
        """Waits for one more success of each probe. The end of a fault must not cut a gap short."""
        since = time.monotonic()

        def all_succeeded() -> bool:
            self.judge.hold()
            return all(probe.succeeded > since for probe in self.probes)

        until("every probe succeeds", all_succeeded)
        self.check()

    def within(self, action: Callable[[], object]) -> None:
        """Repeats another request of a user, which must succeed in the same time."""
        probe = Probe("", action)
        started = probe.succeeded
        until("a request ends", lambda: probe.send() or probe.succeeded > started or probe.gap() > GAP_SECONDS)
        require(probe.gap() <= GAP_SECONDS, RULE, probe.error)

    def churn(self, size: int, seconds: int) -> None:
        """Overwrites one key at an even rate, until that has made `size` bytes of history."""
        count = 10 * seconds
        for _ in range(count):
            due, value = time.monotonic() + seconds / count, os.urandom(size // count)
            self.within(functools.partial(request, self.healthy[0], CONSUL, "PUT", "/v1/kv/churn", value))
            self.judge.hold()
            time.sleep(max(0, due - time.monotonic()))


@contextlib.contextmanager
def promised(judge: Judge, faulty: Member | None = None) -> Iterator[Promise]:
    promise = Promise(judge, [member for member in judge.world.home.members if member is not faulty])
    threading.Thread(target=promise.probe, daemon=True).start()
    if faulty:
        faulty.is_faulty = True
    yield promise
    if faulty:
        judge.eventually([("member does not return", REQUESTS["read"], faulty)])
        faulty.wait()
        faulty.is_faulty = False
    promise.confirm()
    promise.ended.set()
    worst = max(promise.probes, key=Probe.gap)
    print(time.strftime("%X"), f"longest gap: {worst.gap():.1f} s, {worst.name}")
