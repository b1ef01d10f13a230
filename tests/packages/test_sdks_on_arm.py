"""The ARM wheels and npm packages, run under qemu by Debian's ARM builds of Python and Node.js."""

import os
import shutil
import subprocess
import sys

import pytest
from native import require_arch
from sdk_user import NODE_README, REPOSITORY, User

pytestmark = pytest.mark.full
DOWNLOADS = REPOSITORY / "target/arm64"


@pytest.fixture(scope="module")
def root(tool):
    """The files of the arm64 packages, from this machine's apt sources. Nothing is installed."""
    require_arch("aarch64")
    root = DOWNLOADS / "root"
    if not root.exists():
        shutil.rmtree(DOWNLOADS, ignore_errors=True)
        for directory in ("lists", "archives"):
            (DOWNLOADS / directory / "partial").mkdir(parents=True)
        (DOWNLOADS / "status").touch()
        settings = ["APT::Architecture=arm64", "APT::Architectures=arm64", f"Dir::State::status={DOWNLOADS}/status"]
        settings += [f"Dir::State={DOWNLOADS}", f"Dir::Cache={DOWNLOADS}", "Debug::NoLocking=true"]
        apt = [tool("apt-get"), "-qq", *(f"-o{setting}" for setting in settings)]
        # A source without arm64 packages may fail; the next command does if that matters.
        subprocess.run([*apt, "update"], check=False)
        subprocess.run([*apt, "install", "--download-only", "--no-install-recommends", "python3", "nodejs"], check=True)
        for package in DOWNLOADS.glob("archives/*.deb"):
            subprocess.run([tool("dpkg"), "--extract", package, DOWNLOADS / "unpacked"], check=True)
        (DOWNLOADS / "unpacked").rename(root)
    return root


@pytest.fixture
def qemu(tool, root):
    return tool("qemu-execve-aarch64"), "-L", root


@pytest.fixture
def user(tmp_path, user_environment):
    return User(tmp_path, user_environment)


def test_the_wheels_run_the_readme_example(user, qemu, root):
    arm = ("--platform", "manylinux2014_aarch64", "--only-binary", ":all:", "--target", "site")
    source = ("--no-index", "--find-links", os.environ["QUORATE_DIST"])
    user.run(sys.executable, "-m", "pip", "install", *arm, *source, "quorate-sdk[server]")
    user.environment["PYTHONPATH"] = "site"
    user.run_first_example(REPOSITORY / "README.md", [*qemu, root / "usr/bin/python3"], [*qemu, "site/bin/quorate"])


def test_the_npm_packages_run_the_readme_example(user, qemu, root, artifact):
    user.create_npm_project()
    tarballs = artifact("quorate-[0-9]*.tgz"), artifact("quorate-server-[0-9]*.tgz")
    user.run("npm", "install", "--offline", "--cpu=arm64", *tarballs)
    server = "node_modules/quorate-server/linux-arm64-gnu/quorate"
    user.run_first_example(NODE_README, [*qemu, root / "usr/bin/node"], [*qemu, server])
