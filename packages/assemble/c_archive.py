"""The C library's archive: an installed tree that works wherever it is unpacked, and the Makefile that installs it."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from . import notices
from .build import REPOSITORY, Build
from .tarball import write_tarball

SOURCE = REPOSITORY / "bindings/c"


def assemble(build: Build) -> None:
    for binaries in build.binaries:
        write_archive(build, f"linux-{binaries.arch}", binaries.c_static, binutils(build, binaries.arch))


def binutils(build: Build, arch: str) -> str:
    """The prefix of the tools for static-library.sh. Only the builds for an old glibc are cross-compiled, on x86-64."""
    return f"{arch}-conda-linux-gnu-" if build.glibc and arch != "x86_64" else ""


def write_archive(build: Build, platform: str, static_library: Path, tools: str = "") -> None:
    """Writes libquorate-VERSION-PLATFORM.tar.gz. The shared library is beside the static one."""
    with tempfile.TemporaryDirectory() as scratch:
        top = Path(scratch, f"libquorate-{build.version}-{platform}")
        subprocess.run(
            ["sh", SOURCE / "install.sh", static_library.with_suffix("")],
            env=os.environ | {"PREFIX": "/", "LIBDIR": "lib", "DESTDIR": str(top), "BINUTILS": tools},
            stdout=subprocess.DEVNULL,
            check=True,
        )
        for described in (top / "lib/pkgconfig").iterdir():
            described.write_text(described.read_text().replace("prefix=\n", "prefix=${pcfiledir}/../..\n", 1))
        for path in (SOURCE / "Makefile", SOURCE / "install.sh", SOURCE / "README.md", REPOSITORY / "LICENSE"):
            shutil.copy(path, top)
        notices.write(top, "quorate-c")
        shutil.copytree(SOURCE / "examples", top / "examples")
        write_tarball(build, top)
