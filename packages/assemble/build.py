"""The inputs that every package is made from."""

import re
from dataclasses import dataclass
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]


def workspace_version() -> str:
    """The one version of all packages, from Cargo.toml."""
    found = re.search(r'^version = "(.+)"$', (REPOSITORY / "Cargo.toml").read_text(), re.MULTILINE)
    assert found, "Cargo.toml has no workspace version"
    return found[1]


def require_console(server: Path) -> None:
    """Stops if a server binary lacks the web console. The text is the first line of the console's licence notices."""
    if b"Quorate's web console includes the following software." not in server.read_bytes():
        raise SystemExit(f"{server} was built without the web console; build it again with QUORATE_CONSOLE=require")


@dataclass(frozen=True)
class Binaries:
    """The compiled files for one Linux architecture."""

    arch: str
    """`x86_64` or `aarch64`."""
    directory: Path

    @property
    def server(self) -> Path:
        return self.directory / "quorate"

    @property
    def python_module(self) -> Path:
        return self.directory / "lib_quorate.so"

    @property
    def node_addon(self) -> Path:
        return self.directory / "libquorate_node.so"

    @property
    def jvm_library(self) -> Path:
        return self.directory / "libquorate_jvm.so"

    @property
    def c_shared(self) -> Path:
        return self.directory / "libquorate_c.so"

    @property
    def c_static(self) -> Path:
        return self.directory / "libquorate_c.a"


@dataclass(frozen=True)
class Build:
    """One run of the assembly."""

    version: str
    binaries: tuple[Binaries, ...]
    glibc: str | None
    """The oldest glibc that the binaries were linked for; `None` for a debug build, which needs this machine's."""
    quick: bool
    """Whether to leave out the packages that need target/tools, Maven or Go, and to prefer speed to size."""
    out: Path
