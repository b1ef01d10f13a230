"""The tutorial, with its installation, from the wheels alone."""

import os
import re
from pathlib import Path

from example_runner import run_shell
from pages import examples


def test_the_tutorial_runs_from_the_wheels(repository, user_environment, tmp_path, monkeypatch):
    # The reader has copied dist/, and does not skip the block that installs from it.
    text = (repository / "docs/tutorial.md").read_text()
    text, skipped = re.subn(r"<!-- test: skip .*-->", '<!-- test: run ln -s "$DIST" dist -->', text)
    assert skipped == 1
    page = tmp_path / "tutorial.md"
    page.write_text(text)
    variables = {
        "DIST": str(Path(os.environ["QUORATE_DIST"]).resolve()),
        "PIP_CONSTRAINT": str(repository / "tests/constraints.txt"),
    }
    # That block also downloads the other libraries.
    monkeypatch.setattr("sandbox.TIMEOUT", 300)
    run_shell(examples(page), tmp_path, user_environment | variables)
