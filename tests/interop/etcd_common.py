"""Runs etcd's own black-box tests (tests/common or tests/e2e) against `quorate etcd`.

Their ports are fixed, so each test function runs in a network namespace of its own. A case that fails and is not in
etcd_known_failures.txt fails the run. The cases in etcd_excluded.txt are not run.
"""

import argparse
import fnmatch
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))
from servers import SMALL_LOG  # noqa: E402

KNOWN_FAILURES = Path(__file__).with_name("etcd_known_failures.txt")
EXCLUDED = Path(__file__).with_name("etcd_excluded.txt")
# The PID namespace ends the servers that a crashed test leaves behind.
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child"]
WITH_LOOPBACK = ["sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
# This test serves HTTPS on 0.0.0.0 without authentication, which Quorate refuses by default.
VARIABLES = {"TestEtcdTLSVersion": {"QUORATE_INSECURE": "true"}}


def read_reasons(path):
    """Maps each pattern of case names to its reason, which is the comment above it."""
    known = {}
    for paragraph in path.read_text().split("\n\n"):
        lines = paragraph.splitlines()
        reason = " ".join(line.removeprefix("# ") for line in lines if line.startswith("#"))
        for pattern in (line for line in lines if line and not line.startswith("#")):
            if not reason:
                raise ValueError(f"{path.name}: {pattern} has no comment with its reason")
            known[pattern] = reason
    return known


def read_outcomes(test, output, exit_code):
    """Maps each case in the output of `go test -v` to PASS, FAIL or SKIP. A case that never ended has failed."""
    outcomes = dict.fromkeys(re.findall(r"^=== RUN +(\S+)", output, re.MULTILINE), "FAIL")
    ended = re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+)", output, re.MULTILINE)
    outcomes.update((name, outcome) for outcome, name in ended)
    cases = {
        name: outcome for name, outcome in outcomes.items() if not any(it.startswith(f"{name}/") for it in outcomes)
    }
    # After PASS, only a check for leaked goroutines can fail, because some tests do not wait for their servers to exit.
    if exit_code != 0 and "FAIL" not in cases.values() and not re.search(r"^PASS$", output, re.MULTILINE):
        cases[test] = "FAIL"
    return cases


def skip_expression(test, excluded):
    """The value of `go test -skip` for the excluded subtests of a test function. Their patterns may only have `*`."""
    patterns = (pattern.partition("/") for pattern in excluded)
    subtests = [subtest for function, _, subtest in patterns if subtest and fnmatch.fnmatchcase(test, function)]
    return "|".join(f"^{test}$/^{subtest.replace('*', '.*')}$" for subtest in subtests)


def run_test(arguments, test, excluded):
    """Runs one test function, keeps its output in a file, and returns the outcomes of its cases."""
    _, slash, subtests = arguments.run.partition("/")
    log = arguments.logs / f"{test}.log"
    with tempfile.TemporaryDirectory(prefix="quorate-interop-") as directory, log.open("w") as output:
        # The tests expect their certificates in ../fixtures, and create sockets in the working directory.
        work = Path(directory, arguments.suite)
        work.mkdir()
        Path(directory, "fixtures").symlink_to(arguments.etcd_dir / "fixtures")
        for tool in ("etcdctl", "etcdutl"):
            (work / tool).symlink_to(arguments.etcd_dir / tool)
        # etcd's tests choose the environment of their servers.
        variables = " ".join(f"{name}={value}" for name, value in (SMALL_LOG | VARIABLES.get(test, {})).items())
        (work / "etcd").write_text(f'#!/bin/sh\n{variables} exec {shlex.quote(str(arguments.quorate))} etcd "$@"\n')
        (work / "etcd").chmod(0o755)
        command = [arguments.program, "-bin-dir", work, "-test.v", "-test.timeout", arguments.timeout]
        command += ["-test.skip", skip_expression(test, excluded)]
        done = subprocess.run(
            [*ISOLATED, *WITH_LOOPBACK, *command, "-test.run", f"^{test}${slash}{subtests}"],
            cwd=work,
            env={**os.environ, "TMPDIR": directory},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            check=False,
        )
    cases = read_outcomes(test, log.read_text(errors="replace"), done.returncode)
    counts = ", ".join(f"{count} {outcome}" for outcome, count in sorted(Counter(cases.values()).items()))
    print(f"{test}: {counts or 'no case matches'}", flush=True)
    return cases


def summarize(cases, known, logs):
    """Prints the known and the unexpected failures, and returns whether there are no unexpected ones."""
    failed = {name for name, outcome in cases.items() if outcome == "FAIL"}
    unexpected = set(failed)
    print()
    for pattern, reason in known.items():
        matching = set(fnmatch.filter(cases, pattern))
        unexpected -= matching
        if matching & failed:
            print(f"Known: {len(matching & failed)} of {pattern}. {reason}")
        elif matching:
            print(f"Listed in {KNOWN_FAILURES.name}, but passed: {pattern}")
    for name in sorted(unexpected):
        print(f"FAILED: {name} (see {logs / name.partition('/')[0]}.log)")
    counts = Counter(cases.values())
    print(
        f"{len(cases)} cases: {counts['PASS']} passed, {counts['SKIP']} skipped by etcd, "
        f"{len(failed) - len(unexpected)} known failures, {len(unexpected)} unexpected failures"
    )
    return not unexpected


def existing(text):
    path = Path(text).resolve()
    if not path.exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist; `make interop-etcd` builds it")
    return path


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quorate", type=existing, required=True, help="the server binary")
    parser.add_argument(
        "--etcd-dir", type=existing, required=True, help="the directory with SUITE.test, fixtures, etcdctl and etcdutl"
    )
    parser.add_argument("--suite", choices=["common", "e2e"], default="common", help="the package (default: common)")
    parser.add_argument("--timeout", default="15m", help="the time limit of each test function (default: 15m)")
    parser.add_argument("--logs", type=Path, required=True, help="the directory for each test's output")
    parser.add_argument("--run", default="", help="select cases as `go test -run` does, such as 'Auth|KVPut/NoTLS'")
    parser.add_argument("--jobs", type=int, default=2, help="test functions that run at a time (default: 2)")
    arguments = parser.parse_args()
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    if not shutil.which("unshare") or subprocess.run([*ISOLATED, *WITH_LOOPBACK, "true"], check=False).returncode:
        sys.exit("cannot create a network namespace: install util-linux and iproute2, and allow user namespaces")
    known, excluded = read_reasons(KNOWN_FAILURES), read_reasons(EXCLUDED)
    arguments.program = arguments.etcd_dir / f"{arguments.suite}.test"
    listing = [arguments.program, "-test.list", arguments.run.partition("/")[0] or "."]
    listed = subprocess.run(listing, stdout=subprocess.PIPE, text=True, check=False).stdout
    tests = re.findall(r"^Test\w+", listed, re.MULTILINE)
    for pattern, reason in excluded.items():
        for test in fnmatch.filter(tests, pattern):
            print(f"{test}: not run. {reason}")
            tests.remove(test)
    arguments.logs.mkdir(parents=True, exist_ok=True)
    cases = {}
    with ThreadPoolExecutor(arguments.jobs) as pool:
        for outcomes in pool.map(lambda test: run_test(arguments, test, excluded), tests):
            cases.update(outcomes)
    if not cases:
        sys.exit(f"no test matches --run {arguments.run!r}")
    sys.exit(0 if summarize(cases, known, arguments.logs) else 1)


if __name__ == "__main__":
    main()
