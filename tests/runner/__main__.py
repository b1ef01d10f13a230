"""Runs the parts of tests/parts.ini, goes on after a failure, and prints a summary. tests/aliases.mk starts it.

The exit code is 0 only if every part has passed, now or earlier with the same inputs.
"""

import argparse
import configparser
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from dataclasses import asdict
from fnmatch import fnmatch

import results
from job import BASH, SKIPPED, Result
from manifest import TIERS, Manifest, Part
from schedule import Schedule

#: A test's duration, as libtest, pytest and node:test print it.
DURATIONS = [
    (r"^test (?P<name>.+) \.\.\. \w+ <(?P<time>[\d.]+)s>$", 1),
    (r"^(?P<time>[\d.]+)s (?:call|setup) +(?P<name>.+)$", 1),
    (r"^✔ (?P<name>.+) \((?P<time>[\d.]+)ms\)$", 0.001),
]


def choose(parts: list[Part], options: argparse.Namespace) -> list[Part]:
    """A part's exact name selects it in any tier, and a pattern only in the given tiers."""
    subjects = sorted({subject for part in parts for subject in part.subjects})
    if options.subject and options.subject not in subjects:
        sys.exit(f"No part has the subject {options.subject}. The subjects are: {' '.join(subjects)}")
    chosen: set[str] = set()
    for name in options.names or ["*"]:
        patterns = [name, f"{name}-*"] if options.family else [name]
        of_tiers = [part for part in parts if part.tier in options.tiers or part.name == name]
        if not (found := {part.name for part in of_tiers for pattern in patterns if fnmatch(part.name, pattern)}):
            sys.exit(f"No part has the name {name}. 'make parts' lists the parts, with their tiers and subjects.")
        chosen |= found
    parts = [part for part in parts if part.name in chosen and options.subject in ("", *part.subjects)]
    return parts or sys.exit(f"None of these parts has the subject {options.subject}.")


def summarize(rows: dict[str, Result], seconds: float) -> None:
    commit = results.output("git describe --always --dirty --abbrev=8 --exclude='*'").strip() or "unknown"
    print(f"\nCommit {commit}" + (f", SEED={os.environ['SEED']}" if os.environ.get("SEED") else ""))
    print(f"{'part':<44}{'result':<8}{'seconds':>8}{'CPU':>6}{'tests':>7}")
    for name, row in rows.items():
        if not (name.startswith("build-") and row.state == "passed" and row.seconds < 10):
            print(f"{name:<43} {row.state:<8}{row.seconds:>8.0f}{row.cpu:>6.0f}{row.passed or '':>7}", row.remark)
    fresh = {name: row for name, row in rows.items() if row.state != "kept" and row.seconds}
    print(f"{'this run':<52}{seconds:>8.0f}{sum(row.cpu for row in fresh.values()):>6.0f}")
    timed = [
        (float(found["time"]) * unit, f"{name}: {found['name']}")
        for name in (name for name, row in fresh.items() if row.passed)
        for pattern, unit in DURATIONS
        for found in re.finditer(pattern, (results.DIRECTORY / f"{name}.log").read_text(errors="replace"), re.MULTILINE)
    ]
    slowest = [f"{took:>5.0f} s  {name}" for took, name in sorted(timed, reverse=True)[:10]]
    print("\n".join(["\nThe slowest tests:", *slowest, ""]) if slowest else "")
    if bad := [name for name, row in rows.items() if row.state not in ("passed", "kept")]:
        print(f"FAILED or NOT RUN: {', '.join(bad)}")
    totals = {kind: sum(getattr(row, kind) for row in rows.values()) for kind in ("passed", "failed", "skipped")}
    print(", ".join(f"{number} {kind}" for kind, number in totals.items()))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="names of parts, or patterns such as 'lint-*' (default: all)")
    parser.add_argument("--tiers", type=lambda text: text.split(","), default=TIERS[:-1], help="comma-separated")
    parser.add_argument("--subject", default="", help="only the parts of this subject")
    parser.add_argument("--family", action="store_true", help="a name also selects the parts NAME-*")
    parser.add_argument("--resume", action="store_true", help="use kept results")
    parser.add_argument("--lenient", action="store_true", help="succeed even if all tests of a part were skipped")
    parser.add_argument("--list", action="store_true", help="print the parts, and whether a result is kept")
    options = parser.parse_args()
    # Only variables are passed on, not make's options: with -i, a build would pass despite a failure.
    os.environ["MAKEFLAGS"] = "".join(os.environ.get("MAKEFLAGS", "").partition(" -- ")[1:])
    results.DIRECTORY.mkdir(parents=True, exist_ok=True)
    began, manifest, files = time.monotonic(), Manifest(), results.read_checkout()
    parts, rows, due = manifest.expanded(choose(manifest.parts, options)), {}, []
    for part in parts:
        part.needs = " ".join(manifest.closure(part.needs.split()))
        if part.select:
            selected = subprocess.run([*BASH, part.select], stdout=subprocess.PIPE, text=True)
            part.run = part.run.replace("@SELECTED@", shlex.join(shlex.split(selected.stdout)))
            if selected.returncode or not selected.stdout.strip():
                failed = Result("FAILED", f"'{part.select}' failed")
                rows[part.name] = failed if selected.returncode else Result("passed", "no test is selected")
                continue
        if options.resume and (earlier := results.kept(manifest, part, files)):
            rows[part.name] = Result(**earlier)
        else:
            rows[part.name] = Result("NOT RUN", "interrupted")
            due.append(part)
    if options.list:
        for part in parts:
            print(f"{part.name:<32}{part.tier:<9}{'due' if part in due else rows[part.name].state:<8}", *part.subjects)
        return 0

    def on_result(part: Part, result: Result, observed: list[str]) -> None:
        rows[part.name] = result
        if result.state == "passed":
            record = asdict(result) | {"state": "kept", "remark": time.strftime("%F %R")}
            results.keep(manifest, part, files, observed, record)

    for part in due:
        (results.DIRECTORY / f"{part.name}.json").unlink(missing_ok=True)
    schedule = Schedule(manifest, due, on_result)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        schedule.run()
    except KeyboardInterrupt:
        return 130
    finally:
        if len(rows) > 1 or not options.lenient:
            summarize(schedule.build_results | rows, time.monotonic() - began)
    remarks = [row.remark for row in rows.values() if row.state not in ("passed", "kept")]
    return int(any(not (options.lenient and remark.startswith(SKIPPED)) for remark in remarks))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (configparser.Error, ValueError, BrokenPipeError) as error:
        sys.exit(f"tests/runner: {error}")
