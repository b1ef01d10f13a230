"""usage: selection.py RELEASE PART

Prints the arguments that select a release's tests for one part of `make verify-released`. Today's suites already run
the tests that have not changed, so only the others are selected, and those that pair the old SDK with the new server.
"""

import ast
import io
import json
import re
import shlex
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
#: The tests and helpers of each part that is not run by pytest.
SOURCES = {
    "server-rust": r"server/tests/|tests/(tests/(?!chaos/|arrows)|src/(?!bin/))|core/client/tests/failures/balancer",
    "sdk-rust": r"core/client/tests/",
    "sdk-c": r"bindings/c/tests/(?!header\.rs)",
    "sdk-node": r"bindings/node/test/",
    "sdk-go": r"bindings/go/(.*_test\.go$|internal/test|.*testdata/)",
    "sdk-jvm": r"bindings/jvm/(testing|[^/]+/src/test)/",
    "sdk-conformance": r"tests/conformance/(?!schema/|test_)",
}
#: Comments, and the SDK's version in a go.mod, which rises with every release.
NOISE = re.compile(r"^ *//.*\n|(?<=quorate\.io/quorate) v\S+", re.M)
#: The start of a top-level item whose addition leaves the others as they were. A hook such as `beforeEach` is none.
ADDITION = re.compile(
    r"(#\[.*\n)*(pub\S* |export )?(async )?(test\(|(import|use|mod|fn|function|const|struct) |func (?!init|TestMain))"
)
SCENARIOS = re.compile(r"tests/conformance/[^/]+\.json$")
RUST_TEST = re.compile(r"^#\[(?:\w+::)?test\b.*?\bfn (\w+)(.*?)^}", re.M | re.S)

Files = dict[str, str]
#: A path with one of its top-level statements, or with the text of a file that is not Python. What is imported from
#: outside the tests has an empty path and the text `import NAME`.
Definition = tuple[str, ast.stmt | str]


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout


def read(release: str, pattern: str) -> tuple[Files, Files]:
    """The release's and the working tree's files that match, without documents and makefiles."""

    def paths(*listing: str) -> list[str]:
        return [one for one in git(*listing).decode().split("\0") if re.match(rf"(?!.*\.(md|mk)$)({pattern})", one)]

    names = paths("ls-tree", "-rz", "--name-only", release)
    with tarfile.open(fileobj=io.BytesIO(git("archive", release, *names))) as tar:
        old = {one.name: file.read() for one in tar if one.name in names and (file := tar.extractfile(one))}
    today = [path for path in paths("ls-files", "-zco", "--exclude-standard") if (ROOT / path).is_file()]
    new = {path: (ROOT / path).read_bytes().decode(errors="surrogateescape") for path in today}
    return {path: data.decode(errors="surrogateescape") for path, data in old.items()}, new


def changed_files(old: Files, new: Files) -> list[str]:
    """The files that have gone, or that differ by more than added top-level tests, functions and imports."""
    # A Rust module that has gone is selected itself, so its declaration need not count against its parent.
    gone = {f"mod {Path(path.removesuffix('/mod.rs')).stem};" for path in old.keys() - new.keys()}

    def items(text: str) -> list[str]:
        return re.split(r"\n\n+(?=\S)|\n(?=(?:import|use|mod) )", NOISE.sub("", text).strip())

    def is_kept(then: str, now: str) -> bool:
        before = [item for item in items(then) if item not in gone or item in now]
        return before == [item for item in items(now) if item in before or not ADDITION.match(item)]

    moved = {new[path] for path in new.keys() - old.keys()}
    return [path for path, text in old.items() if text not in moved and not is_kept(text, new.get(path, ""))]


@cache
def scope(text: str) -> dict[str, list[ast.stmt]]:
    """A module's statements by the name that they bind. Those that act without being named are under ""."""
    names: dict[str, list[ast.stmt]] = {"": []}
    module = ast.parse(text)
    for node in module.body[ast.get_docstring(module) is not None :]:
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                single = type(node)(**vars(node) | {"names": [alias]})
                names.setdefault((alias.asname or alias.name).split(".")[0].strip("*"), []).append(single)
            continue
        for target in getattr(node, "targets", [getattr(node, "target", node)]):
            name = getattr(target, "name", getattr(target, "id", ""))
            is_implicit = isinstance(node, ast.For) or name.startswith("pytest") or "autouse" in decorators(node)
            names.setdefault("" if is_implicit else name, []).append(node)
    return names


def decorators(node: ast.stmt) -> str:
    return " ".join(map(ast.unparse, getattr(node, "decorator_list", [])))


def reach(files: Files, suite: str) -> dict[str, set[Definition]]:
    """For each test of a Python suite, its own definition and all that it uses."""
    plugins = [name.replace(".", "/") + ".py" for name in re.findall(r"-p (\S+)", files.get("pytest.ini", ""))]

    @cache
    def find(name: str, directory: str) -> list[str]:
        beside = f"{directory}/{name}"
        return [beside] if beside in files else [path for path in files if f"/{path}".endswith(f"/{name}")]

    def named(path: str, name: str) -> list[Definition]:
        if not path.endswith(".py"):
            return [(path, files[path])]
        names = scope(files[path])
        return [(path, node) for key in (names if name == "*" else ("", name)) for node in names.get(key, [])]

    def uses(path: str, node: ast.stmt | str) -> Iterator[Definition | str]:
        """The definitions that a statement uses, and the names that may be those of fixtures."""
        if isinstance(node, str):
            return
        takes_fixtures = getattr(node, "name", "").lower().startswith("test") or "fixture" in decorators(node)
        for one in ast.walk(node):
            wanted = []
            if isinstance(one, ast.Name):
                yield from named(path, one.id)
            elif isinstance(one, ast.arg) and takes_fixtures:
                yield one.arg
            elif isinstance(one, ast.Import | ast.ImportFrom):
                source = (getattr(one, "module", None) or "").replace(".", "/")
                for alias in one.names:
                    module = f"{source}/{alias.name.replace('.', '/')}".lstrip("/")
                    wanted += [(f"{source}.py", alias.name), (f"{module}.py", "*")]
                    if not any(find(file, path.rpartition("/")[0]) for file, _ in wanted[-2:]):
                        yield "", f"import {module}"
            elif isinstance(one, ast.Constant) and isinstance(text := one.value, str):
                if takes_fixtures or Path(path).name.startswith("test_"):
                    yield text
                # A string can name a child program or a data file, or be a program. A test file is neither.
                wanted = [(file, "*") for file in re.findall(r"(?<![\w-])(?!test_)[\w-]+\.\w+$", text)]
                for modules in re.findall(r"(?:^|;)\s*(?:import|from) ([\w.]+(?:, [\w.]+)*)", text, re.M):
                    wanted += [(f"{module.replace('.', '/')}.py", "*") for module in modules.split(", ")]
                    yield from (("", f"import {module}") for module in modules.split(", "))
            for file, name in wanted:
                for found in find(file, path.rpartition("/")[0]):
                    yield from named(found, name)

    used = cache(lambda definition: set(uses(*definition)))

    @cache
    def providers(path: str) -> list[str]:
        conftests = [str(parent / "conftest.py") for parent in Path(path).parents]
        return [path, *filter(files.__contains__, conftests), *(one for name in plugins for one in find(name, suite))]

    @cache
    def fixture(path: str, name: str) -> list[Definition]:
        """The nearest fixture of a name, and the one that it overrides if it requests that."""
        found: list[Definition] = []
        for provider in providers(path):
            nodes = scope(files[provider]).get(name, [])
            found += [
                (provider, one) for one in nodes if isinstance(one, ast.ImportFrom) or "fixture" in decorators(one)
            ]
            if found and name not in used(found[-1]):
                break
        return found

    tests = {}
    for path in filter(re.compile(rf"{suite}/(.*/)?test_\w+\.py$").match, files):
        for name, nodes in scope(files[path]).items():
            if name.startswith(("test", "Test")) and hasattr(nodes[-1], "decorator_list"):
                seen: set[Definition] = set()
                pending = {one for provider in providers(path) for one in named(provider, "")} | {(path, nodes[-1])}
                while pending:
                    seen |= pending
                    found = {one for definition in pending for one in used(definition)}
                    pending = {one for use in found for one in (fixture(path, use) if isinstance(use, str) else [use])}
                    pending -= seen
                tests[f"{path}::{name}"] = seen
    return tests


@cache
def content(node: ast.stmt | str) -> list[str]:
    """What must still exist today. An import counts by what it imports, and a class may gain members."""
    if isinstance(node, ast.ClassDef):
        head = ast.dump(ast.ClassDef(**vars(node) | {"body": []}))
        return [head + ast.dump(member) for member in node.body]
    if isinstance(node, ast.Import | ast.ImportFrom):
        return []
    return [node if isinstance(node, str) else ast.dump(node)]


def python_tests(release: str, part: str, excused: list[str]) -> list[str]:
    suite = "bindings/python/tests" if part == "sdk-python" else part.replace("server-", "tests/")
    old, new = read(release, rf"{suite}/|tests/(?!stored/|bench/|conformance/|.*\.rs$)|pytest\.ini|conftest\.py")
    before, after = reach(old, suite), reach(new, suite)
    if not before and not (ROOT / suite).is_dir():
        raise ValueError(f"{part} is not a part")

    def is_kept(test: str) -> bool:
        # Identical files share their nodes, so that only the definitions in edited files are dumped.
        for other in (other for other in after if other.split("::")[1] == test.split("::")[1]):
            then, now = ({node for _, node in one} for one in (before[test], after[other]))
            lost, gained = ({one for node in nodes for one in content(node)} for nodes in (then - now, now - then))
            if lost <= gained:
                return True
        return False

    def uses_sdk(test: str) -> bool:
        return any(re.match(r"import quorate\b", str(node)) for path, node in before[test] if not path)

    # Any test may use a data file or a program that none names.
    reached = {path for definitions in before.values() for path, _ in definitions}
    rest = [path for path in old.keys() - reached if re.match(rf"{suite}/(?!conftest|test_)", path)]
    everything = any(old[path] not in new.values() for path in rest)
    tests = [test for test in before if everything or (part != "sdk-python" and uses_sdk(test)) or not is_kept(test)]
    tests = [test for test in tests if test not in excused and test.split("::")[0] not in excused]
    partial = {test.split("::")[0] for test in before.keys() - tests}
    arguments = dict.fromkeys(test if (path := test.split("::")[0]) in partial else path for test in tests)
    cases = [one for one in excused if one.startswith(tuple(test + mark for test in tests for mark in ("[", "::")))]
    return [*arguments, *flagged("--deselect", cases)]


def rust_filters(old: Files, changed: list[str]) -> list[str]:
    """The changed modules, or all if one of them can have helpers of the others."""
    filters = {}
    for path, text in old.items():
        if match := re.fullmatch(r"(?:core/client/tests/\w+|tests/tests|server/tests)/(.*?)(/mod)?\.rs", path):
            if match[1] == "main":
                filters[path] = [name for name, _ in RUST_TEST.findall(text)]
            elif re.search(r"#\[(\w+::)?test\b", text):
                filters[path] = [match[1].replace("/", "::") + "::"]
    is_shared = any(
        path not in filters or path.endswith("/main.rs") or re.search(r"\bpub\b", old[path]) for path in changed
    )
    return sorted({one for path in (filters if is_shared else changed) for one in filters[path]})


def c_tests(old: Files, changed: list[str]) -> list[str]:
    """The tests that name a changed program, or all if another file has changed."""
    tests = dict(RUST_TEST.findall(old["bindings/c/tests/programs.rs"]))
    selected: set[str] = set()
    for path in map(Path, changed):
        users = [name for name, body in tests.items() if f'"{path.stem}"' in body or f'{path.name}"' in body]
        selected.update(users if users and path.suffix in (".c", ".cpp") else tests)
    return sorted(selected)


def scenarios(files: Files) -> dict[str, object]:
    paths = filter(SCENARIOS.match, files)
    return {f"{Path(path).stem}/{one['name']}": one for path in paths for one in json.loads(files[path])["scenarios"]}


def flagged(flag: str, values: list[str]) -> list[str]:
    return [word for value in values for word in (flag, value)]


def select(release: str, part: str) -> list[str]:
    """The arguments for the part's runner, or none if nothing needs to run."""
    excuses = ROOT / f"tests/released/{release}.txt"
    valid = rf"^{part}[ \t]+(\S+)[ \t]+(?:corrected|accepted|private):\s"
    excused = re.findall(valid, excuses.read_text() if excuses.exists() else "", re.M)
    if part not in SOURCES:
        return python_tests(release, part, excused)
    old, new = read(release, SOURCES[part])
    changed = changed_files(old, new)
    if part.endswith("-rust"):
        filters = [module for module in rust_filters(old, changed) if module not in excused]
        return filters and filters + flagged("--skip", excused)
    if part == "sdk-c":
        # These names contain each other, such as `exit`.
        tests = [test for test in c_tests(old, changed) if test not in excused]
        return tests and ["--exact", *tests]
    if part == "sdk-conformance":
        # A changed driver can affect any scenario.
        today = scenarios(new).values() if all(map(SCENARIOS.match, changed)) else ()
        names = [name for name, one in scenarios(old).items() if one not in today and name not in excused]
        return names and flagged("--scenario", names) + flagged("--skip", excused)
    if excused:
        raise ValueError(f"{part} cannot leave out tests yet")
    if part == "sdk-node":
        tests = [path for path in old if path.endswith(".test.mjs")]
        return [path.removeprefix("bindings/node/") for path in (changed if {*changed} <= {*tests} else tests)]
    return changed


if __name__ == "__main__":
    print(shlex.join(select(*sys.argv[1:])) if len(sys.argv) == 3 else sys.exit(__doc__))
