"""The processes of the demo: programs that speak JSON lines, and the server."""

import contextlib
import json
import queue
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))
from servers import Servers  # noqa: E402

# As long as anything takes on a busy machine, in seconds.
PATIENCE = 60.0

Event = dict[str, Any]


class Failed(Exception):
    """The demo cannot go on."""


class Clock:
    """Time as a busy machine lets it count: without the moments in which this process wanted to run
    and did not come to it. They are taken from everybody, and nobody's fault."""

    STEP = 0.01
    #: What scheduling always takes.
    USUAL = 0.05

    def __init__(self) -> None:
        self.stalled = 0.0
        threading.Thread(target=self._watch, daemon=True).start()

    def _watch(self) -> None:
        before = time.monotonic()
        while True:
            time.sleep(self.STEP)
            now = time.monotonic()
            late = now - before - self.STEP
            if late > self.USUAL:
                self.stalled += late
            before = now

    def start(self) -> Callable[[float], float]:
        """What gives the time from now to a moment of `time.monotonic()`."""
        began, stalled = time.monotonic(), self.stalled
        return lambda end: end - began - (self.stalled - stalled)


class Program:
    """A child process that speaks JSON lines."""

    def __init__(self, name: str, command: list[str], log: Path) -> None:
        self.name = name
        self.log = log
        with log.open("ab") as errors:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True
            )
        self.events: queue.Queue[Event | None] = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        """Notes of each event when it was told, on one clock for programs in all languages."""
        assert self.process.stdout is not None
        for line in self.process.stdout:
            with contextlib.suppress(json.JSONDecodeError):
                self.events.put({"at": time.monotonic(), **json.loads(line)})
        self.events.put(None)

    def next(self, wanted: Callable[[Event], bool], within: float = PATIENCE) -> Event:
        """The next event that is wanted; those before it are dropped."""
        deadline = time.monotonic() + within
        while True:
            try:
                event = self.events.get(timeout=max(0.0, deadline - time.monotonic()))
            except queue.Empty:
                raise Failed(f"{self.name}: the expected event did not arrive within {within:.0f} s") from None
            if event is None:
                raise Failed(f"{self.name} has exited: {self.said()}")
            if wanted(event):
                return event

    def until_told(self, key: str) -> Event:
        """The next event with this key."""
        return self.next(lambda event: key in event)

    def write_line(self) -> None:
        assert self.process.stdin is not None
        try:
            self.process.stdin.write("\n")
            self.process.stdin.flush()
        except BrokenPipeError:
            raise Failed(f"{self.name} has exited: {self.said()}") from None

    def ask(self) -> Event:
        """What a consumer counted since it was asked last."""
        self.write_line()
        return self.next(lambda event: event.get("event") == "report")

    def all_events(self) -> list[Event]:
        """Everything it says until it ends by itself."""
        events = []
        deadline = time.monotonic() + PATIENCE
        try:
            while (event := self.events.get(timeout=max(0.0, deadline - time.monotonic()))) is not None:
                events.append(event)
            status = self.process.wait(max(0.0, deadline - time.monotonic()))
        except (queue.Empty, subprocess.TimeoutExpired):
            raise Failed(f"{self.name} did not exit within {PATIENCE:.0f} s") from None
        if status != 0:
            raise Failed(f"{self.name} failed: {self.said()}")
        return events

    def said(self) -> str:
        """The end of what it wrote to its standard error."""
        return self.log.read_text(errors="replace")[-2000:]

    def runs(self) -> bool:
        return self.process.poll() is None

    def terminate(self) -> None:
        """Asks it to end; it can do what it must before."""
        self.process.terminate()

    def kill(self) -> None:
        """Ends it with SIGKILL."""
        self.process.kill()
        self.process.wait()


class Server:
    """A `quorate serve` that can be killed, and started again on its data and its port."""

    def __init__(self, binary: str, directory: Path) -> None:
        self.binary = binary
        # Never closed: the ports stay reserved until the demo exits, and the demo deletes the directory.
        self.servers = Servers(directory)
        self.member = self.servers.member("serve", binary=[Path(binary).absolute()], data=directory / "data")
        self.address: str = self.member.client

    @property
    def console(self) -> str:
        return f"http://{self.address}/ui/"

    def start(self, traffic_interval: str = "200ms") -> None:
        self.member.env = {"QUORATE_TRAFFIC_INTERVAL": traffic_interval}
        try:
            self.member.start().wait()
        except AssertionError as error:
            raise Failed(f"the server did not start: {error}\n{self.member.output()[-2000:]}") from None

    def command(self, *arguments: str, stdin: str = "", exit_codes: tuple[int, ...] = (0,)) -> str:
        """Runs a client command of `quorate` against it, and returns the output."""
        line = [self.binary, *arguments, "--endpoints", self.address, "--request-timeout", f"{PATIENCE}s"]
        try:
            done = subprocess.run(line, input=stdin, capture_output=True, text=True, timeout=3 * PATIENCE, check=False)
        except subprocess.TimeoutExpired:
            raise Failed(f"quorate {' '.join(arguments)} did not end within {3 * PATIENCE:.0f} s") from None
        if done.returncode not in exit_codes:
            raise Failed(f"quorate {' '.join(arguments)} exited with {done.returncode}: {done.stderr}")
        return done.stdout

    def kill(self) -> None:
        """Ends it with SIGKILL."""
        self.member.kill()
