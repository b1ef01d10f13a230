"""The npm tarballs: the SDK `quorate`, and `quorate-server`.

Each contains the binaries of all platforms as plain files. A package manager would look up separate platform packages
in the registry, where anyone could take their names. Yarn does so even for bundled ones.
"""

import json
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from . import notices
from .build import REPOSITORY, Build
from .tarball import write_tarball

SDK = REPOSITORY / "bindings/node"
SERVER = REPOSITORY / "packages/npm"
CPUS = {"x86_64": "x64", "aarch64": "arm64"}


@dataclass(frozen=True)
class Platform:
    """One platform in npm's terms, and its binaries."""

    os: str
    cpu: str
    libc: str | None
    """`glibc` or `musl` on Linux."""
    server: Path
    addon: Path

    @property
    def name(self) -> str:
        """As in bindings/node/native/platform.js and packages/npm/launcher.sh."""
        suffix = {"glibc": "-gnu", "musl": "-musl", None: ""}[self.libc]
        return f"{self.os}-{self.cpu}{suffix}"


def assemble(build: Build) -> None:
    pack(build, [Platform("linux", CPUS[each.arch], "glibc", each.server, each.node_addon) for each in build.binaries])


def pack(build: Build, platforms: Sequence[Platform]) -> None:
    """Writes both tarballs for these platforms. Needs the build tools in bindings/node/node_modules."""
    with tempfile.TemporaryDirectory() as scratch:
        sdk = Path(scratch, "sdk/package")
        _compile(SDK, sdk / "dist")
        shutil.copytree(SDK / "native", sdk / "native", ignore=shutil.ignore_patterns("*.node*", "names.d.ts"))
        shutil.copy(SDK / "README.md", sdk)
        for each in platforms:
            _copy_executable(each.addon, sdk / f"native/quorate.{each.name}.node")
        _write(build, SDK, sdk)

        server = Path(scratch, "server/package")
        _compile(SERVER, server)
        _copy_executable(SERVER / "launcher.sh", server / "launcher.sh")
        shutil.copy(REPOSITORY / "packages/python/quorate_server/supervise.sh", server)
        for each in platforms:
            _copy_executable(each.server, server / each.name / "quorate")
        _write(build, SERVER, server)


def _compile(project: Path, out: Path) -> None:
    subprocess.run([SDK / "node_modules/.bin/tsc", "--project", project, "--outDir", out], check=True)


def _write(build: Build, project: Path, root: Path) -> None:
    """Adds the project's manifest and the licences to `root`, and writes its tarball."""
    manifest = json.loads((project / "package.json").read_text())
    if manifest.setdefault("version", build.version) != build.version:
        raise SystemExit(f"{project}/package.json: set the version to {build.version}, as in Cargo.toml")
    for key in ("scripts", "devDependencies", "files"):
        manifest.pop(key, None)
    # Yarn would otherwise keep the files in a zip archive, from which no binary runs.
    manifest["preferUnplugged"] = True
    (root / "package.json").write_text(f"{json.dumps(manifest, indent=2)}\n")
    shutil.copy(REPOSITORY / "LICENSE", root)
    notices.write(root, "quorate-node" if project == SDK else "quorate-server")
    # Not `npm pack`: it always compresses at the highest level, which is slow for debug binaries.
    write_tarball(build, root)
    (build.out / "package.tar.gz").rename(build.out / f"{manifest['name']}-{build.version}.tgz")


def _copy_executable(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)
    target.chmod(0o755)
