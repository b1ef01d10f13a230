"""The server's deb and rpm, which nfpm makes from one description."""

import gzip
import json
import os
import platform
import subprocess
import tempfile
from pathlib import Path

from . import server_files
from .build import REPOSITORY, Binaries, Build
from .tarball import TIMESTAMP

SCRIPTS = REPOSITORY / "packages/linux"
DESCRIPTION = """\
Service registry and coordination server
Quorate serves etcd's v3 API and a service registry. This package has the
server, which is also the command-line client, and its systemd units."""


def contents(prefix: Path) -> list[dict[str, object]]:
    """nfpm's list of files: those under `prefix` go to /usr."""

    def entry(source: Path, destination: str, mode: int = 0o644, **more: str) -> dict[str, object]:
        return {"src": str(source), "dst": destination, "file_info": {"mode": mode}, **more}

    def directory(path: str) -> dict[str, object]:
        # rpm removes only the directories that a package lists.
        return {"dst": path, "type": "dir", "file_info": {"mode": 0o755}, "packager": "rpm"}

    entries = [
        entry(server_files.CONFIGURATION, "/etc/quorate/quorate.toml", type="config|noreplace"),
        entry(server_files.EDGE_CONFIGURATION, "/etc/quorate/edge.toml", type="config|noreplace"),
        *(entry(unit, f"/usr/lib/systemd/system/{unit.name}") for unit in server_files.UNITS),
        entry(REPOSITORY / "LICENSE", "/usr/share/doc/quorate/copyright", packager="deb"),
        entry(REPOSITORY / "LICENSE", "/usr/share/licenses/quorate/LICENSE", packager="rpm", type="license"),
        directory("/etc/quorate"),
        directory("/usr/share/licenses/quorate"),
        directory("/usr/share/quorate"),
        directory("/usr/share/quorate/monitoring"),
    ]
    for path in sorted(path for path in prefix.rglob("*") if path.is_file()):
        name = str(path.relative_to(prefix))
        if name == server_files.COMPLETIONS["zsh"]:
            # Debian's zsh does not search /usr/share/zsh/site-functions.
            entries.append(entry(path, "/usr/share/zsh/vendor-completions/_quorate", packager="deb"))
            entries.append(entry(path, f"/usr/{name}", packager="rpm"))
        else:
            entries.append(entry(path, f"/usr/{name}", 0o755 if name.startswith("bin/") else 0o644))
    return entries


def description(build: Build, binaries: Binaries, prefix: Path) -> dict[str, object]:
    # nfpm does not read the binary, so its dependencies are stated here.
    glibc = build.glibc or platform.libc_ver()[1]
    return {
        "name": "quorate",
        "version": build.version,
        "release": "1",
        "arch": {"x86_64": "amd64", "aarch64": "arm64"}[binaries.arch],
        "description": DESCRIPTION,
        "maintainer": "Quorate",
        "license": "Apache-2.0",
        "section": "net",
        "priority": "optional",
        "contents": contents(prefix),
        "scripts": {script.stem: str(script) for script in SCRIPTS.glob("*.sh")},
        "overrides": {
            "deb": {"depends": [f"libc6 (>= {glibc})", "passwd"]},
            "rpm": {"depends": [f"glibc >= {glibc}", "/bin/sh", "/usr/sbin/useradd", "/usr/sbin/groupadd"]},
        },
        "rpm": {"buildhost": "localhost"},
    }


def assemble(build: Build) -> None:
    if build.quick:
        return
    environment = os.environ | {"SOURCE_DATE_EPOCH": str(TIMESTAMP)}
    for binaries in build.binaries:
        with tempfile.TemporaryDirectory() as scratch:
            prefix = Path(scratch, "usr")
            server_files.write_prefix(prefix, binaries.server, server_files.runnable_server(build))
            for page in list(prefix.glob("share/man/man1/*.1")):
                server_files.write(page.with_suffix(".1.gz"), gzip.compress(page.read_bytes(), mtime=0))
                page.unlink()
            config = Path(scratch, "nfpm.json")
            config.write_text(json.dumps(description(build, binaries, prefix)))
            for packager in ("deb", "rpm"):
                command = [
                    "nfpm",
                    "package",
                    "--config",
                    str(config),
                    "--packager",
                    packager,
                    "--target",
                    str(build.out),
                ]
                subprocess.run(command, env=environment, stdout=subprocess.DEVNULL, check=True)
