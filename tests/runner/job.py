"""Runs one part or build with a log and a time limit, and judges it by its exit code and its output."""

import os
import re
import select
import subprocess
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from results import DIRECTORY

SUPERVISE = [sys.executable, "-IS", str(Path(__file__).with_name("supervise.py").absolute()), "--sweep"]
BASH = ["bash", "-euo", "pipefail", "-c"]
SKIPPED = "its tests were skipped"
#: A job that keeps printing is stopped after so many of its timeouts.
MOST_TIMEOUTS = 12
#: The closing lines of libtest, pytest and the conformance runner, and those of node:test.
COUNTS = re.compile(r"^test result: .*|^\d+ (?:passed|failed|skipped|errors?|ok)\b.* in [\d.]+ ?s.*", re.MULTILINE)
NODE_COUNTS = re.compile(r"^ℹ (pass|fail|cancelled|skipped) (\d+)$", re.MULTILINE)
KINDS = dict.fromkeys(["ok", "pass"], "passed") | dict.fromkeys(["fail", "cancelled", "error", "errors"], "failed")


@dataclass
class Result:
    #: "passed", "kept", "FAILED" or "NOT RUN".
    state: str
    remark: str = ""
    seconds: float = 0
    cpu: float = 0
    passed: int = 0
    failed: int = 0
    skipped: int = 0


def counts(log: str) -> Counter[str]:
    """The numbers of tests that passed, failed and were skipped. An ignored Rust test belongs to another part."""
    pairs = [(kind, number) for line in COUNTS.findall(log) for number, kind in re.findall(r"(\d+) ([a-z]+)", line)]
    found: Counter[str] = Counter()
    for kind, number in pairs + NODE_COUNTS.findall(log):
        found[KINDS.get(kind, kind)] += int(number)
    return found


def verdict(code: int, log: str, path: Path) -> tuple[str, str]:
    total, runs = counts(log), [counts(line) for line in COUNTS.findall(log)]
    if code:
        missing = None if total["failed"] else re.search(r"^Missing: (.*)", log, re.MULTILINE)
        return ("NOT RUN", missing[1]) if missing else ("FAILED", f"see {path}")
    if missing := re.search(r"^SKIPPED \[\d+\] \S+ Missing: (.*)", log, re.MULTILINE):
        return "NOT RUN", f"some of its tests need {missing[1]}"
    # One run of pytest without a passed test is enough.
    if (total and not total["passed"]) or any(run["skipped"] and not run["passed"] for run in runs):
        reason = re.search(r"^SKIPPED \[\d+\] \S+ (.*)", log, re.MULTILINE)
        return "NOT RUN", SKIPPED + (f": {reason[1]}" if reason else "")
    return "passed", ""


def hung(log: str) -> list[str]:
    """With several threads, libtest names a test after it has run for a minute. With one, it names it at its start."""
    named = re.findall(r"^test (.+?)(?: has been running for over \d+ seconds| \.\.\. )$", log, re.MULTILINE)
    return [name for name in named if not re.search(rf"^test {re.escape(name)} \.\.\. \w", log, re.MULTILINE)]


class Job:
    def __init__(self, name: str, script: str, timeout: float, show: bool) -> None:
        """With `show`, the job has the terminal. As in a recipe, each line of the script has a shell of its own."""
        self.name, self.timeout, self.show = name, timeout, show
        self.log = DIRECTORY / f"{name.replace('/', '-')}.log"
        self.log.write_text(f"{script}\n\n")
        #: pytest lists here the files that it has read.
        self.observed = tempfile.NamedTemporaryFile("r")  # noqa: SIM115
        options = f"{os.environ.get('PYTEST_ADDOPTS', '')} --durations=10 --color=no"
        lines = "".join(f"({line}\n)\n" for line in script.splitlines() if line)
        self.process = subprocess.Popen(
            [*SUPERVISE, *BASH, lines or "echo 'The command is empty.'; false"],
            stdin=None if show else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=os.environ | {"PYTEST_ADDOPTS": options, "OBSERVED_INPUTS": self.observed.name},
        )

    def wait(self) -> Result:
        assert self.process.stdout
        pipe, began, output, is_late = self.process.stdout.fileno(), time.monotonic(), bytearray(), False
        with self.process.stdout, self.log.open("ab", buffering=0) as log:
            while True:
                is_silent = not select.select([pipe], [], [], self.timeout)[0]
                if is_late := is_silent or time.monotonic() - began > MOST_TIMEOUTS * self.timeout:
                    self.process.terminate()
                if is_late or not (chunk := os.read(pipe, 1 << 16)):
                    break
                output += chunk
                log.write(chunk)
                if self.show:
                    os.write(1, chunk)
            _, status, used = os.wait4(self.process.pid, 0)
        self.process.returncode = code = os.waitstatus_to_exitcode(status)
        text, seconds = re.sub(r"\x1b\[[\d;]*m", "", output.decode(errors="replace")), time.monotonic() - began
        state, remark = verdict(code or is_late, text, self.log)
        if is_late:
            culprits = ", ".join(hung(text)) or "its command"
            remark = f"TIMED OUT (TEST_TIMEOUT is {self.timeout:g} s) in {culprits}; {remark}"
        found = counts(text)
        failed = found["failed"] or int(state == "FAILED")
        return Result(state, remark, seconds, used.ru_utime + used.ru_stime, found["passed"], failed, found["skipped"])
