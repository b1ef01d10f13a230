"""The Python and Node SDKs as pip and npm compile them: from the sdist, from git, and from a clone's folder.

The last two test the last commit. Each SDK is built alone here, with fewer features than in the workspace's build.
"""

import os
import platform
import shutil
import sys
import zipfile

import pytest
from sdk_user import NODE_README, PYTHON_README, REPOSITORY, User

pytestmark = pytest.mark.full
TARGET = REPOSITORY / "target/from-source"
COMPILE_TIMEOUT = 1800


@pytest.fixture
def user(tmp_path, user_environment):
    return User(tmp_path, user_environment)


@pytest.fixture
def with_cargo():
    """The options of a command that may compile. The builds share their dependencies, and nothing else."""
    # Cargo would take the sdist's files, with their fixed old dates, for unchanged.
    for fingerprint in TARGET.glob("debug/.fingerprint/quorate-*"):
        shutil.rmtree(fingerprint)
    rust = {name: value for name, value in os.environ.items() if name.startswith(("CARGO", "RUST"))}
    return rust | {
        "PATH": os.environ["PATH"],
        "CARGO_TARGET_DIR": str(TARGET),
        "CARGO_INCREMENTAL": "0",
        "QUORATE_NODE_PROFILE": "dev",
        "timeout": COMPILE_TIMEOUT,
    }


@pytest.fixture(scope="module")
def server(tmp_path_factory, artifact):
    with zipfile.ZipFile(artifact(f"quorate_server-*_{platform.machine()}.whl")) as wheel:
        (name,) = (each for each in wheel.namelist() if each.endswith("/scripts/quorate"))
        path = wheel.extract(name, tmp_path_factory.mktemp("server"))
    os.chmod(path, 0o755)
    return path


def clone(user):
    user.run("git", "clone", "--quiet", REPOSITORY, "clone")
    return "./clone"


@pytest.mark.parametrize("source", ["sdist", "git", "folder"])
def test_pip_builds_the_sdk(user, with_cargo, artifact, server, source):
    requirement = {
        "sdist": lambda: artifact("quorate_sdk-*.tar.gz"),
        "git": lambda: f"git+file://{REPOSITORY}#subdirectory=bindings/python",
        "folder": lambda: f"{clone(user)}/bindings/python",
    }[source]()
    user.create_venv()
    user.pip("install", "--no-cache-dir", "--config-settings=build-args=--profile dev", requirement, **with_cargo)
    assert user.pip("freeze").startswith("quorate-sdk @ ")
    user.run_first_example(PYTHON_README, ["python"], [server])

    installed = {"PYTHONPATH": str(user.site_packages), "QUORATE_BINARY": server}
    user.run(sys.executable, "-m", "mypy.stubtest", "quorate._quorate", **installed)
    user.run(sys.executable, "-m", "pytest", REPOSITORY / "bindings/python/tests/test_surface.py", **installed)


@pytest.mark.parametrize("source", ["git", "folder"])
def test_npm_builds_the_sdk(user, with_cargo, server, source):
    user.create_npm_project()
    requirement = f"git+file://{REPOSITORY}" if source == "git" else f"{clone(user)}/bindings/node"
    user.run("npm", "install", requirement, **with_cargo)
    user.run_first_example(NODE_README, ["node"], [server])
    user.run("node", "--eval", "require('quorate'); require('quorate/fetch'); require('quorate/express')")
    assert list((user.directory / "node_modules/quorate").glob("**/dist/index.d.mts"))
