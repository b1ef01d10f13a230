"""The runner and its make targets, on a repository with small parts; and the project's own manifest."""

import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from servers import ROOT, run, until

MAKEFILE = "\n".join(
    [
        f"PYTHON := {sys.executable}",
        *re.findall(
            r"^(?:SHELL|.SHELLFLAGS|INTERPRETER|%: SHELL|require) .*", (ROOT / "Makefile").read_text(), re.MULTILINE
        ),
        "library: ; mkdir -p target; echo built >>target/builds; grep -q good src/library",
        "daemon: ; setsid sh -c 'trap \"\" TERM; echo $$$$ >target/pid; exec sleep 600' & sleep 600",
        "include tests/aliases.mk\n",
    ]
)
MANIFEST = """
[variables]
PYTEST = PYTHONPATH=tests/harness $(PYTHON) -B -m pytest -q -rs -p no:cacheprovider -p observed_inputs
[first builds]
[cargo builds]
[other builds]
library = src !*.md
peer =
"""
PASSES = "def test_passes(): pass\n"


class Project:
    def __init__(self, root):
        self.root = root
        self.environment = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "JOBS": "4"}
        shutil.copytree(ROOT / "tests/runner", root / "tests/runner")
        for name in "tests/aliases.mk", "tests/harness/observed_inputs.py":
            self.write(name, (ROOT / name).read_text())
        self.write("tests/harness/servers.py", f"ROOT = {str(root)!r}")
        self.write("Makefile", MAKEFILE)
        self.write(".gitignore", "target\n__pycache__")
        self.write("src/library", "good")
        (root / "target").mkdir()
        run("git", "init", cwd=root)

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def parts(self, fields=None, load="waits", **commands):
        sections = [
            f"[{name}: verify, {load}, {name}]\nrun = {command}\n{(fields or {}).get(name, '')}\n"
            for name, command in commands.items()
        ]
        self.write("tests/parts.ini", MANIFEST + "".join(sections))

    def make(self, *arguments, **exported):
        self.last = run("make", *arguments, cwd=self.root, env=self.environment | exported, check=False)
        return self.last

    def verify(self, *arguments, **exported):
        """The state of each part."""
        done = self.make("verify", *arguments, **exported)
        rows = re.findall(r"^(?!build)(\S+) +(passed|kept|FAILED|NOT RUN) +\d", done.stdout, re.MULTILINE)
        is_good = all(state in ("passed", "kept") for _, state in rows)
        assert rows and ("-i" in arguments or (done.returncode == 0) == is_good), done.stdout + done.stderr
        return dict(rows)

    def rerun(self, *arguments, **exported):
        return [name for name, state in self.verify(*arguments, **exported).items() if state != "kept"]

    def pid(self):
        file = self.root / "target/pid"
        return Path("/proc", until("the process starts", lambda: file.exists() and file.read_text().strip()))


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_a_change_reruns_only_what_depends_on_it(project):
    project.write("tests/suite/test_one.py", PASSES)
    project.write(
        "tests/suite/test_two.py", f"import shared, os\nopen('[guide].md').read()\nos.getenv('SIZE')\n{PASSES}"
    )
    project.parts(
        {"one": "needs = library"}, one="$(PYTEST) tests/suite/test_one.py", two="$(PYTEST) tests/suite/test_two.py"
    )
    expected = {
        "tests/suite/test_one.py": ["one"],
        "src/library": ["one"],
        "src/new": ["one"],
        "[guide].md": ["two"],
        "shared.py": ["two"],
        "tests/suite/program.js": ["one", "two"],
        "src/README.md": [],
    }
    project.write("[guide].md", "")
    project.write("shared.py", "")
    assert project.rerun() == ["one", "two"]
    for name, parts in expected.items():
        with (project.root / name).open("a") as file:
            file.write("\n")
        assert project.rerun() == parts, name
    assert project.rerun("SIZE=2") == ["two"]
    assert project.rerun("RESUME=0", "SUBJECT=one") == ["one"]
    assert project.rerun(PYTEST_ADDOPTS="-k passes") == ["one", "two"]


def test_a_broken_part_fails_although_a_result_was_kept(project):
    project.write("tests/suite/test_one.py", PASSES)
    project.parts({"other": "needs = library"}, one="$(PYTEST) tests/suite", other="test ! -e target/fault")
    assert project.verify() == {"one": "passed", "other": "passed"}
    project.write("tests/suite/test_one.py", "def test_passes(): assert False")
    project.write("src/library", "bad")
    assert project.verify("-i") == {"one": "FAILED", "other": "FAILED"}
    project.write("src/library", "good")
    assert project.verify() == {"one": "FAILED", "other": "passed"}

    # A part that is run by its name always runs, and its failure replaces the result.
    project.write("target/fault", "")
    assert project.make("part-other").returncode
    assert project.verify("PARTS=other") == {"other": "FAILED"}


def test_no_result_is_kept_for_inputs_that_change_during_the_run(project):
    project.parts({"one": "inputs = src"}, one="echo other >src/library; printf good >src/library")
    project.verify()
    assert project.rerun() == ["one"]


def test_a_part_that_skipped_its_tests_has_not_run(project):
    project.write("test_it.py", f"import pytest\ndef test_skips(): pytest.skip('no peer')\n{PASSES}")
    project.parts(
        {"unselected": "select = true", "unknown": "select = false"},
        mixed="$(PYTEST)",
        both="$(PYTEST) -k passes\n  $(PYTEST) -k skips",
        ignored="echo 'test result: ok. 0 passed; 0 failed; 2 ignored'",
        lacks="$(call require,false,install it)",
        midway="false && true\n  true",
        unselected="false",
        unknown="true",
        empty="$(MISSPELT)",
    )
    assert list(project.verify().values()) == ["passed", *["NOT RUN"] * 3, "FAILED", "passed", "FAILED", "FAILED"]
    assert "its tests were skipped: no peer" in project.last.stdout and "failed: install it" in project.last.stdout
    assert "No part has the name mixd" in project.make("verify", "PARTS=mixd").stderr


def test_a_part_has_not_run_if_one_of_its_tests_lacks_a_tool(project):
    project.write("test_it.py", f"import pytest\ndef test_skips(): pytest.skip('Missing: a tool')\n{PASSES}")
    project.parts(mixed="$(PYTEST)")
    assert project.verify() == {"mixed": "NOT RUN"}
    assert "a tool" in project.last.stdout


def test_the_slow_files_of_a_suite_run_once(project):
    for name in "quick", "slow":
        project.write(f"tests/suite/test_{name}.py", f"def test_it(): open('target/ran', 'a').write('{name} ')")
    project.write("tests/parts.ini", f"{MANIFEST}[test-it: ci, waits, it]\nslow = slow\nrun = $(PYTEST) tests/suite")
    for goal, ran in ("test-more", "quick "), ("verify", "slow "), ("test-it", "quick slow "):
        project.write("target/ran", "")
        assert project.make(goal).returncode == 0
        assert (project.root / "target/ran").read_text() == ran


@pytest.mark.parametrize(("load", "at_once"), [("waits", 4), ("computes", 2), ("saturates", 1)])
def test_parts_overlap_and_share_a_build(project, load, at_once):
    others = f"until [ $$(grep -c + target/log) -ge {at_once} ]; do sleep 0.01; done"
    # The pause gives one part too many the time to start.
    meet = f"echo + >>target/log; {others}; sleep 0.3; echo - >>target/log"
    project.parts(dict.fromkeys("abcdef", "needs = library"), load, **dict.fromkeys("abcdef", meet))
    assert set(project.verify("TEST_TIMEOUT=60").values()) == {"passed"}
    events = (project.root / "target/log").read_text().split()
    assert max(events[:end].count("+") - events[:end].count("-") for end in range(len(events))) == at_once
    assert (project.root / "target/builds").read_text() == "built\n"


def test_a_hung_test_is_named_and_no_part_leaves_a_process(project):
    lines = [f"test {name} has been running for over 60 seconds" for name in ("slow", "hung")] + ["test slow ... ok"]
    daemon = "setsid sleep 600 & echo $$! >target/pid"
    project.parts(hangs=f"printf '%s\\n' {' '.join(map(repr, lines))}; sleep 600", leaves=daemon)
    assert project.verify("PARTS=hangs", "TEST_TIMEOUT=5") == {"hangs": "FAILED"}
    assert "TIMED OUT (TEST_TIMEOUT is 5 s) in hung;" in project.last.stdout
    assert project.verify("PARTS=leaves") == {"leaves": "passed"}
    assert not project.pid().exists()


@pytest.mark.parametrize(("goal", "number"), [("daemon", "SIGTERM"), ("verify", "SIGTERM"), ("verify", "SIGKILL")])
def test_a_signal_to_make_ends_its_children(project, goal, number):
    project.parts(one="make daemon")
    with subprocess.Popen(["make", goal], cwd=project.root, env=project.environment) as make:
        process = project.pid()
        make.send_signal(signal.Signals[number])
    if number == "SIGKILL":
        until("the process ends", lambda: not process.exists())
    assert not process.exists()


@pytest.fixture(scope="module")
def inputs():
    """The inputs of some of the project's parts."""
    program = """
import json, sys, manifest, results
parts, files = manifest.Manifest(), results.read_checkout()
patterns = {word.lstrip('!') for _, words in parts.builds.values() for word in words if word not in parts.builds}
for part in parts.expanded(parts.parts):
    part.needs = " ".join(parts.closure(part.needs.split()))
    assert part.needs + part.inputs, part.name
    patterns |= {word.lstrip("!") for word in part.inputs.split()}
    if part.name in sys.argv:
        print(*results.inputs(parts, part, files))
assert not (unmatched := [word for word in patterns if not results.matching(files, [word])]), unmatched
"""
    names = "test-main-python", "test-main-node", "test-go"
    environment = os.environ | {"PYTHONPATH": str(ROOT / "tests/runner")}
    lines = run(sys.executable, "-c", program, *names, cwd=ROOT, env=environment).stdout.splitlines()
    return dict(zip(names, (set(line.split()) for line in lines), strict=True))


def test_go_depends_on_the_script_that_it_compares_its_copy_with(inputs):
    assert "packages/python/quorate_server/supervise.sh" in inputs["test-go"]


@pytest.mark.parametrize(
    ("part", "built"),
    [
        ("test-main-python", "quorate.d"),
        ("test-main-python", "lib_quorate.d"),
        ("test-main-node", "libquorate_node.d"),
        ("test-go", "libquorate_c.d"),
    ],
)
def test_a_part_depends_on_all_that_cargo_has_compiled_for_it(inputs, part, built):
    compiled = {os.path.relpath(path, ROOT) for path in (ROOT / "target/debug" / built).read_text().split()[1:]}
    sources = compiled & set(run("git", "ls-files", cwd=ROOT).stdout.split())
    assert len(sources) > 100 and not sources - inputs[part]


def test_a_part_depends_on_no_other_binding_and_no_page(inputs):
    assert not [
        path for path in inputs["test-main-node"] if re.match(r"docs/|bindings/python/(src|python|tests)", path)
    ]


def test_a_selection_is_split_as_a_shell_would(project):
    selections = {"words": """select = echo "a 'b c'"; echo d""", "none": "select = true"}
    project.parts(selections, words="printf '<%s>' @SELECTED@ >target/words", none="false")
    assert project.verify() == {"words": "passed", "none": "passed"}
    assert (project.root / "target/words").read_text() == "<a><b c><d>"


def test_removing_a_directory_elsewhere_makes_no_input_of_its_namesake(project):
    removal = "(tmp_path / 'old/src').mkdir(parents=True); __import__('shutil').rmtree(tmp_path / 'old')"
    project.write("tests/suite/test_one.py", f"def test_removal(tmp_path): {removal}")
    project.parts(one="$(PYTEST) tests/suite/test_one.py")
    assert project.rerun() == ["one"]
    project.write("src/library", "changed")
    assert project.rerun() == []
