"""Checks whole installations against the model. README.md describes the method."""

import argparse
import collections
import json
import os
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import hosts
import plan as plans
from servers import ROOT


def run(plan, directory):
    """Returns the result, and leaves the plan and the logs in `directory`."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    (directory / "plan.json").write_text(json.dumps(plan, indent=1))
    with (directory / "steps.log").open("w") as log:
        script = Path(__file__).with_name("execute.py")
        hosts.run_inside(directory, script, stdout=log, stderr=log, timeout=1800, check=True)
    for data in directory.glob("*.data"):
        shutil.rmtree(data)
    return json.loads((directory / "result.json").read_text())


def check(plan, options):
    directory, started = options.directory.absolute() / str(plan["seed"]), time.monotonic()
    result = run(plan, directory)
    summary = f"seed {plan['seed']}, {len(result['steps'])} steps in {time.monotonic() - started:.0f} s"
    if not result["rule"]:
        print(f"{summary}: passed", flush=True)
        shutil.rmtree(directory)
        return result
    print(f"{summary}: FAILED at {result['steps'][-1:]}: {result['detail']}\n  see {directory}", flush=True)
    if options.shrink:
        reached = plan | {"steps": plan["steps"][: len(result["steps"])]}
        for smaller in plans.shrink(reached, lambda one: run(one, directory / "attempt")["rule"] == result["rule"]):
            (directory / "shrunk.json").write_text(json.dumps(smaller, indent=1))
            print(f"  {directory}/shrunk.json fails with {len(smaller['steps'])} steps", flush=True)
    return result


def parse(text):
    first, _, end = text.partition("..")
    if first.isdigit():
        seeds = range(int(first), int(end or int(first) + 1))
        return [plans.draw(seed, bool(os.environ.get("QUORATE_RELEASED"))) for seed in seeds]
    return [json.loads(Path(text).read_text())]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("plans", nargs="+", type=parse, help="a seed, a range such as 0..50, or the file of a plan")
    parser.add_argument("--shrink", action="store_true", help="search for a smaller plan that breaks the same rule")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="plans at a time (default: one for each core)")
    parser.add_argument("--directory", type=Path, default=ROOT / "target/installation", help="for failing plans")
    options = parser.parse_args()
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(lambda plan: check(plan, options), sum(options.plans, [])))
    for kind in "steps", "samples":
        counts = sum((collections.Counter(result[kind]) for result in results), collections.Counter())
        print(f"{kind}:", ", ".join(f"{name} {count}" for name, count in sorted(counts.items())))
    failed = sum(bool(result["rule"]) for result in results)
    print(f"{len(results) - failed} passed, {failed} failed")
    return bool(failed) or not results


if __name__ == "__main__":
    sys.exit(main())
