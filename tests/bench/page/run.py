"""Runs the main benchmarks, and writes their tables and charts into docs/benchmarks.md and the README.

`make bench-page` installs the packages, and names them in the environment. Run it on an idle machine. No page changes
unless every benchmark has succeeded. Their complete output stays in target/bench-page.
"""

import argparse
import json
import os
import platform
import re
import subprocess
import sys
from pathlib import Path

import charts
import tables
from servers import ETCD, ETCD_DIR, QUORATE, ROOT, run

BENCH = ROOT / "tests/bench"
OUTPUT = ROOT / "target/bench-page"
LOAD = [ETCD_DIR / "go-load", "-quorate", QUORATE, "-etcd", ETCD]
EMBEDDING = "calls.py", "calls.mjs", "served.py", "served.mjs", "views.py", "handover.py"
BENCHMARKS = {
    "faults": [sys.executable, BENCH / "calls/run.py"],
    "embedding": [sys.executable, BENCH / "embedding/run.py", *EMBEDDING],
    "python-pick": [sys.executable, BENCH / "pick.py"],
    "node-pick": ["node", BENCH / "pick.mjs"],
    "load": [*LOAD, "-only", "alone,three,handover", "-turns", "5"],
    "aged": [*LOAD, "-only", "aged", "-rows", "space,compaction,list,restart,member,failover", "-turns", "1"],
}
#: The generated parts of a page lie between such comments.
REGION = re.compile(r"(<!-- bench: (\w+) -->\n).*?(<!-- /bench -->)", re.DOTALL)


def setup():
    processor = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())[1]
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    build = json.loads(run(QUORATE, "version", "--output", "json").stdout)
    return {
        "version": build["version"],
        "commit": build["commit"],
        "machine": f"{len(os.sched_getaffinity(0))} cores of an {re.sub(r'[(].*?[)]', '', processor)}",
        "memory": f"{memory:.0f} GiB",
        "etcd": run(ETCD, "--version").stdout.split()[2],
        "python": platform.python_version(),
        "node": run("node", "--version").stdout.strip().removeprefix("v"),
    }


def measure():
    for path in OUTPUT.glob("*.txt"):
        path.unlink()
    (OUTPUT / "setup.json").write_text(json.dumps(setup()))
    for number, (name, command) in enumerate(BENCHMARKS.items(), 1):
        print(f"==> Measuring {name} ({number} of {len(BENCHMARKS)})", flush=True)
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
        print(done.stdout, flush=True)
        if done.returncode:
            sys.exit(f"the benchmark '{name}' exited with {done.returncode}; no page was changed")
        (OUTPUT / f"{name}.txt").write_text(done.stdout)


def write():
    try:
        outputs = {name: (OUTPUT / f"{name}.txt").read_text() for name in BENCHMARKS}
    except FileNotFoundError as error:
        sys.exit(f"{error.filename} is missing, so the last run is incomplete; run without --no-measure")
    results = tables.Results(json.loads((OUTPUT / "setup.json").read_text()), outputs)

    def fill(region):
        return f"{region[1]}{tables.REGIONS[region[2]](results)}\n{region[3]}"

    files = {page: REGION.sub(fill, page.read_text()) for page in (ROOT / "docs/benchmarks.md", ROOT / "README.md")}
    files |= {ROOT / f"docs/images/bench-{name}.svg": draw(results) for name, draw in charts.CHARTS.items()}
    for path, text in files.items():
        path.write_text(text)
        print(f"Wrote {path.relative_to(ROOT)}")


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--no-measure", action="store_true", help="write the pages from the output of the last run")
if not parser.parse_args().no_measure:
    measure()
write()
