"""The server and the libraries run on the oldest glibc that they claim, on x86-64 and, under qemu, on ARM."""

import os
import re
import shlex
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from native import assert_example_ran, readme_block, require_arch, run, serving, unpack

pytestmark = pytest.mark.full

GLIBC = "2.17"


@pytest.fixture(scope="module", params=["x86_64", "aarch64"])
def arch(request):
    require_arch(request.param)
    return request.param


@pytest.fixture(scope="module")
def server(arch, artifact, tmp_path_factory):
    return unpack(artifact(f"quorate-*-linux-{arch}.tar.gz"), tmp_path_factory.mktemp("server")) / "bin/quorate"


@pytest.fixture(scope="module")
def library(arch, artifact, tmp_path_factory):
    return unpack(artifact(f"libquorate-*-linux-{arch}.tar.gz"), tmp_path_factory.mktemp("library"))


@pytest.fixture(scope="module")
def jvm_library(arch, artifact, tmp_path_factory):
    top = unpack(artifact("quorate-maven-*.tar.gz"), tmp_path_factory.mktemp("maven"))
    (jar,) = top.glob("io/quorate/quorate/*/*[0-9].jar")
    with zipfile.ZipFile(jar) as archive:
        return archive.extract(f"io/quorate/native/linux-{arch}/libquorate_jvm.so", top)


@pytest.fixture(scope="module")
def loader(arch, tool):
    """The command that runs a program with the old glibc's loader and libraries."""
    libraries = Path(os.environ["QUORATE_TOOLS"], f"glibc-{GLIBC}/{arch}-conda-linux-gnu/sysroot/lib64")
    assert libraries.is_dir(), f"{libraries} is missing: `make test-packages` installs it"
    emulator = [tool("qemu-execve-aarch64")] if arch == "aarch64" else []
    return [*emulator, libraries / f"ld-{GLIBC}.so", "--inhibit-cache", "--library-path", libraries]


def test_the_binaries_need_only_that_glibc(arch, server, library, jvm_library):
    for binary in (server, library / "lib/libquorate.so", jvm_library):
        assert {"x86_64": "X86-64", "aarch64": "AArch64"}[arch] in run("readelf", "--file-header", binary)
        versions = re.findall(r"Name: GLIBC_([\d.]+)", run("readelf", "--version-info", binary))
        assert max(tuple(map(int, version.split("."))) for version in versions) <= tuple(map(int, GLIBC.split(".")))
        for needed in re.findall(r"\(NEEDED\).*\[(.+)\]", run("readelf", "--dynamic", binary)):
            assert re.match(r"lib(c|m|dl|rt|pthread|util)\.so|ld-linux", needed), f"{binary} needs {needed}"


def test_the_server_keeps_a_key_across_a_kill(server, loader, tmp_path):
    quorate = [*loader, server]
    with serving(quorate, tmp_path) as address:
        run(*quorate, "put", "greeting", "hello", "--endpoints", address)
    with serving(quorate, tmp_path) as address:
        assert "hello" in run(*quorate, "get", "greeting", "--endpoints", address).split()


@pytest.mark.parametrize("linking", ["shared", "static"])
def test_the_c_example_runs(arch, server, library, loader, repository, tmp_path, linking):
    query = ["pkg-config", "--cflags", "--libs", *(["--static"] if linking == "static" else []), "quorate"]
    flags = shlex.split(run(*query, env=os.environ | {"PKG_CONFIG_PATH": str(library / "lib/pkgconfig")}))
    if linking == "static":
        # gcc and clang add an unwinder by themselves; zig does not.
        flags = [library / "lib/libquorate.a" if flag == "-lquorate" else flag for flag in flags] + ["-lunwind"]
    with serving([*loader, server], tmp_path) as address:
        (tmp_path / "example.c").write_text(readme_block(repository / "bindings/c/README.md", "c", address))
        compiler = [sys.executable, "-m", "ziglang", "cc", "-target", f"{arch}-linux-gnu.{GLIBC}"]
        run(*compiler, "example.c", "-o", "example", *flags, cwd=tmp_path, timeout=900)
        assert ("libquorate.so" in run("readelf", "--dynamic", tmp_path / "example")) == (linking == "shared")
        assert_example_ran(run(*loader, tmp_path / "example"))


@pytest.mark.parametrize("arch", ["aarch64"], indirect=True)
def test_arm_binaries_are_built_for_64_kib_pages(arch, server, library, jvm_library, loader):
    """qemu has only its host's page size, so this checks the segments' alignment and the allocator's page size."""
    for binary in (server, library / "lib/libquorate.so", jvm_library):
        alignments = re.findall(r"^ *LOAD .* (0x\w+)$", run("readelf", "--wide", "--segments", binary), re.M)
        assert min(int(alignment, 16) for alignment in alignments) >= 65536, binary
    statistics = {"_RJEM_MALLOC_CONF": "stats_print:true"}
    printed = subprocess.run([*loader, server, "--version"], env=statistics, capture_output=True, text=True, check=True)
    assert "Page size: 65536\n" in printed.stderr
