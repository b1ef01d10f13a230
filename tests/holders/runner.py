"""Runs scenarios that have the same fault on one cluster, and leaves a file of steps for each."""

import base64
import dataclasses
import json
import os
import signal
import socket
import sys
import time
from functools import partial
from pathlib import Path

import tcp_proxy
from judge import RECOVERY, parse, select
from scenario import DISTURBANCES, FAULT_AT, FAULTS, TTL
from servers import Program, run, temporary_servers, until

PROGRAMS = Path(__file__).resolve().with_name("programs")
CONTAINER = ["unshare", "--user", "--map-root-user", "--pid", "--kill-child"]
CELERY = "-m celery -A holder_celery worker --concurrency 1 --without-gossip --without-mingle --without-heartbeat"
GUNICORN = "-m gunicorn holder:application --timeout 0 --no-control-socket --bind"
SIGNALS = {
    "sigterm": signal.SIGTERM,
    "close-in-handler": signal.SIGTERM,
    "sigint": signal.SIGINT,
    "sigkill": signal.SIGKILL,
}


def compile_program(build, output):
    sdk = build / "target/debug/c"
    flags = [f"-I{sdk}/include", f"-L{sdk}/lib", f"-Wl,-rpath,{sdk}/lib", "-lquorate", "-pthread"]
    run("cc", "-Wall", "-Wextra", "-Werror", "-o", output, PROGRAMS / f"{output.name}.c", *flags)


def send(programs, number):
    """Signals whole process groups, as systemd and a terminal do. Nothing reaps a program, so its group exists."""
    for program in programs:
        os.killpg(program.process.pid, number)


class Contest:
    """The programs of one scenario."""

    def __init__(self, scenario, servers, members, options):
        self.scenario, self.servers, self.members, self.options = scenario, servers, members, options
        self.directory = options.directory / str(scenario.seed)
        self.directory.mkdir()
        self.steps, self.name = self.directory / "steps", f"guard-{scenario.seed}"
        self.steps.touch()
        self.endpoints, self.proxies = [member.client for member in members], []

    def note(self, program, event, detail="", at=None):
        with self.steps.open("a") as steps:
            steps.write(f"{at or time.monotonic():.6f} {program} 0 {event} {detail}\n")

    def wait_for(self, event, count=1):
        def seen():
            return select(parse(self.steps.read_text()), event)[count - 1 :]

        return until(f"{self.steps} has {count} of '{event}'", seen)

    def spawn(self, name, command, env=None):
        return self.servers.own(Program(command, self.directory / f"{name}.log", env)).start()

    def environment(self, program, settings, endpoints):
        settings = settings | {"program": program, "guard": self.name}
        env = {f"HOLDER_{key.upper()}": "" if value is False else str(value) for key, value in settings.items()}
        return env | {"QUORATE_ENDPOINTS": ",".join(endpoints), "PYTHONPATH": str(PROGRAMS)}

    def start(self, name, holder, endpoints):
        python, address = self.options.build / ".venv/bin/python", self.servers.address()
        commands = {
            "gunicorn": [python, *GUNICORN.split(), address],
            "celery": [python, *CELERY.split()],
            "node": ["node", PROGRAMS / "holder.cjs", self.options.build / "bindings/node"],
            "c": [self.options.directory / "holder"],
        }
        command = commands.get(holder.shape) or commands.get(holder.language, [python, PROGRAMS / "holder.py"])
        settings = dataclasses.asdict(holder)
        settings |= {"ttl": self.scenario.ttl, "fenced": self.scenario.fenced, "limit": self.scenario.limit}
        env = self.environment(name, settings, endpoints)
        program = self.spawn(name, CONTAINER * (holder.shape == "first-process") + command, env)
        if holder.shape == "gunicorn":
            self.connect(address).sendall(b"GET / HTTP/1.0\r\n\r\n")
        return program

    def connect(self, address):
        attempt = partial(socket.create_connection, tuple(address.split(":")))
        return self.servers.enter_context(until(f"{address} listens", attempt, ignoring=OSError))

    def start_proxies(self):
        """Returns their addresses, one for each member."""
        endpoints = [self.servers.address() for _ in self.members]
        for address, target in zip(endpoints, self.endpoints, strict=True):
            self.proxies.append(self.spawn("proxy", [sys.executable, tcp_proxy.__file__, target, address]))
            self.connect(address).close()
        return endpoints

    def start_first(self):
        first, endpoints = self.scenario.first, self.endpoints
        if first.recipe == "claim":
            run(self.members[0].command[0], "queue", "put", self.name, "item", "--endpoints", endpoints[0])
        if first.stop == "cut":
            endpoints = self.start_proxies()
        self.first = self.start("first", first, endpoints)

    def start_rivals(self):
        self.wait_for("step")
        for number in range(self.scenario.limit):
            self.start(f"rival{number + 1}", self.scenario.rival, self.endpoints)

    def schedule(self):
        """The actions on the first holder, with their times."""
        stop, at = self.scenario.first.stop, self.scenario.stop_at
        if stop != "none":
            yield at, self.disturb if stop in DISTURBANCES else self.stop
        if stop in ("freeze", "cut"):
            yield at + TTL + 1.5, self.heal

    def stop(self):
        how = self.scenario.first.stop
        self.note("first", "stop", how)
        if how in SIGNALS:
            send([self.first], SIGNALS[how])
        (self.directory / "first.stop").touch()

    def disturb(self):
        self.note("first", self.scenario.first.stop)
        if self.scenario.first.stop != "revoke":
            return send(self.proxies or [self.first], signal.SIGSTOP)
        key = base64.b64encode(self.wait_for("begin")[0].detail.encode()).decode()
        for entry in self.call("kv/range", key=key).get("kvs", []):
            self.call("lease/revoke", ID=entry["lease"])

    def call(self, method, **request):
        status, response = self.members[0].http(f"/v3/{method}", json.dumps(request))
        assert status == 200, f"{method} failed: {response}"
        return json.loads(response)

    def heal(self):
        send(self.proxies or [self.first], signal.SIGCONT)
        self.note("first", "heal")


def schedule_fault(fault, members, note):
    """The actions on the servers, with their times."""

    def leaders():
        return [member for member in members if "\nquorate_raft_is_leader 1" in member.http("/metrics")[1]]

    leader = until("a member leads", leaders)[0]
    followers = [member for member in members if member is not leader]
    victims = {"quorum-lost": followers, "all-down": members}.get(fault, [leader])

    def inject():
        note("servers", "fault", fault)
        for member in victims:
            member.pause() if fault == "leader-frozen" else member.kill()

    def heal():
        for member in victims:
            send([member], signal.SIGCONT) if fault == "leader-frozen" else member.start()
        for member in members:
            member.wait()
        note("servers", "heal")

    return [(FAULT_AT, inject), (FAULT_AT + FAULTS[fault], heal)]


def observe(deadline, note):
    """Lets the programs run. A stall of the whole machine is recorded as a freeze."""
    while (before := time.monotonic()) < deadline:
        time.sleep(0.05)
        if time.monotonic() - before > TTL / 2:
            note("all", "freeze", at=before)
            note("all", "heal")


def execute(scenarios, options):
    with temporary_servers() as servers:
        members = servers.cluster("serve", 3, binary=[options.build / "target/debug/quorate"])
        contests = [Contest(scenario, servers, members, options) for scenario in scenarios]

        def note(*line, at=None):
            for contest in contests:
                contest.note(*line, at=at)

        for contest in contests:
            contest.start_first()
        for contest in contests:
            contest.start_rivals()
        for contest in contests:
            contest.wait_for("ready", 1 + contest.scenario.limit)
        actions = [action for contest in contests for action in contest.schedule()]
        if fault := scenarios[0].fault:
            actions += schedule_fault(fault, members, note)
        # Rivals get a moment to join the wait queue. No verdict depends on it.
        start = time.monotonic() + 0.5
        for at, action in sorted(actions, key=lambda pair: pair[0]):
            observe(start + at, note)
            action()
        work_ends = start + max(scenario.stop_at + scenario.first.linger for scenario in scenarios)
        observe(max(time.monotonic(), work_ends) + TTL + RECOVERY + 0.5, note)
        note("all", "over")
