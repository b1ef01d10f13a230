"""Checks that real programs work one at a time under a guard. README.md describes the method."""

import argparse
import itertools
import multiprocessing
import shlex
import shutil
import signal
import sys
import tempfile
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))

import backlogs
import job_judge
import jobs
import judge
import loop_judge
import loops
import outages
import partition_judge
import partitioned
import runner
import scenario as stops
from scenario import GROUP
from servers import ROOT

#: For each kind of scenario, the functions that run and judge it.
KINDS = {
    stops.Scenario: (runner.execute, judge.judge),
    outages.OutageScenario: (outages.execute, outages.judge),
    loops.LoopScenario: (loops.execute, loop_judge.judge),
    partitioned.PartitionScenario: (partitioned.execute, partition_judge.judge),
    jobs.JobScenario: (jobs.execute, job_judge.judge),
    backlogs.BacklogScenario: (backlogs.execute, backlogs.judge),
}
#: The modules that draw the seeds with a prefix.
PREFIXES = {module.PREFIX: module for module in (loops, partitioned, jobs, backlogs)}


def draw(number, prefix=""):
    return (PREFIXES[prefix] if prefix else outages if outages.has_outage(number) else stops).draw(number)


def check(options, scenarios):
    """Returns each scenario with the rules that it broke."""
    # Ctrl-C is the parent's to handle, and its SIGTERM must unwind. The programs would inherit SIG_IGN.
    signal.signal(signal.SIGINT, lambda *_: None)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    execute, rules = KINDS[type(scenarios[0])]
    try:
        execute(scenarios, options)
    except AssertionError as error:
        return [(scenario, {"the scenario did not run": [error]}) for scenario in scenarios]
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    return [(one, rules(one, (options.directory / str(one.seed) / "steps").read_text())) for one in scenarios]


def report(scenario, verdicts, options):
    print(f"  {scenario}")
    for rule, lines in verdicts.items():
        print(f"  {rule}:", *lines, sep="\n    ")
    print(f"  steps and logs: {options.directory / str(scenario.seed)}")
    print("  repeat:", shlex.join([sys.executable, __file__, "--build", str(options.build), str(scenario.seed)]))


def seeds(text):
    prefix = text[:1] if text[:1] in PREFIXES else ""
    first, _, end = text.removeprefix(prefix).partition("..")
    if chosen := range(int(first), int(end or int(first) + 1)):
        return [(prefix, number) for number in chosen]
    raise argparse.ArgumentTypeError(f"the range {text} is empty")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seeds", nargs="+", type=seeds, help="a seed, or a range without its end: 7, 0..300, L3, J0..9")
    parser.add_argument("--build", type=Path, default=ROOT, help="the built checkout to test (default: this one)")
    # Each needs about one core. Starved workers miss the judges' deadlines.
    parser.add_argument("--jobs", type=int, default=2, help=f"clusters at a time, for {GROUP} seeds each (default: 2)")
    parser.add_argument("--directory", type=Path, default=ROOT / "target/holders", help="for failing scenarios")
    parser.add_argument("--keep", action="store_true", help="also keep the steps and logs of scenarios that pass")
    parser.add_argument("--list", action="store_true", help="print the scenarios instead of running them")
    options = parser.parse_args()
    clusters = itertools.groupby(sorted(set().union(*options.seeds)), lambda seed: (seed[0], seed[1] // GROUP))
    groups = [[draw(number, prefix) for prefix, number in group] for _, group in clusters]
    scenarios = list(itertools.chain(*groups))
    if options.list:
        return print(*scenarios, sep="\n")
    options.build = options.build.resolve()
    for part in "target/debug/quorate", "target/debug/c", ".venv/bin/python", "bindings/node/dist":
        if not (options.build / part).exists():
            parser.error(f"{options.build} has no {part}; run 'make debug python node c' there")
    options.directory.mkdir(parents=True, exist_ok=True)
    options.directory = Path(tempfile.mkdtemp(prefix="run-", dir=options.directory.resolve()))
    # Release 0.4.0, which `--build` may name, has no loops and no partitions.
    sources = {loops.LoopScenario: "worker", partitioned.PartitionScenario: "owner", jobs.JobScenario: "unruly"}
    for name in {"holder", "guides", *(sources.get(type(scenario), "holder") for scenario in scenarios)}:
        runner.compile_program(options.build, options.directory / name)
    failed = []
    sys.stdout.reconfigure(line_buffering=True)
    # Processes, because the harness ties a program's life to its parent's only on a main thread.
    with multiprocessing.Pool(options.jobs) as pool:
        results = itertools.chain.from_iterable(pool.imap_unordered(partial(check, options), groups))
        for count, (scenario, verdicts) in enumerate(results, 1):
            print(f"[{count}/{len(scenarios)}] seed {scenario.seed}: {'FAILED' if verdicts else 'passed'}")
            if verdicts:
                failed.append(scenario.seed)
                report(scenario, verdicts, options)
            elif not options.keep:
                shutil.rmtree(options.directory / str(scenario.seed))
    if not failed and not options.keep:
        shutil.rmtree(options.directory)
    print(f"{len(scenarios) - len(failed)} passed, {len(failed)} failed", sorted(failed, key=str) or "")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
