"""An end-to-end demo with real processes in four languages. Every figure it prints is measured.

Starts a server, three HTTP providers of one service in Python with weights 3:1:1, and a consumer in
Node.js that calls them. A C and a Python program contend for a lock, a Node.js and a Rust program
campaign in an election, and Python workers divide partitions while one joins and one is killed.
Then it kills a provider, kills and restarts the server, and checks what the clients saw. Last, it
shifts the consumer's calls to a new version, and lets the server roll a faulty version back, and
then a bad value of a configuration document. Exits with 1 if a check fails. Removes its processes
and files.
"""

import argparse
import json
import shutil
import signal
import statistics
import sys
import tempfile
import threading
import time
from pathlib import Path

import quorate
import rebalance
import showcase
from programs import PATIENCE, Clock, Event, Failed, Program, Server

HERE = Path(__file__).parent
PROVIDER_TTL = 3.0
CANDIDATE_TTL = 3.0
CALLS = 1200
CALLS_WITHIN = 180.0
LOCK_ROUNDS = 25
# The server is down for so many seconds, and for so many calls.
DOWN_FOR = 3.0
CALLS_WHILE_DOWN = 100
CALLS_AFTER_ROLLOUT = 100
ROLLED_BACK = 11
POLICY = """
service: shop
subsets:
  stable: version={stable}
  canary: version={canary}
routes:
  - name: main
    to: [{{subset: canary, weight: 0}}, {{subset: stable, weight: 100}}]
rollout: {{route: main, subset: canary, steps: [20, 50, 100], hold: 500ms, min_calls: 30}}
"""


class Demo:
    def __init__(self, arguments: argparse.Namespace, directory: Path) -> None:
        self.interpreters = {".py": sys.executable, ".mjs": arguments.node}
        self.locker: str = arguments.locker
        self.candidate: str = arguments.candidate
        self.directory = directory
        self.server = Server(arguments.quorate, directory)
        self.programs: list[Program] = []
        self.providers: dict[str, tuple[Program, int]] = {}
        self.failures: list[str] = []
        self.clock = Clock()

    def start(self, name: str, program_file: str, *options: str) -> Program:
        """Starts a binary, or a script of this folder."""
        interpreter = self.interpreters.get(Path(program_file).suffix)
        command = [interpreter, str(HERE / program_file)] if interpreter else [program_file]
        command += ["--server", self.server.address, *options]
        program = Program(name, command, self.directory / f"{name}.log")
        self.programs.append(program)
        return program

    def end(self) -> None:
        for program in self.programs:
            program.kill()
        self.server.kill()

    def show(self, what: str, value: str, holds: bool = True, expected: str = "") -> None:
        """Prints a finding, and remembers it if it is not as expected."""
        mark = "ok " if holds else "BAD"
        note = f"   (expected {expected})" if expected else ""
        print(f"  {mark} {what:<54} {value}{note}", flush=True)
        if not holds:
            self.failures.append(f"{what}: {value}, expected {expected}")

    # The story

    def run(self) -> None:
        print("Quorate demo: discovery, a lock, an election, partitions and canary rollouts in four languages", flush=True)
        self.server.start()
        print(f"Watch it in the web console: {self.server.console}", flush=True)
        consumer = self.begin()
        self.shares(consumer)
        self.lock()
        self.election()
        rebalance.run(self)
        self.kill_provider(consumer)
        self.kill_and_restart_server(consumer)
        self.rollouts(consumer)
        self.release()

    def keep(self) -> None:
        """Replaces the demo's programs with a simulated shop, until the demo is interrupted."""
        self.end()
        self.server.start(traffic_interval="2s")
        self.server.command("policy", "delete", "shop")
        print("\nAll checks passed.", flush=True)
        showcase.run(self.server)

    def begin(self) -> Program:
        print(
            f"\nA server ({self.server.address}), three providers in Python with weights 3:1:1,"
            "\nand a consumer in Node.js that calls them over HTTP",
            flush=True,
        )
        started = [
            (
                self.start(
                    f"provider-{number}",
                    "provider.py",
                    *("--weight", str(weight)),
                    *("--ttl", str(PROVIDER_TTL)),
                ),
                weight,
            )
            for number, weight in enumerate((3, 1, 1))
        ]
        for program, weight in started:
            self.providers[program.until_told("registered")["registered"]] = (program, weight)
        consumer = self.start("consumer", "consumer.mjs", "--cache-dir", str(self.directory / "cache"))
        consumer.next(lambda event: event.get("event") == "calling")
        return consumer

    def shares(self, consumer: Program) -> None:
        consumer.next(lambda event: event.get("count") == len(self.providers))
        consumer.ask()
        counts: dict[str, int] = {}
        failed = 0
        deadline = time.monotonic() + CALLS_WITHIN
        while sum(counts.values()) < CALLS:
            if time.monotonic() > deadline:
                raise Failed(f"only {sum(counts.values())} calls within {CALLS_WITHIN:.0f} s")
            time.sleep(0.2)
            report = consumer.ask()
            for instance, count in report["answered"].items():
                counts[instance] = counts.get(instance, 0) + count
            failed += failures(report)
        total = sum(counts.values())
        weights = sum(weight for _, weight in self.providers.values())
        for instance, (_, weight) in self.providers.items():
            share, ideal = counts.get(instance, 0) / total, weight / weights
            self.show(
                f"share of {instance}, weight {weight}",
                f"{share:.1%}",
                abs(share - ideal) <= 0.05 * ideal,
                f"{ideal:.0%}, within 5 % of that",
            )
        self.show(f"failed calls, out of {total}", str(failed), failed == 0, "0")

    def lock(self) -> None:
        print("\nA C and a Python program contend for one lock", flush=True)
        rounds = ("--rounds", str(LOCK_ROUNDS))
        lockers = [
            self.start("locker-c", self.locker, *rounds),
            self.start("locker-python", "locker.py", *rounds),
        ]
        for locker in lockers:
            locker.until_told("ready")
        for locker in lockers:
            locker.write_line()
        held = [{**event, "by": locker.name} for locker in lockers for event in locker.all_events()]
        held.sort(key=lambda event: event["began"])
        pairs = list(zip(held, held[1:]))
        overlaps = sum(before["ended"] > after["began"] for before, after in pairs)
        handed = [after["began"] - before["ended"] for before, after in pairs if before["by"] != after["by"]]
        times = LOCK_ROUNDS * len(lockers)
        self.show("acquisitions", str(len(held)), len(held) == times, str(times))
        self.show("overlapping acquisitions", str(overlaps), overlaps == 0, "0")
        greater = sum(before["token"] < after["token"] for before, after in pairs)
        self.show("fencing tokens greater than the previous one", str(greater), greater == len(pairs), str(times - 1))
        few = LOCK_ROUNDS // 2
        self.show(
            "handovers between the two languages", str(len(handed)), len(handed) >= few, f"at least {few}"
        )
        if handed:
            self.show("median handover time", f"{statistics.median(handed) * 1000:.1f} ms")

    def election(self) -> None:
        print("\nA Node.js and a Rust program campaign in an election; the leader is killed", flush=True)
        first = self.stand("anna", "candidate.mjs")
        token = self.leads(first, "anna")["token"]
        second = self.stand("berta", self.candidate)
        second.until_told("stands")
        since_killed = self.clock.start()
        first.kill()
        won = self.leads(second, "berta")
        took = since_killed(won["at"])
        self.show(
            "failover after SIGKILL (Node.js to Rust)",
            f"{took:.2f} s",
            took <= CANDIDATE_TTL + 1.5,
            f"at most TTL {CANDIDATE_TTL:.0f} s + 1.5 s",
        )
        self.show("the new leader's fencing token", str(won["token"]), won["token"] > token, f"> {token}")
        third = self.stand("clara", "candidate.mjs")
        third.until_told("stands")
        since_terminated = self.clock.start()
        second.terminate()
        won = self.leads(third, "clara")
        took = since_terminated(won["at"])
        self.show(
            "failover after resigning on SIGTERM (Rust to Node.js)",
            f"{took * 1000:.0f} ms",
            took <= CANDIDATE_TTL / 2,
            "at most half the TTL",
        )
        third.kill()

    def stand(self, name: str, program: str) -> Program:
        ttl = ("--ttl-ms", str(round(CANDIDATE_TTL * 1000)))
        return self.start(f"candidate-{name}", program, "--name", name, *ttl)

    def leads(self, candidate: Program, name: str) -> Event:
        """The event with which it began to lead; others see it, too."""
        won = candidate.until_told("leads")
        with quorate.Client(self.server.address) as client:
            leader = client.election("reports").leader()
        named = leader.value.decode() if leader else "nobody"
        self.show("leader seen by a Python client", named, named == name, name)
        return won

    def kill_provider(self, consumer: Program) -> None:
        print("\nA provider is killed with SIGKILL", flush=True)
        victim = next(instance for instance, (_, weight) in self.providers.items() if weight == 1)
        consumer.ask()
        since_killed = self.clock.start()
        self.providers.pop(victim)[0].kill()
        gone = consumer.next(lambda event: event.get("event") == "removed" and event["id"] == victim)
        took = since_killed(gone["at"])
        report = consumer.ask()
        attempts, unserved = sum(report["failed"].values()), sum(report["unserved"].values())
        answered = sum(report["answered"].values())
        self.show(
            f"failed attempts before its ejection, out of {answered + attempts}",
            str(attempts),
            attempts <= 10,
            "at most 10",
        )
        self.show("calls that failed even after retries", str(unserved), unserved == 0, "0")
        self.show(
            "time until it left the consumer's cache",
            f"{took:.2f} s",
            took <= PROVIDER_TTL + 1.0,
            f"at most TTL {PROVIDER_TTL:.0f} s + 1 s",
        )
        self.show("removal reason", str(gone["reason"]), gone["reason"] == "session_lost", "session_lost")

    def kill_and_restart_server(self, consumer: Program) -> None:
        print("\nThe server is killed with SIGKILL, then restarted", flush=True)
        consumer.ask()
        self.server.kill()
        killed = time.monotonic()
        answered = stale = failed = 0
        while (down := time.monotonic() - killed) < DOWN_FOR or answered + failed < CALLS_WHILE_DOWN:
            if down > CALLS_WITHIN:
                raise Failed(f"only {answered + failed} calls within {down:.0f} s")
            time.sleep(0.2)
            report = consumer.ask()
            answered += sum(report["answered"].values())
            stale += report["states"].get("stale", 0)
            failed += failures(report)
        self.show(f"successful calls during the {down:.1f} s outage", str(answered), answered > 0, "all")
        self.show("picks marked stale among them", str(stale), stale > answered / 2, "most")
        self.show("failed picks or calls", str(failed), failed == 0, "0")
        restarted = time.monotonic()
        self.server.start()
        found = self.registrations(set(self.providers))
        self.show(
            "registrations restored",
            f"{len(found)} after {time.monotonic() - restarted:.2f} s",
            found == set(self.providers),
            str(len(self.providers)),
        )
        live = consumer.next(lambda event: event.get("state") == "live")
        self.show("the consumer's view is live again", f"after {live['at'] - restarted:.2f} s")
        running = [consumer, *(program for program, _ in self.providers.values())]
        alive = sum(program.runs() for program in running)
        self.show("clients that kept running", str(alive), alive == len(running), str(len(running)))
        failed = failures(consumer.ask())
        self.show("failed picks or calls during the restart", str(failed), failed == 0, "0")

    def rollouts(self, consumer: Program) -> None:
        print("\nVersion 2 is rolled out while the consumer keeps calling", flush=True)
        self.server.command("policy", "apply", "-", stdin=POLICY.format(stable=1, canary=2))
        # With a long TTL, a stall of the machine does not look like a canary that has vanished.
        good = self.start("provider-v2", "provider.py", "--ttl", "60", "--version", "2")
        faulty = self.start("provider-v3", "provider.py", "--ttl", "60", "--version", "3", "--faulty")
        new = good.until_told("registered")["registered"]
        self.roll_out("succeeded")
        self.served_by(consumer, new)
        print("\nVersion 3 is rolled out, and fails every third call", flush=True)
        self.server.command("policy", "apply", "-", stdin=POLICY.format(stable=2, canary=3))
        faulty.until_told("registered")
        self.roll_out("rolled_back")
        self.served_by(consumer, new)

    def release(self) -> None:
        print("\nA timeout that is too short is released to three providers that read shop.yaml", flush=True)
        publish = ("config", "publish", "-", "--name", "shop.yaml")
        self.server.command(*publish, stdin="timeout_ms: 500")
        options = ("--ttl", "60", "--version", "4", "--document", "shop.yaml")
        for provider in [self.start(f"configured-{number}", "provider.py", *options) for number in range(3)]:
            provider.until_told("registered")
        self.server.command("policy", "apply", "-", "--force", stdin=POLICY.format(stable=4, canary=5))
        began = time.monotonic()
        line = (*publish, "--steps", "34", "--hold", "1h", "--wait", "--output", "json")
        output = self.server.command(*line, stdin="timeout_ms: 1", exit_codes=(0, ROLLED_BACK))
        _, *events = map(json.loads, output.splitlines())
        for event in events:
            self.show(f"{event['percent']}% of the providers have it", event["reason"])
        state = events[-1]["state"]
        self.show(f"result after {time.monotonic() - began:.1f} s", state, state == "rolled_back", "rolled_back")
        self.show("the document now", self.server.command("config", "get", "shop.yaml"))

    def roll_out(self, expected: str) -> None:
        began = time.monotonic()
        line = ("rollout", "start", "shop", "--wait", "--output", "json")
        events = [json.loads(one) for one in self.server.command(*line, exit_codes=(0, ROLLED_BACK)).splitlines()]
        for event in events:
            self.show(f"the canary has {event['percent']}% of the calls", event["reason"])
        state = events[-1]["state"]
        self.show(f"result after {time.monotonic() - began:.1f} s", state, state == expected, expected)

    def served_by(self, consumer: Program, instance: str) -> None:
        """Waits for a run of calls that only this instance has served, as calls in flight may still end elsewhere."""
        run, deadline = 0, time.monotonic() + PATIENCE
        while run < CALLS_AFTER_ROLLOUT and time.monotonic() < deadline:
            time.sleep(0.1)
            report = consumer.ask()
            is_clean = report["answered"].keys() <= {instance} and not failures(report)
            run = run + report["answered"].get(instance, 0) if is_clean else 0
        self.show(
            "calls in a row that version 2 served", str(run), run >= CALLS_AFTER_ROLLOUT, f"at least {CALLS_AFTER_ROLLOUT}"
        )

    def registrations(self, expected: set[str]) -> set[str]:
        """What a client that knows nothing finds, once it is what is expected or it took too long."""
        found: set[str] = set()
        with quorate.Client(self.server.address) as client, client.watch_service("shop") as changes:
            too_late = threading.Timer(PATIENCE, changes.close)
            too_late.start()
            for event in changes:
                found = {instance.id for instance in event.view.instances}
                if found >= expected:
                    break
            too_late.cancel()
        return found


def failures(report: Event) -> int:
    """Picks refused, attempts failed, calls given up."""
    return sum(report["failed"].values()) + sum(report["unserved"].values())


def executable(name: str) -> str:
    """The path of a program that can be started."""
    path = shutil.which(name)
    if path is None:
        raise argparse.ArgumentTypeError(f"{name} is not an executable file")
    return path


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quorate", required=True, type=executable, help="path of the quorate binary")
    parser.add_argument("--locker", required=True, type=executable, help="path of the program built from locker.c")
    parser.add_argument("--candidate", required=True, type=executable, help="path of the program built from candidate.rs")
    parser.add_argument("--node", default="node", type=executable, help="Node.js, 20 or newer")
    parser.add_argument("--keep", action="store_true", help="then keep the server running with traffic, until Ctrl-C")
    arguments = parser.parse_args()
    # A terminated demo cleans up, too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="quorate-demo-") as directory:
        demo = Demo(arguments, Path(directory))
        try:
            demo.run()
            if arguments.keep and not demo.failures:
                demo.keep()
                return 0
        except Failed as error:
            demo.failures.append(str(error))
        except KeyboardInterrupt:
            return 130
        finally:
            demo.end()
    if demo.failures:
        print("\nFailed checks:")
        for failure in demo.failures:
            print(f"  {failure}")
        return 1
    print("\nAll checks passed. To explore the web console with live traffic, run 'make demo KEEP=1'.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
