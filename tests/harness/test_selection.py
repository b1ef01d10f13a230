"""The choice of a release's tests (tests/released/selection.py), on small repositories."""

import json
import runpy
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[1] / "released/selection.py"
A, B, CONFTEST = "tests/etcd/test_a.py", "tests/etcd/test_b.py", "tests/etcd/conftest.py"
TOOLS, PLUGIN = "tests/harness/tools.py", "tests/harness/plugin.py"
ONE, TWO = f"{A}::test_one", f"{A}::test_two"
PYTHON = {
    "pytest.ini": "[pytest]\naddopts = -p plugin\n",
    PLUGIN: "import pytest\n@pytest.fixture\ndef servers(): return 'servers'\n",
    TOOLS: '"""Tools."""\nLIMIT = 5\ndef wait(): return Clock()\nclass Clock:\n    def now(self): return LIMIT\n',
    CONFTEST: "import pytest, quorate\n@pytest.fixture\ndef server(servers): return 'up'\n",
    A: "from tools import wait\ndef test_one(): assert wait()\ndef test_two(server): assert 2\n",
}
AUTOUSE = "@pytest.fixture(autouse=True)\ndef clean(): return 'old'\n"


class Repository:
    def __init__(self, root):
        self.root = root

    def write(self, files):
        for path, text in files.items():
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            (self.root / path).write_text(text)

    def release(self, files):
        self.write(files | {"tests/released/selection.py": SCRIPT.read_text()})
        git = ["git", "-c", "user.name=a", "-c", "user.email=a@localhost", "-c", "commit.gpgsign=false"]
        for command in "init -q", "add .", "commit -qm release", "branch last":
            subprocess.run([*git, *command.split()], cwd=self.root, check=True)

    def edit(self, path, old, new):
        text = (self.root / path).read_text()
        assert old in text
        self.write({path: text.replace(old, new)})

    def excuse(self, *lines):
        self.write({"tests/released/last.txt": "\n".join(["# A comment.", "", *lines])})

    def select(self, part="server-etcd", release="last"):
        return runpy.run_path(str(self.root / "tests/released/selection.py"))["select"](release, part)


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path)


@pytest.mark.parametrize(
    ("path", "old", "new", "expected"),
    [
        (A, "assert 2", "assert (2)  # Two.", []),
        (A, "assert 2", "assert 3", [TWO]),
        (A, "def test_one(): assert wait()\n", "", [ONE]),
        (A, "def test_one", "import os\ndef test_new(): assert os\ndef test_one", []),
        (A, "from tools import wait", "def wait(): pass", [ONE]),
        (A, "def test_one", "@pytest.fixture\ndef server(): pass\ndef test_one", [TWO]),
        (TOOLS, "LIMIT = 5", "LIMIT = 6", [ONE]),
        (TOOLS, "LIMIT = 5", "import os\nLIMIT = 5\ndef more(): return os", []),
        (TOOLS, "class Clock:", "class Clock:\n    def more(self): pass", []),
        (TOOLS, "Tools.", "Tools for tests.", []),
        (CONFTEST, "'up'", "'down'", [TWO]),
        (PLUGIN, "'servers'", "None", [TWO]),
    ],
)
def test_an_edit_selects_the_tests_that_reach_it(repository, path, old, new, expected):
    repository.release(PYTHON)
    repository.edit(path, old, new)
    assert repository.select() == expected


def test_a_deleted_file_is_selected_unless_its_tests_have_moved(repository):
    repository.release(PYTHON)
    (repository.root / A).unlink()
    assert repository.select() == [A]
    repository.write({B: PYTHON[A]})
    assert repository.select() == []


@pytest.mark.parametrize("module", ["renamed", "harness.renamed"])
def test_a_helper_module_may_be_renamed(repository, module):
    repository.release(PYTHON)
    (repository.root / TOOLS).rename(repository.root / "tests/harness/renamed.py")
    repository.edit(A, "from tools", f"from {module}")
    assert repository.select() == []


@pytest.mark.parametrize(
    ("path", "text"),
    [
        (CONFTEST, PYTHON[CONFTEST] + AUTOUSE),
        (PLUGIN, PYTHON[PLUGIN] + "def pytest_configure(): return 'old'\n"),
        (A, PYTHON[A] + "print('old')\n"),
        ("tests/etcd/data.json", '"old"'),
        ("tests/etcd/program.py", "print('old')"),
    ],
)
def test_what_no_test_names_counts_for_all(repository, path, text):
    repository.release(PYTHON | {path: text})
    assert repository.select() == []
    repository.edit(path, "old", "new")
    assert repository.select() == [A]


@pytest.mark.parametrize(
    "test",
    [
        "import quorate\ndef test_sdk(): quorate.Client()",
        "from quorate.wsgi import wrap\ndef test_sdk(): wrap()",
        "def test_sdk(client): pass",
        "def test_sdk(request): request.getfixturevalue('client')",
        "PROGRAM = 'import sys, quorate'\ndef test_sdk(): run(PROGRAM)",
        "def test_sdk(): run(HERE / 'program.py')",
    ],
)
def test_the_old_sdk_meets_the_new_server(repository, test):
    client = "@pytest.fixture\ndef client(): return quorate.Client()\n"
    files = {B: test + "\ndef test_plain(server): run('quorate serve')", CONFTEST: PYTHON[CONFTEST] + client}
    repository.release(PYTHON | files | {"tests/etcd/program.py": "import quorate\nquorate.Client()"})
    assert repository.select() == [f"{B}::test_sdk"]


def test_a_hook_that_names_a_test_file_does_not_use_its_tests(repository):
    hook = "def pytest_collection_modifyitems(items): keep('test_b.py')\n"
    repository.release(PYTHON | {CONFTEST: PYTHON[CONFTEST] + hook, B: "import quorate\ndef test_sdk(): quorate.f()"})
    assert repository.select() == [B]


def test_the_sdks_own_tests_run_only_if_they_have_changed(repository):
    path = "bindings/python/tests/test_a.py"
    repository.release({path: "from quorate import Client\ndef test_one(): Client()\n"})
    assert repository.select("sdk-python") == []
    repository.edit(path, "import Client", "import NewClient as Client")
    assert repository.select("sdk-python") == [path]


def test_an_excuse_needs_its_part_and_a_valid_reason(repository):
    repository.release(PYTHON)
    (repository.root / A).unlink()
    repository.excuse(f"server-etcd {ONE} flaky: no", f"server-edge {TWO} private: yes")
    assert repository.select() == [A]
    repository.excuse(f"server-etcd {ONE} corrected: yes", f"server-etcd {TWO}[x] accepted: yes")
    assert repository.select() == [TWO, "--deselect", f"{TWO}[x]"]
    repository.excuse(f"server-etcd {ONE} corrected: yes", f"server-etcd {TWO} private: yes")
    assert repository.select() == []


def test_an_unknown_commit_is_an_error(repository):
    repository.release(PYTHON)
    with pytest.raises(subprocess.CalledProcessError):
        repository.select(release="0123abcd")


@pytest.mark.parametrize(("part", "root"), [("server-rust", "tests/tests"), ("sdk-rust", "core/client/tests/etcd")])
def test_rust_modules(repository, part, root):
    main, keys, locks, shared = (f"{root}/{name}.rs" for name in ("main", "keys", "locks/mod", "shared"))
    test = "#[test]\nfn one() {\n    old();\n}\n"
    repository.release({main: "mod keys;\nmod locks;\n", keys: test, locks: test, shared: "pub fn old() {}\n"})
    repository.edit(main, "mod locks;", "mod leases;\nmod locks;")
    repository.write({keys: test + "\n/// New.\n#[tokio::test]\nasync fn two() {}\n"})
    assert repository.select(part) == []
    repository.edit(locks, "old();", "old();\n    more();")
    repository.excuse(f"{part} slow private: yes")
    assert repository.select(part) == ["locks::", "--skip", "slow"]
    repository.edit(shared, "{}", "{ more() }")
    assert repository.select(part) == ["keys::", "locks::", "--skip", "slow"]


def test_a_removed_rust_module_selects_only_itself(repository):
    main, test = "tests/tests/main.rs", "#[test]\nfn one() {}\n"
    repository.release({main: "mod a;\nmod b;\n", "tests/tests/a.rs": test, "tests/tests/b/mod.rs": test})
    repository.edit(main, "mod b;\n", "")
    assert repository.select("server-rust") == ["a::", "b::"]
    (repository.root / "tests/tests/b/mod.rs").unlink()
    assert repository.select("server-rust") == ["b::"]


def test_node_files(repository):
    a, b, shared = (f"bindings/node/test/{name}.mjs" for name in ("a.test", "b.test", "server"))
    repository.release({a: "test('a', () => {});\n", b: "test('b', () => {});\n", shared: "export const n = 1;\n"})
    repository.edit(a, ";\n", ";\n\ntest('c', () => {});\n")
    repository.edit(b, ";\n", ";\n\nbeforeEach(reset);\n")
    assert repository.select("sdk-node") == ["test/b.test.mjs"]
    repository.edit(shared, "1", "2")
    assert repository.select("sdk-node") == ["test/a.test.mjs", "test/b.test.mjs"]


def test_c_programs(repository):
    tests = {"exit": "exit", "exit_twice": "exit", "keys": "keys"}
    source = "\n".join(f'#[test]\nfn {test}() {{\n    passes("{name}");\n}}\n' for test, name in tests.items())
    programs = {f"bindings/c/tests/programs/{name}": f"old {name}" for name in ("exit.c", "keys.c", "check.h")}
    repository.release(programs | {"bindings/c/tests/programs.rs": source})
    repository.edit("bindings/c/tests/programs/exit.c", "old", "new")
    repository.excuse("sdk-c exit corrected: yes")
    assert repository.select("sdk-c") == ["--exact", "exit_twice"]
    repository.edit("bindings/c/tests/programs/check.h", "old", "new")
    assert repository.select("sdk-c") == ["--exact", "exit_twice", "keys"]


@pytest.mark.parametrize(
    ("part", "path"), [("sdk-go", "bindings/go/a_test.go"), ("sdk-jvm", "bindings/jvm/testing/Server.java")]
)
def test_whole_suites(repository, part, path):
    repository.release({path: "old"})
    assert repository.select(part) == []
    repository.edit(path, "old", "new")
    assert repository.select(part) == [path]
    repository.excuse(f"{part} TestOne private: yes")
    with pytest.raises(ValueError, match="cannot leave out"):
        repository.select(part)


def test_conformance_scenarios(repository):
    locks, driver = "tests/conformance/locks.json", "tests/conformance/performers/go/go.mod"
    scenarios = {"scenarios": [{"name": "a", "steps": ["old"]}, {"name": "b", "steps": []}]}
    repository.release({locks: json.dumps(scenarios), driver: "go 1.26\nrequire quorate.io/quorate v0.4.0\n"})
    repository.edit(driver, "v0.4.0", "v0.5.0")
    repository.edit(locks, "old", "new")
    assert repository.select("sdk-conformance") == ["--scenario", "locks/a"]
    repository.edit(driver, "1.26", "1.27")
    repository.excuse("sdk-conformance locks/a corrected: yes", "sdk-conformance locks/b:jvm corrected: yes")
    assert repository.select("sdk-conformance") == [
        "--scenario",
        "locks/b",
        "--skip",
        "locks/a",
        "--skip",
        "locks/b:jvm",
    ]
