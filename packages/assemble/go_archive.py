"""The Go modules with the C SDK's header and static libraries inside, so that `go build` needs only a C compiler."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

from . import notices
from .build import REPOSITORY, Build
from .c_archive import binutils
from .tarball import write_tarball

SOURCE = REPOSITORY / "bindings/go"
STATIC_LIBRARY = REPOSITORY / "bindings/c/static-library.sh"
GOARCH = {"x86_64": "amd64", "aarch64": "arm64"}
#: As in bindings/c/install.sh.
SYSTEM_LIBRARIES = {
    "linux": "-lutil -lrt -lpthread -lm -ldl",
    "darwin": "-framework Security -framework CoreFoundation -liconv -lm",
}

# The libraries lie beside the Go files, because `go mod vendor` copies no directory without them.
LINK = """// Links the static library of the C SDK that is in this directory.

package quorate

/*
#cgo CFLAGS: -I${{SRCDIR}}
{directives}
#include <stdint.h> // Defines __GLIBC__ with glibc.
#if !defined(QUORATE_BUNDLED) || {other_libc}
#error "this archive has Quorate's library only for {platforms}; use bindings/go of the source tree with the C SDK"
#endif
*/
import "C"
"""


def assemble(build: Build) -> None:
    if build.quick:
        return
    libraries = {each.arch: each.c_static for each in build.binaries}
    write_archive(build, f"quorate-go-{build.version}", "linux", libraries, libc="glibc")


def write_archive(build: Build, name: str, goos: str, static_libraries: Mapping[str, Path], libc: str | None) -> None:
    """Writes NAME.tar.gz, with a library for each architecture. `libc` is `glibc` or `musl` on Linux."""
    with tempfile.TemporaryDirectory() as scratch:
        top = Path(scratch, name)
        shutil.copytree(SOURCE, top, ignore=shutil.ignore_patterns("*_test.go", "test*", "*.mk"))
        shutil.copy(REPOSITORY / "bindings/c/include/quorate.h", top)
        shutil.copy(REPOSITORY / "LICENSE", top)
        (top / notices.FILE_NAME).write_bytes(notices.notices("quorate-c"))
        directives = ""
        for arch, library in static_libraries.items():
            file, condition = f"libquorate_{goos}_{GOARCH[arch]}.a", f"{goos},{GOARCH[arch]}"
            tools = os.environ | {"BINUTILS": binutils(build, arch)}
            subprocess.run(["sh", STATIC_LIBRARY, library, top / file], env=tools, check=True)
            directives += f"#cgo {condition} CFLAGS: -DQUORATE_BUNDLED\n"
            directives += f"#cgo {condition} LDFLAGS: ${{SRCDIR}}/{file} {SYSTEM_LIBRARIES[goos]}\n"
        platforms = " and ".join(f"{goos}/{GOARCH[arch]}" for arch in static_libraries)
        platforms += f" with {libc}" if libc else ""
        other_libc = "!defined(__GLIBC__)" if libc == "glibc" else "defined(__GLIBC__)"
        (top / "link.go").write_text(LINK.format(directives=directives, platforms=platforms, other_libc=other_libc))
        write_tarball(build, top)
