"""The build script of the crate quorate-console, when npm is missing or fails, and what it tells cargo to watch."""

import os

import pytest
from servers import ROOT, run

SCRIPT = "build/quorate-console-*/build-script-build"
WATCHES_MODE = "cargo::rerun-if-env-changed=QUORATE_CONSOLE"
WORKING_NPM = "/bin/mkdir -p node_modules dist/assets; echo >dist/index.html; echo >dist/licenses.txt"


@pytest.fixture
def build(tmp_path):
    """Runs the script with a shell script as npm. Returns its directives, and whether it has embedded any file."""
    script = max(
        (path for depth in ("*", "*/*") for path in ROOT.glob(f"target/{depth}/{SCRIPT}")), key=os.path.getmtime
    )

    def build(mode, npm=None):
        if npm:
            (tmp_path / "npm").write_text(f"#!/bin/sh\n{npm}\n")
            (tmp_path / "npm").chmod(0o755)
        environment = {"OUT_DIR": tmp_path, "PATH": tmp_path, "QUORATE_CONSOLE": mode}
        directives = run(script, cwd=ROOT / "console", env=environment).stdout
        return directives, "index.html" in (tmp_path / "files.rs").read_text()

    return build


@pytest.mark.parametrize("npm, reason", [(None, "cannot run npm"), ("echo no network >&2; exit 1", "no network")])
@pytest.mark.parametrize("mode, level", [("", "warning"), ("require", "error")])
def test_a_failure_is_a_warning_unless_the_console_is_required(build, npm, reason, mode, level):
    directives, is_embedded = build(mode, npm)
    assert not is_embedded and reason in directives and WATCHES_MODE in directives
    assert ("cargo::warning=" in directives, "cargo::error=" in directives) == (level == "warning", level == "error")


def test_skip_watches_no_source(build):
    assert build("skip", WORKING_NPM) == (f"{WATCHES_MODE}\n", False)


@pytest.mark.parametrize("mode", ["", "require"])
def test_after_a_success_only_the_sources_cause_a_rebuild(build, mode):
    directives, is_embedded = build(mode, WORKING_NPM)
    assert is_embedded and "cargo::rerun-if-changed=src\n" in directives and "env-changed" not in directives


def test_a_misspelt_mode_is_an_error(build):
    assert "cargo::error=" in build("off")[0]
