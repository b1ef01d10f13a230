"""The examples of the manual run."""

from contextlib import closing

import pytest
from batch import Batch
from example_runner import run_program, run_shell
from pages import ROOT, examples, manual


def programs():
    for page in manual():
        try:
            found = examples(page)
        except AssertionError:
            continue  # test_shell reports it, and the other pages still run.
        for each in found:
            if each.is_program:
                yield pytest.param(each, id=f"{page.relative_to(ROOT)}:{each.line}-{each.language}")


@pytest.fixture(scope="module")
def batch(request, tmp_path_factory):
    """Has the selected programs only, so that testing one page compiles no other."""
    selected = [item.callspec.params["program"] for item in request.session.items if "batch" in item.fixturenames]
    with closing(Batch(selected, tmp_path_factory.mktemp("batch"))) as batch:
        yield batch


@pytest.mark.parametrize("page", manual(), ids=lambda page: str(page.relative_to(ROOT)))
def test_shell(page, tmp_path):
    run_shell([each for each in examples(page) if not each.is_program], tmp_path)


# The first program of a language waits for the compilation of all the others.
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("program", list(programs()))
def test_program(program, tmp_path, batch):
    run_program(program, tmp_path, batch)
