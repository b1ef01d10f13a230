"""The release workflow cannot run here. It is linted, and its assembly runs on stand-ins for the binaries."""

import os
import re
import sys
import zipfile

import pytest
from native import exported, run, unpack, write_static_library

pytestmark = pytest.mark.full

WORKFLOWS = [".github/workflows/release.yml", ".github/workflows/ci.yml"]


def test_the_workflow_and_the_c_installer_pass_their_linters(tool, repository):
    run(tool("actionlint"), "-shellcheck", tool("shellcheck"), *WORKFLOWS, cwd=repository)
    run(tool("shellcheck"), *(repository / "bindings/c").glob("*.sh"))


@pytest.mark.parametrize("workflow", WORKFLOWS)
def test_every_action_is_pinned_to_a_commit(repository, workflow):
    for action in re.findall(r"uses: (.*)", (repository / workflow).read_text()):
        assert re.fullmatch(r"\S+@[0-9a-f]{40} # v[\d.]+", action)


@pytest.mark.parametrize(
    ("target", "name", "wheel_tag", "extension", "soname"),
    [
        ("aarch64-apple-darwin", "macos-aarch64", "macosx_11_0_arm64", "dylib", "libquorate.0.1.dylib"),
        ("x86_64-unknown-linux-musl", "linux-musl-x86_64", "musllinux_1_2_x86_64", "so", "libquorate.so.0.1"),
    ],
)
def test_other_targets_get_packages_of_their_own(
    artifact, repository, tmp_path, target, name, wheel_tag, extension, soname
):
    # The server has to run, to write its man pages.
    top = unpack(artifact("quorate-*-linux-x86_64.tar.gz"), tmp_path / "server")
    version, binaries, out = top.name.split("-")[1], top / "bin", tmp_path / "dist"
    write_static_library(binaries / "libquorate_c.a")
    for library in (f"lib{each}.{extension}" for each in ("_quorate", "quorate_node", "quorate_c", "quorate_jvm")):
        (binaries / library).write_text(library)
    run(sys.executable, "-m", "packages.assemble.other_target", target, binaries, "--out", out, cwd=repository)

    assert set(os.listdir(out)) == {
        f"quorate-{version}-{name}.tar.gz",
        f"libquorate-{version}-{name}.tar.gz",
        f"quorate-{version}-{name}.tgz",
        f"quorate-server-{version}-{name}.tgz",
        f"quorate-native-{version}-{name}.jar",
        f"quorate-go-{version}-{name}.tar.gz",
        f"quorate_sdk-{version}-cp310-abi3-{wheel_tag}.whl",
        f"quorate_server-{version}-py3-none-{wheel_tag}.whl",
    }
    library = unpack(out / f"libquorate-{version}-{name}.tar.gz", tmp_path / "library")
    assert (library / "lib" / soname).read_text() == f"libquorate_c.{extension}"
    go = unpack(out / f"quorate-go-{version}-{name}.tar.gz", tmp_path / "go")
    for archive in (library / "lib/libquorate.a", *go.glob("*.a")):
        assert exported(archive) == ["quorate_version"]
    with zipfile.ZipFile(out / f"quorate-native-{version}-{name}.jar") as jar:
        assert f"io/quorate/native/{name}/libquorate_jvm.{extension}" in jar.namelist()
