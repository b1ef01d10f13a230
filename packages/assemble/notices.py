"""The licences of the third-party crates that are compiled into a binary, from the crates' own files."""

import functools
import json
import re
import subprocess
from collections import defaultdict
from pathlib import Path
from typing import Any

from .build import REPOSITORY

FILE_NAME = "THIRD-PARTY-NOTICES"
LICENCE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice)", re.IGNORECASE)
HEADER = """This package includes the following software, unmodified, and Rust's standard library (MIT OR Apache-2.0).
The source of each crate is at the address given, under the licence named. The terms of a licence whose text is not
below are at https://spdx.org/licenses/, for example https://spdx.org/licenses/MPL-2.0.html.
"""


def write(directory: Path, crate: str) -> Path:
    """Writes the notices for the binary of one of the workspace's crates, and returns the file."""
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / FILE_NAME
    path.write_bytes(notices(crate))
    path.chmod(0o644)
    return path


@functools.cache
def notices(crate: str) -> bytes:
    """Lists the crate's dependencies, and then each distinct licence text with the crates that have it."""
    # Macros are included, because code that they generate is in the binary.
    tree = _cargo("tree", "--package", crate, "--edges=normal", "--prefix=none", "--format={p}")
    used = set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))
    lines = [HEADER]
    users: dict[str, list[str]] = defaultdict(list)
    for package in _third_party():
        if (package["name"], package["version"]) in used:
            name = f"{package['name']} {package['version']}"
            lines.append(f"{name} ({package['license'] or 'see below'}) {package['repository'] or ''}".rstrip())
            for path in sorted(Path(package["manifest_path"]).parent.iterdir()):
                if path.is_file() and LICENCE_FILE.match(path.name):
                    users[path.read_text(errors="replace").strip()].append(name)
    lines += [f"\n{'=' * 79}\n{', '.join(names)}\n\n{text}" for text, names in users.items()]
    return "\n".join([*lines, ""]).encode()


@functools.cache
def _third_party() -> list[dict[str, Any]]:
    host = subprocess.check_output(["rustc", "--print=host-tuple"], cwd=REPOSITORY, text=True).strip()
    metadata = json.loads(_cargo("metadata", "--format-version=1", f"--filter-platform={host}"))
    return sorted((each for each in metadata["packages"] if each["source"]), key=lambda each: each["name"])


def _cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments, "--locked", "--quiet"], cwd=REPOSITORY, text=True)
