"""Finds the files that packages/tools.yml installs."""

import os
from pathlib import Path


def installed(name: str) -> Path:
    """A path relative to the tools' prefix, whose `bin` is on the PATH."""
    for directory in os.get_exec_path():
        found = Path(directory).parent / name
        if found.exists():
            return found
    raise SystemExit(f"{name} is missing; `make package` installs it into target/tools")


def sysroot(arch: str) -> Path:
    """The directory with glibc for an architecture."""
    return installed(f"{arch}-conda-linux-gnu/sysroot")
