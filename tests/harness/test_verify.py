"""The runner of `make verify`, on a repository whose parts are small runs of pytest."""

import os
import sys

import pytest
from servers import ROOT, run

MAKEFILE = f"""
PYTEST := {sys.executable} -B -m pytest -q -rs -p no:cacheprovider
verify: ; @{sys.executable} {ROOT}/tests/verify.py $(if $(RESUME),--resume) $(PARTS)
part-%: ; $(PYTEST) -k $*
part-both: part-passes part-skips ;
part-lacks: ; echo 'install it' >$$VERIFY_MISSING; false
part-ignored: ; @echo 'test result: ok. 0 passed; 0 failed; 2 ignored'
"""
TESTS = """
import pytest
def test_mixed_passes(): pass
def test_mixed_skips(): pytest.skip("no peer")
def test_fails(): assert False
"""


@pytest.fixture
def verify(tmp_path):
    environment = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    def command(*words, check=True, **exported):
        return run(*words, cwd=tmp_path, env=environment | exported, check=check)

    for name, text in {"Makefile": MAKEFILE, "test_it.py": TESTS, ".gitignore": "target"}.items():
        (tmp_path / name).write_text(text)
    for line in ("init", "add .", "-c user.name=test -c user.email=test@example.com commit -m test"):
        command("git", *line.split())

    def verify(parts, *variables, **exported):
        done = command("make", "verify", f"PARTS={parts}", *variables, check=False, **exported)
        title, *lines = done.stdout.partition("\nmake verify, ")[2].splitlines()
        assert command("git", "rev-parse", "HEAD").stdout[:8] in title
        results = [line.split(maxsplit=1)[1] for line in lines]
        assert "-i" in variables or (done.returncode == 0) == all(result.startswith("passed") for result in results)
        return results

    return verify


def test_a_part_that_skipped_its_tests_has_not_run(verify):
    skips, both, ignored, lacks, mixed = verify("skips both ignored lacks mixed")
    assert skips == both == "NOT RUN  its tests were skipped: no peer"
    assert (ignored, lacks) == ("NOT RUN  its tests were skipped", "NOT RUN  install it")
    assert mixed.startswith("passed") and mixed.endswith("1 skipped")


def test_only_passed_parts_of_the_same_checkout_are_resumed(verify, tmp_path):
    def is_kept(*variables):
        return "earlier" in verify("passes", *variables)[0]

    assert verify("fails passes", "-i")[0].startswith("FAILED")
    assert ["earlier" in result for result in verify("fails passes", "RESUME=1")] == [False, True]
    assert not is_kept()
    for name in ("test_it.py", "untracked", "untracked"):
        with (tmp_path / name).open("a") as file:
            file.write("\n")
        assert [is_kept("RESUME=1"), is_kept("RESUME=1")] == [False, True]
    assert not is_kept("RESUME=1", "RELEASE:=other")
    verify("passes", PYTEST_ADDOPTS="--collect-only")
    assert not is_kept("RESUME=1")


@pytest.mark.parametrize(("summary", "code"), [("1 skipped in 0.1s", 1), ("1 passed, 1 skipped in 0.1s", 0)])
def test_a_step_of_ci_fails_if_it_skipped_its_tests(tmp_path, summary, code):
    steps = [sys.executable, ROOT / "tests/steps.py"]
    run(*steps, "begin", cwd=tmp_path)
    assert run(*steps, "run", "name", "echo", summary, cwd=tmp_path, check=False).returncode == code
