"""Runs parts of `make verify`, goes on after a failure, and prints a summary.

Each part is the make target part-NAME. The exit code is 0 only if every part has run and passed.
"""

import argparse
import hashlib
import json
import os
import random
import re
import subprocess
import sys
import time
from pathlib import Path

from steps import counts, why_not_run

LOGS = Path("target/verify")
#: The Makefile's `need` writes here what the machine lacks.
MISSING = LOGS / "missing"
PREFIXES = ("PROPTEST_", "PYTEST_", "QUORATE_")


def git(*arguments: str) -> str:
    try:
        return subprocess.check_output(["git", *arguments], stderr=subprocess.DEVNULL, errors="replace").strip()
    except (OSError, subprocess.CalledProcessError):
        return ""


def checkout() -> str | None:
    """The commit, with a digest of any uncommitted changes. None outside a repository."""
    if not (commit := git("rev-parse", "--short=8", "HEAD")):
        return None
    untracked = git("ls-files", "-z", "--others", "--exclude-standard").split("\0")
    files = [name + git("hash-object", "--", name) for name in untracked if name]
    changes = git("diff", "--binary", "HEAD") + "".join(files)
    return f"{commit} with changes {hashlib.sha256(changes.encode()).hexdigest()[:8]}" if changes else commit


def conditions() -> list[str | None]:
    """A result holds for this checkout, and for the variables that may select or size tests. Some hold passwords."""
    named = os.environ.get("MAKEFLAGS", "") + git("grep", "-h", "", "Makefile", "*.mk", "docs/internals/testing.md")
    names = set(re.findall(r"\w+", named)) - {"MAKEFLAGS", "PARTS", "PATH", "RESUME", "_"}
    variables = sorted(pair for pair in os.environ.items() if pair[0] in names or pair[0].startswith(PREFIXES))
    return [checkout(), hashlib.sha256(repr(variables).encode()).hexdigest()]


def run(part: str, seed: str) -> str:
    print(f"==> verify-{part}, SEED={seed}", flush=True)
    MISSING.unlink(missing_ok=True)
    path, began = LOGS / f"{part}.log", time.monotonic()
    command = ["bash", "-o", "pipefail", "-c", '"${MAKE:-make}" "part-$0" 2>&1 | tee "$1"', part, str(path)]
    code = subprocess.call(command, env=os.environ | {"SEED": seed, "VERIFY_MISSING": str(MISSING.absolute())})
    seconds, log = time.monotonic() - began, re.sub(r"\x1b\[[\d;]*m", "", path.read_text(errors="replace"))
    if code and (counts(log)["failed"] or not MISSING.exists()):
        return f"FAILED   after {seconds:.0f} s; see {path}"
    if reason := MISSING.read_text().splitlines()[0] if code else why_not_run(log):
        return f"NOT RUN  {reason}"
    skipped = counts(log)["skipped"]
    return f"passed   in {seconds:.0f} s" + (f", {skipped} skipped" if skipped else "")


def result_of(part: str, seed: str, resume: bool) -> str:
    record, now = LOGS / f"{part}.json", conditions()
    if resume and now[0] and record.exists() and (earlier := json.loads(record.read_text()))["conditions"] == now:
        return f"{earlier['result']}, earlier with SEED={earlier['seed']}"
    record.unlink(missing_ok=True)
    result = run(part, seed)
    if result.startswith("passed") and conditions() == now:
        draft = record.with_suffix(".new")
        draft.write_text(json.dumps({"conditions": now, "result": result, "seed": seed}))
        draft.replace(record)
    return result


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*")
    parser.add_argument("--resume", action="store_true", help="keep the results of parts that passed on this checkout")
    parser.add_argument("--on-request", nargs="*", help="the parts that the summary names as left out")
    arguments = parser.parse_args()
    if not arguments.parts:
        parser.exit(2, "no such part; docs/internals/testing.md lists them\n")

    # A part does not inherit make's one-letter options: with -i, it would pass despite a failure.
    os.environ["MAKEFLAGS"] = re.sub(r"^[A-Za-z]+(?= |$)", "", os.environ.get("MAKEFLAGS", ""))
    LOGS.mkdir(parents=True, exist_ok=True)
    seed, tested = os.environ.get("SEED") or str(random.randrange(1 << 30)), checkout()
    results, code = dict.fromkeys(arguments.parts, "NOT RUN  interrupted; RESUME=1 continues"), 0
    try:
        for part in results:
            results[part] = result_of(part, seed, arguments.resume)
    except KeyboardInterrupt:
        code = 130

    print(f"\nmake verify, SEED={seed}, commit {tested or 'unknown'}")
    for part, result in results.items():
        print(f"  {part:<28} {result}")
    if checkout() != tested:
        print(f"The checkout has changed during the run, to {checkout()}.")
    if arguments.on_request:
        print(f"Not included; 'make verify-NAME' or 'make verify-all' runs them: {' '.join(arguments.on_request)}")
    return code or int(not all(result.startswith("passed") for result in results.values()))


if __name__ == "__main__":
    sys.exit(main())
