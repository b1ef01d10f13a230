"""Runs the main benchmarks, and writes their tables and charts into docs/benchmarks.md and the README.

`make bench-page` installs the packages, and names them in the environment. Run it on an idle machine. The output of
each step stays in target/bench-page, until a run without options starts anew. A step that fails does not stop the
others. Its tables are left empty, so that no page mixes the figures of two builds.
"""

import argparse
import json
import os
import platform
import re
import subprocess
import sys
import time
from pathlib import Path

import charts
import tables
from servers import ETCD, ETCD_DIR, QUORATE, ROOT, run

BENCH = ROOT / "tests/bench"
OUTPUT = ROOT / "target/bench-page"
SETUP = OUTPUT / "setup.json"
LOAD = [ETCD_DIR / "go-load", "-quorate", QUORATE, "-etcd", ETCD]
EMBEDDING = [sys.executable, BENCH / "embedding/run.py"]
FAILOVER = [sys.executable, BENCH / "failover.py", "--rounds", "5", "--only"]
STEPS = {
    "faults": [sys.executable, BENCH / "calls/run.py"],
    "hedging": [sys.executable, BENCH / "calls/hedging.py"],
    "costs": [*EMBEDDING, "costs.py"],
    "python-pick": [sys.executable, BENCH / "pick.py"],
    "node-pick": ["node", BENCH / "pick.mjs"],
    "changes": [*EMBEDDING, "views.py --beside-etcd"],
    "handover": [*EMBEDDING, "handover.py"],
    "queues": [sys.executable, BENCH / "queues/run.py", "--only", "bullmq"],
    "partitions": [sys.executable, BENCH / "partitions/run.py", "--only", "handover", "kill", "join", "--rounds", "1"],
    "silent-writes": [*FAILOVER, "writes"],
    "silent-programs": [*FAILOVER, "programs"],
    "load": [*LOAD, "-only", "alone,three,handover", "-turns", "5"],
    "aged": [*LOAD, "-only", "aged", "-rows", "space,compaction,list,restart,member,failover,silence", "-turns", "1"],
}
#: The generated parts of a page lie between such comments.
REGION = re.compile(r"(<!-- bench: (\w+) -->\n).*?(<!-- /bench -->)", re.DOTALL)


def setup():
    processor = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())[1]
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    build = json.loads(run(QUORATE, "version", "--output", "json").stdout)
    return {
        "version": build["version"],
        "machine": f"{len(os.sched_getaffinity(0))} cores of an {re.sub(r'[(].*?[)]', '', processor)}",
        "memory": f"{memory:.0f} GiB",
        "etcd": run(ETCD, "--version").stdout.split()[2],
        "python": platform.python_version(),
        "node": run("node", "--version").stdout.strip().removeprefix("v"),
    }


def saved_outputs():
    return {name: path.read_text() for name in STEPS if (path := OUTPUT / f"{name}.txt").exists()}


def start_anew():
    for path in OUTPUT.glob("*.txt"):
        path.unlink()
    SETUP.write_text(json.dumps(setup()))


def measure(names):
    """Saves the output of each step that succeeds, and returns a problem for each other one."""
    problems = []
    for number, name in enumerate(names, 1):
        print(f"==> Measuring {name} ({number} of {len(names)})", flush=True)
        began = time.monotonic()
        done = subprocess.run(STEPS[name], stdout=subprocess.PIPE, text=True, check=False)
        print(f"{done.stdout}\n{name} exited with {done.returncode} after {time.monotonic() - began:.0f} s", flush=True)
        if done.returncode:
            problems.append(f"The step {name} failed.")
        else:
            (OUTPUT / f"{name}.txt").write_text(done.stdout)
    return problems


def write():
    """Writes each table and chart that has all its figures, and returns a problem for each other one."""
    results, problems = tables.Results(json.loads(SETUP.read_text()), saved_outputs()), []

    def render(what, function):
        try:
            return function(results).rstrip("\n") + "\n"
        except KeyError as error:
            problems.append(f"{what}: no figure for {error}.")
            return ""

    def fill(region):
        return region[1] + render(f"The table {region[2]} is empty", tables.REGIONS[region[2]]) + region[3]

    files = {page: REGION.sub(fill, page.read_text()) for page in (ROOT / "docs/benchmarks.md", ROOT / "README.md")}
    for name, draw in charts.CHARTS.items():
        if chart := render(f"The chart {name} is still that of an earlier run", draw):
            files[ROOT / f"docs/images/bench-{name}.svg"] = chart
    for path, text in files.items():
        path.write_text(text)
        print(f"Wrote {path.relative_to(ROOT)}")
    print(f"\nThe README must show a row on which Quorate loses. Choose it with LOSS in {tables.__file__}:\n")
    print(tables.losses(results))
    return problems


parser = argparse.ArgumentParser(description=__doc__)
modes = parser.add_mutually_exclusive_group()
modes.add_argument("--resume", action="store_true", help="measure the steps that the last run lacks")
modes.add_argument("--only", nargs="+", choices=STEPS, metavar="STEP", help="measure any of %(choices)s again")
modes.add_argument("--no-measure", action="store_true", help="write the pages from the output of the last run")
options = parser.parse_args()
if not any(vars(options).values()):
    start_anew()
elif not SETUP.exists():
    sys.exit("there is no run to continue; run `make bench-page` without PAGE")
missing = [name for name in STEPS if name not in saved_outputs()]
if problems := measure([] if options.no_measure else options.only or missing) + write():
    sys.exit("\n".join([*problems, "`make bench-page PAGE=--resume` measures the steps that have no output."]))
