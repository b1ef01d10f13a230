"""The files that the server's archive, deb and rpm have in common."""

import platform
import subprocess
from pathlib import Path

from . import notices
from .build import REPOSITORY, Build
from .tools import sysroot

UNITS = [REPOSITORY / "deploy/systemd" / name for name in ("quorate.service", "quorate-edge.service")]
EDGE_CONFIGURATION = REPOSITORY / "deploy/systemd/edge.toml"
CONFIGURATION = REPOSITORY / "deploy/systemd/quorate.toml"
COMPLETIONS = {
    "bash": "share/bash-completion/completions/quorate",
    "zsh": "share/zsh/site-functions/_quorate",
    "fish": "share/fish/vendor_completions.d/quorate.fish",
}


def write(path: Path, content: bytes, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    path.chmod(mode)


def copy(source: Path, path: Path, mode: int = 0o644) -> None:
    write(path, source.read_bytes(), mode)


def runnable_server(build: Build) -> list[str]:
    """The command that runs one of the build's servers on this machine, emulated if none is native."""
    for binaries in build.binaries:
        if binaries.arch == platform.machine():
            return [str(binaries.server)]
    foreign = build.binaries[0]
    return [f"qemu-execve-{foreign.arch}", "-L", str(sysroot(foreign.arch)), str(foreign.server)]


def write_prefix(prefix: Path, server: Path, generator: list[str]) -> None:
    """Writes `bin` and `share`. The `generator` command prints the completions and writes the man pages."""
    copy(server, prefix / "bin/quorate", 0o755)
    notices.write(prefix / "share/quorate", "quorate-server")
    for shell, name in COMPLETIONS.items():
        write(prefix / name, subprocess.check_output([*generator, "completion", shell]))
    pages = prefix / "share/man/man1"
    pages.mkdir(parents=True)
    subprocess.check_output([*generator, "man", "--out", str(pages)])
    for name in ("alerts.yml", "dashboard.json"):
        copy(REPOSITORY / "deploy/monitoring" / name, prefix / "share/quorate/monitoring" / name)
