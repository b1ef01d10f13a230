"""All suites can share one process: no import depends on the order of `pythonpath` in pytest.ini."""

import re
from collections import defaultdict

IMPORT = re.compile(r"^[ \t]*(?:from|import) (\w+)", re.MULTILINE)


def test_every_import_has_one_meaning(pytestconfig):
    root = pytestconfig.rootpath
    suites = {file.parent for top in ("tests", "bindings/python/tests") for file in (root / top).rglob("test_*.py")}
    modules = defaultdict(list)
    for directory in suites | set(pytestconfig.getini("pythonpath")):
        for file in directory.glob("*.py"):
            modules[file.stem].append(file)
    imported = {name for files in modules.values() for file in files for name in IMPORT.findall(file.read_text())}
    ambiguous = [str(file.relative_to(root)) for name in imported if len(modules[name]) > 1 for file in modules[name]]
    assert not ambiguous, f"rename a module, or import it as tests.SUITE.NAME: {sorted(ambiguous)}"


def test_test_files_may_share_a_name(pytestconfig):
    assert pytestconfig.getoption("importmode") == "importlib"
