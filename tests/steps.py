"""Runs the steps of `make test` and `make test-more`, keeps their logs, and reports their counts and times."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

LOGS = Path("target/steps")
SLOWEST = 10

#: The closing lines of libtest, pytest and the conformance runner, and those of node:test.
COUNTS = re.compile(r"^test result: .*|^\d+ (?:passed|failed|skipped|errors?|ok)\b.* in [\d.]+ ?s.*", re.MULTILINE)
NODE_COUNTS = re.compile(r"^ℹ (pass|fail|cancelled|skipped) (\d+)$", re.MULTILINE)
KINDS = dict.fromkeys(["ok", "pass"], "passed") | dict.fromkeys(["fail", "cancelled", "error", "errors"], "failed")
#: A test's duration, as libtest, pytest and node:test print it.
DURATIONS = [
    (r"^test (?P<name>.+) \.\.\. \w+ <(?P<time>[\d.]+)s>$", 1),
    (r"^(?P<time>[\d.]+)s (?:call|setup) +(?P<name>.+)$", 1),
    (r"^✔ (?P<name>.+) \((?P<time>[\d.]+)ms\)$", 0.001),
]


def counts(log: str) -> Counter[str]:
    """The numbers of tests that passed, failed and were skipped. An ignored Rust test belongs to another target."""
    pairs = [(kind, number) for line in COUNTS.findall(log) for number, kind in re.findall(r"(\d+) ([a-z]+)", line)]
    found: Counter[str] = Counter()
    for kind, number in pairs + NODE_COUNTS.findall(log):
        found[KINDS.get(kind, kind)] += int(number)
    return found


def why_not_run(log: str) -> str | None:
    """For commands that have succeeded. One run of pytest without a passed test is enough."""
    total, runs = counts(log), [counts(line) for line in COUNTS.findall(log)]
    if (total and not total["passed"]) or any(run["skipped"] and not run["passed"] for run in runs):
        reason = re.search(r"^SKIPPED \[\d+\] \S+ (.*)", log, re.MULTILINE)
        return "its tests were skipped" + (f": {reason[1]}" if reason else "")
    return None


def durations(log: str) -> list[tuple[float, str]]:
    return [
        (float(found["time"]) * unit, found["name"])
        for pattern, unit in DURATIONS
        for found in re.finditer(pattern, log, re.MULTILINE)
    ]


def run(name: str, command: list[str], show: bool) -> int:
    """Steps run side by side, so the output of one is printed only with `show`, or whole after a failure."""
    path = LOGS / f"{name}.log"
    if not show:
        print(f"==> {name} has started; its log is {path}", flush=True)
    options = f"{os.environ.get('PYTEST_ADDOPTS', '')} --durations={SLOWEST} --color=no"
    began = time.monotonic()
    with path.open("w") as log:
        output = None if show else log
        environment = os.environ | {"PYTEST_ADDOPTS": options}
        # close_fds would cut make off from its job server.
        code = subprocess.call(command, stdout=output, stderr=output, env=environment, close_fds=False)
        if not code and (reason := why_not_run(path.read_text(errors="replace"))):
            print(f"NOT RUN: {reason}", file=log)
            code = 1
    seconds, used = time.monotonic() - began, os.times()
    result = {"code": code, "seconds": seconds, "cpu": used.children_user + used.children_system}
    path.with_suffix(".json").write_text(json.dumps(result))
    failure = path.read_text(errors="replace") if code else ""
    print(f"{failure}==> {name} {'FAILED after' if code else 'passed in'} {seconds:.0f} s", flush=True)
    return 1 if code else 0


def report(code: int, remainder: str) -> int:
    total: Counter[str] = Counter()
    timed, failed, cpu = [], [], 0
    print(f"\n{'step':<20}{'seconds':>8}{'CPU':>6}{'tests':>7}")
    for path in sorted(LOGS.glob("*.json"), key=lambda path: path.stat().st_mtime):
        result, log = json.loads(path.read_text()), path.with_suffix(".log").read_text(errors="replace")
        found = counts(log)
        if result["code"]:
            failed.append(path.stem)
            found["failed"] = found["failed"] or 1
        total += found
        cpu += result["cpu"]
        timed += [(seconds, f"{path.stem}: {name}") for seconds, name in durations(log)]
        print(f"{path.stem:<20}{result['seconds']:>8.0f}{result['cpu']:>6.0f}{found['passed'] or '':>7}")
    print(f"{'all':<20}{time.time() - (LOGS / 'began').stat().st_mtime:>8.0f}{cpu:>6.0f}\n\nThe slowest tests:")
    for seconds, name in sorted(timed, reverse=True)[:SLOWEST]:
        print(f"{seconds:>5.0f} s  {name}")
    if code:
        print(f"\nFAILED: {', '.join(failed) or 'make'}. Steps that depend on these did not run. See {LOGS}/*.log.")
    print(f"\n{total['passed']} passed, {total['failed']} failed, {total['skipped']} skipped\n{remainder}")
    return 1 if code else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="action", required=True)
    commands.add_parser("begin", help="delete the results of the last run")
    step = commands.add_parser("run", help="run a command as a step")
    step.add_argument("--show", action="store_true", help="print its output instead of logging it")
    step.add_argument("name")
    step.add_argument("command", nargs=argparse.REMAINDER)
    summary = commands.add_parser("report", help="print the results, and fail unless make has succeeded")
    summary.add_argument("code", type=int, help="make's exit code")
    summary.add_argument("remainder", help="the last line, which says what is left to another target")
    arguments = parser.parse_args()

    if arguments.action == "run":
        return run(arguments.name, arguments.command, arguments.show)
    if arguments.action == "report":
        return report(arguments.code, arguments.remainder)
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    (LOGS / "began").touch()
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
