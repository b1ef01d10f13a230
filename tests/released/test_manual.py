"""The examples of the last release's manual run on this build, as they are or after an upgrade step in the changelog.

`make verify-released` names that release's source tree in QUORATE_RELEASED_TREE.
"""

import os
import re
from contextlib import closing
from pathlib import Path

import pytest
from batch import Batch
from example_runner import run_program, run_shell
from pages import ROOT, Example, examples, manual

from tests.released.steps import STEPS, Step

TREE = Path(os.environ.get("QUORATE_RELEASED_TREE", ROOT / "target/no release"))
PAGES = [str(page.relative_to(TREE)) for page in manual(TREE)]


def upgraded(page: str, steps: list[Step]) -> list[Example]:
    found = examples(TREE / page)
    for step in (step for step in steps if step.page == page):
        for each in found:
            each.code = each.code.replace(step.old, step.new)
            each.expected = [line.replace(step.old, step.new) for line in each.expected]
    return found


def shell_blocks(found: list[Example]) -> list[Example]:
    return [each for each in found if not each.is_program]


def programs():
    for page in PAGES:
        for each in upgraded(page, STEPS):
            if each.is_program:
                yield pytest.param(each, id=f"{page}:{each.line}-{each.language}")


@pytest.fixture(scope="module")
def batch(request, tmp_path_factory):
    """Has the selected programs only, so that testing one page compiles no other."""
    selected = [item.callspec.params["program"] for item in request.session.items if "batch" in item.fixturenames]
    with closing(Batch(selected, tmp_path_factory.mktemp("batch"))) as batch:
        yield batch


def test_the_manual_is_there():
    assert PAGES, "QUORATE_RELEASED_TREE must name a release's source tree: run `make verify-released`"


@pytest.mark.parametrize("page", PAGES)
def test_shell(page, tmp_path):
    run_shell(shell_blocks(upgraded(page, STEPS)), tmp_path)


# The first program of a language waits for the compilation of all the others.
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("program", list(programs()))
def test_program(program, tmp_path, batch):
    run_program(program, tmp_path, batch)


@pytest.mark.parametrize("step", STEPS, ids=str)
def test_the_changelog_has_the_step(step):
    newest = re.split(r"^## ", (ROOT / "CHANGELOG.md").read_text(), flags=re.MULTILINE)[1]
    assert step.words in " ".join(newest.split()), "the newest section of CHANGELOG.md lacks these words"


@pytest.mark.parametrize("step", STEPS, ids=str)
def test_an_example_fails_without_the_step(step, tmp_path):
    found = upgraded(step.page, [other for other in STEPS if other != step])
    changed = [each for each in found if any(step.old in text for text in (each.code, *each.expected))]
    assert changed, "no example has this text"
    with closing(Batch(changed[:1], tmp_path / "batch")) as alone, pytest.raises(AssertionError):
        if changed[0].is_program:
            run_program(changed[0], tmp_path, alone)
        else:
            run_shell(shell_blocks(found), tmp_path)
