"""Fixtures for tests that install the packages in QUORATE_DIST as a user would: elsewhere, and without Rust."""

import os
import platform
import re
import shutil
from pathlib import Path

import pytest
from native import unpack


def pytest_collection_modifyitems(items):
    for item in items:
        if item.get_closest_marker("full"):
            # Some of these compile the server or an SDK from source.
            item.add_marker(pytest.mark.timeout(2 * 3600))


@pytest.fixture(scope="session")
def repository():
    return Path(__file__).resolve().parents[2]


@pytest.fixture(scope="session")
def examples(repository):
    """Finds the code blocks between a heading and the next one, in a page of docs/operations."""

    def find(page, heading):
        text = (repository / "docs/operations" / page).read_text()
        (section,) = re.findall(rf"^##+ {heading}\n(.*?)(?=^##|\Z)", text, re.MULTILINE | re.DOTALL)
        return re.findall(r"^```\w+\n(.*?)^```", section, re.MULTILINE | re.DOTALL)

    return find


@pytest.fixture(scope="session")
def artifact():
    """Finds the one file in QUORATE_DIST that matches a pattern."""
    dist = Path(os.environ["QUORATE_DIST"])

    def find(pattern):
        found = list(dist.glob(pattern))
        assert len(found) == 1, f"{pattern} matches {found} in {dist}"
        return found[0]

    return find


@pytest.fixture(scope="session")
def packaged_server(artifact, tmp_path_factory):
    archive = artifact(f"quorate-*-linux-{platform.machine()}.tar.gz")
    return unpack(archive, tmp_path_factory.mktemp("server")) / "bin/quorate"


@pytest.fixture(scope="session")
def tool():
    """Finds a program in target/tools or on the PATH. A missing one fails the test."""

    def find(name):
        found = shutil.which(name, path=f"{os.environ['QUORATE_TOOLS']}/bin:{os.environ['PATH']}")
        assert found, f"{name} is missing: docs/internals/packaging.md lists what to install"
        return found

    return find


@pytest.fixture(scope="session")
def user_environment():
    """The environment of a user who has neither Rust nor this checkout."""
    path = [
        directory
        for directory in os.environ["PATH"].split(os.pathsep)
        if not any(Path(directory, name).exists() for name in ("cargo", "quorate"))
    ]
    hidden = ("QUORATE_", "CARGO", "RUST", "PYTHONPATH", "VIRTUAL_ENV", "MAKE", "PREFIX")
    kept = {name: value for name, value in os.environ.items() if not name.startswith(hidden)}
    return kept | {"PATH": os.pathsep.join(path)}
