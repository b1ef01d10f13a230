"""Runs three members and programs of the Python SDK under a fault every minute, and reports what the programs saw.

The interpreter needs the SDK and requests. Each member has a network namespace, behind the chaos test's router,
and so do the programs of each number.
Variables: QUORATE_BINARY, SEED, SOAK_SECONDS, SOAK_INTERVAL (seconds between faults) and SOAK_DIR. A run replaces
`report.md` and `logs` in that directory.
"""

import contextlib
import itertools
import os
import random
import re
import resource
import shutil
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path.extend(
    str(Path(__file__).resolve().parents[1] / name) for name in ("harness", "holders", "installation", "..")
)

import hosts
from judge import parse, select
from servers import DIES_WITH_PARENT, QUORATE, ROOT, SMALL_LOG, Servers, run, until

from tests.soak.soak_judge import CONTENDERS, PROVIDERS, WORKERS, WRITERS, idle, judge, note
from tests.soak.soak_report import availability, table

SEED = int(os.environ.get("SEED") or 1)
SECONDS, INTERVAL = int(os.environ.get("SOAK_SECONDS") or 3600), int(os.environ.get("SOAK_INTERVAL") or 60)
DIRECTORY = Path(os.environ.get("SOAK_DIR") or ROOT / "target/soak").resolve()
#: Seconds for every program to work again. The next fault waits for that, so a busy machine fails no run.
RECOVERY = 120
PROGRAM = sys.executable, "-m", "tests.soak.soak_programs"
MEMBER_HOSTS, PROGRAM_HOSTS = hosts.ADDRESSES[:3], hosts.ADDRESSES[3:6]
#: What each fault does, and to whom.
FAULTS = {
    "kill -9 of the leader": ("kill", "leader"),
    "kill -9 of a follower": ("kill", "follower"),
    "graceful restart of the leader": ("stop", "leader"),
    "frozen leader": ("freeze", "leader"),
    "frozen follower": ("freeze", "follower"),
    "leader cut off from members and programs": ("cut", "leader"),
    "follower cut off from members and programs": ("cut", "follower"),
    "kill -9 of two members (no quorum)": ("kill", "two"),
    "kill -9 of all three members": ("kill", "all"),
    "kill -9 of a provider": ("kill", "provider"),
    "kill -9 of the lock's holder": ("kill", "contender"),
    "kill -9 of a partition worker": ("kill", "worker"),
}


def lines_from(offset):
    with open("steps") as file:
        file.seek(offset)
        # The offset may be inside a line.
        return parse(file.read().partition("\n")[2] if offset else file.read())


class Soak(Servers):
    def __init__(self, directory):
        super().__init__(directory)
        self.prints_logs, self.random, self.network = False, random.Random(SEED), hosts.Hosts(SEED)
        self.members, self.programs, self.started, self.loads, self.samples = [], {}, {}, [], []
        self.addresses = (f"{host}:{port}" for host in hosts.ADDRESSES for port in (2379, 2380))

    def address(self):
        return next(self.addresses)

    def remove_data(self):
        """The data directories of a failed run are evidence."""

    def launch(self, *processes):
        for process in processes:
            self.started[process.start()] = time.monotonic()

    def set_up(self):
        # The members keep their default size of log segments.
        SMALL_LOG.clear()
        for host in MEMBER_HOSTS:
            self.members.append(self.member("serve", "--insecure", binary=[*self.network.launcher(host), QUORATE]))
        for member in self.members:
            member.command += ["--initial-cluster", ",".join(f"{one.name}={one.peer_url}" for one in self.members)]
        self.launch(*self.members)
        os.environ["SOAK_SERVERS"] = ",".join(member.wait().client for member in self.members)
        for name in *PROVIDERS, *WRITERS, *CONTENDERS, *WORKERS, "caller":
            host = PROGRAM_HOSTS[int(name.partition("-")[2] or 1) - 1]
            self.programs[name] = self.spawn(name, *self.network.launcher(host), *PROGRAM, name)
            self.started[self.programs[name]] = time.monotonic()
        self.recover()

    def wait(self, seconds):
        deadline = time.monotonic() + seconds
        while True:
            for program in self.started:
                assert program.process.poll() is None, f"{program.log.stem} exited with {program.process.returncode}"
            self.loads.append(os.getloadavg()[0])
            if (left := deadline - time.monotonic()) <= 0:
                return
            time.sleep(min(left, 1))

    def recover(self):
        """Waits until every program has worked again, and every member is ready."""
        since, offset = time.monotonic(), os.path.getsize("steps")
        while names := idle(lines_from(offset), since):
            assert time.monotonic() < since + RECOVERY, f"no work of {', '.join(names)} for {RECOVERY} s"
            self.wait(2)
        for member in self.members:
            member.wait()

    def choose(self, target):
        def leaders():
            return [one for one in self.members if "\nquorate_raft_is_leader 1\n" in one.http("/metrics")[1]]

        if target in ("contender", "worker"):
            steps = select(lines_from(max(0, os.path.getsize("steps") - 500_000)), "step")
            return [self.programs[[line.program for line in steps if line.program.startswith(target)][-1]]]
        if target == "provider":
            return [self.programs[self.random.choice(PROVIDERS)]]
        members, leader = self.random.sample(self.members, 3), until("there is a leader", leaders)[0]
        followers = [member for member in members if member is not leader]
        return {"leader": [leader], "follower": followers[:1], "two": members[:2], "all": members}[target]

    def spread(self):
        """Puts a program of each role on every member: each reaches only one until it has worked there."""
        note("runner", 0, "fault", "each program cut off from two members")
        for host, home in zip(PROGRAM_HOSTS, MEMBER_HOSTS, strict=True):
            self.network.cut(host, [other for other in MEMBER_HOSTS if other != home])
        self.wait(2)
        self.recover()
        self.network.heal()
        note("runner", 0, "heal")
        self.recover()

    def fault(self, kind):
        how, target = FAULTS[kind]
        if how in ("freeze", "cut"):
            self.spread()
        victims, seconds = self.choose(target), self.random.uniform(10, 15)
        names = ",".join(victim.log.stem for victim in victims)
        print(f"{time.strftime('%T')} {kind}: {names}, for {seconds:.0f} s", flush=True)
        note(names, 0, "fault", kind)
        with contextlib.ExitStack() as repairs:
            for victim in victims:
                if how == "cut":
                    self.network.cut(victim.client.split(":")[0], [*MEMBER_HOSTS, *PROGRAM_HOSTS])
                    repairs.callback(self.network.heal)
                elif how == "freeze":
                    victim.pause()
                    repairs.callback(victim.process.send_signal, signal.SIGCONT)
                else:
                    del self.started[victim]
                    getattr(victim, how)()
                    repairs.callback(self.launch, victim)
            self.wait(seconds)
        note(names, 0, "heal")
        self.recover()

    def sample(self, when):
        for member in self.members:
            status = Path(f"/proc/{member.process.pid}/status").read_text()
            sizes = [re.search(rf"^{field}:\s*(\d+)", status, re.MULTILINE)[1] for field in ("VmRSS", "RssAnon")]
            # du counts allocated blocks. It fails, but still prints the total, if a file vanishes meanwhile.
            sizes.append(run("du", "-sk", member.data, check=False).stdout.split()[0])
            uptime = f"{time.monotonic() - self.started[member]:.0f} s"
            self.samples.append((member.name, when, uptime, *(f"{int(kib) / 1024:.1f} MiB" for kib in sizes)))

    def run_faults(self):
        """Every kind occurs once before any occurs again."""
        began = time.monotonic()
        kinds = itertools.chain.from_iterable(self.random.sample(list(FAULTS), len(FAULTS)) for _ in itertools.count())
        self.wait(INTERVAL / 4)
        self.sample("start")
        for number in range(SECONDS // INTERVAL):
            self.wait(began + (number + 1 / 4) * INTERVAL - time.monotonic())
            self.fault(next(kinds))
        self.wait(max(INTERVAL / 4, began + SECONDS - time.monotonic()))
        self.sample("end")


@contextlib.contextmanager
def noting_failure():
    try:
        yield
    except (AssertionError, subprocess.TimeoutExpired) as error:
        note("runner", 0, "crash", repr(error))


def main():
    began = time.monotonic()
    Path("steps").touch()
    with Soak(Path.cwd()) as soak:
        soak.set_up()
        note("runner", 0, "start")
        with noting_failure():
            soak.run_faults()
        note("runner", 0, "over")
        with noting_failure():
            # The operations that were due before the end have time to finish.
            soak.recover()
        for program in reversed(soak.programs.values()):
            program.kill()
        with noting_failure():
            until("all keys are read", lambda: run(*PROGRAM, "auditor", timeout=600), RECOVERY, (AssertionError,))
    soak.network.router.communicate()
    cpu = sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    lines = lines_from(0)
    broken, (start, over) = judge(lines), select(lines, "start", "over")
    report = [
        f"# Soak: {'FAILED' if broken else 'passed'}",
        *(f"**{rule}**\n\n" + "\n".join(f"    {line}" for line in found[:10]) for rule, found in broken.items()),
        f"{run(QUORATE, '--version').stdout.splitlines()[0]}, seed {SEED}: {len(select(lines, 'fault'))} faults "
        f"in {over.time - start.time:.0f} s. The machine has {os.cpu_count()} cores, and its mean load was "
        f"{statistics.mean(soak.loads):.1f}. The whole soak used {cpu / (time.monotonic() - began):.0%} of one core.",
        *availability(lines),
        f"Each write adds a key, and {len({line.detail for line in select(lines, 'found')})} were there at the end. "
        "A restart resets a member's memory, so read it with the uptime. Disk use counts allocated blocks.",
        table(("Member", "At the", "Uptime", "Resident memory", "Of that, anonymous", "Disk"), *soak.samples),
    ]
    (DIRECTORY / "report.md").write_text(text := "\n\n".join(report) + "\n")
    print(f"\n{text}\nThe report and the logs are in {DIRECTORY}.")
    if not broken:
        Servers.remove_data(soak)
    return bool(broken)


if __name__ == "__main__":
    if sys.argv[1:] == ["--inside"]:
        sys.exit(main())
    (DIRECTORY / "report.md").unlink(missing_ok=True)
    shutil.rmtree(logs := DIRECTORY / "logs", ignore_errors=True)
    logs.mkdir(parents=True)
    env = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    env |= {"SOAK_DIR": str(DIRECTORY), "QUORATE_BINARY": os.path.abspath(shutil.which(QUORATE) or QUORATE)}
    env["PYTHONPATH"] = os.pathsep.join(map(os.path.abspath, sys.path))
    command = [*DIES_WITH_PARENT, *hosts.UNSHARE, sys.executable, Path(__file__).resolve(), "--inside"]
    sys.exit(subprocess.run(command, cwd=logs, env=env).returncode)
