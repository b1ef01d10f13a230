"""The tests of Consul's Go client against the server. They name outside addresses, so they get their own network."""

import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from etcd_common import ISOLATED, WITH_LOOPBACK
from servers import QUORATE, SMALL_LOG, TOOLS

pytestmark = pytest.mark.timeout(1800)

STAND_IN = Path(__file__).parent / "consul_api"
SOURCE = TOOLS / "consul-api"
SUBJECTS = ["kv", "lock", "semaphore", "session", "txn", "health", "catalog", "agent", "status"]
LEFT_OUT = dict(re.findall(r"^(Test\w+): (.+)$", (STAND_IN / "left_out.txt").read_text(), re.MULTILINE))


def failures(names, directory, **variables):
    """The output of each test that does not pass. Each has its own process, because a failure can be a panic."""
    path = f"{STAND_IN}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    variables |= SMALL_LOG | {"PATH": path, "SERVER_BINARY": QUORATE, "TMPDIR": str(directory)}

    def output(name):
        command = [*ISOLATED, *WITH_LOOPBACK, "./api.test", "-test.v", "-test.timeout=3m", f"-test.run=^{name}$"]
        done = subprocess.run(command, cwd=SOURCE, env=variables, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    # The tests give a server only 2 s to start.
    with ThreadPoolExecutor(2) as pool:
        outputs = dict(zip(names, pool.map(output, names), strict=True))
    return {name: text for name, text in outputs.items() if f"\n--- PASS: {name} " not in text}


def test_only_the_tests_of_features_that_are_left_out_fail(tmp_path):
    source = "".join((SOURCE / f"{subject}_test.go").read_text() for subject in SUBJECTS)
    names = re.findall(r"^func (Test\w+)", source, re.MULTILINE)
    assert len(names) == 142
    failed = failures(names, tmp_path)
    print(*(text for name, text in failed.items() if name not in LEFT_OUT), sep="\n")
    print(f"{len(names) - len(failed)} of {len(names)} pass")
    assert set(failed) == set(LEFT_OUT)
    assert len(names) - len(failed) >= 100


def test_the_filter_tests_pass_on_samples_without_connect(tmp_path):
    names = [name for name, feature in LEFT_OUT.items() if feature == "Connect in the sample data"]
    failed = failures(names, tmp_path, SAMPLES_WITHOUT_CONNECT="1")
    assert names
    assert not failed, "\n".join(failed.values())
