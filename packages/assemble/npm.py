"""The npm tarballs: the SDK `quorate`, and `quorate-server`.

Each bundles its platform packages. Otherwise npm would look up those of the other platforms in the registry, where
anyone could take their names.
"""

import json
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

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
        _write(build, SDK, sdk, "native", "quorate.node", {each: each.addon for each in platforms})

        server = Path(scratch, "server/package")
        _compile(SERVER, server)
        _copy_executable(SERVER / "launcher.sh", server / "launcher.sh")
        shutil.copy(REPOSITORY / "packages/python/quorate_server/supervise.sh", server)
        _write(build, SERVER, server, "server", "quorate", {each: each.server for each in platforms})


def _compile(project: Path, out: Path) -> None:
    subprocess.run([SDK / "node_modules/.bin/tsc", "--project", project, "--outDir", out], check=True)


def _write(
    build: Build, project: Path, root: Path, kind: str, binary_name: str, binaries: dict[Platform, Path]
) -> None:
    """Adds the project's manifest and the platform packages to `root`, and writes its tarball."""
    manifest = json.loads((project / "package.json").read_text())
    if manifest.setdefault("version", build.version) != build.version:
        raise SystemExit(f"{project}/package.json: set the version to {build.version}, as in Cargo.toml")
    for key in ("scripts", "devDependencies", "files"):
        manifest.pop(key, None)
    for platform, binary in binaries.items():
        name = f"@quorate/{kind}-{platform.name}"
        manifest.setdefault("optionalDependencies", {})[name] = build.version
        manifest.setdefault("bundleDependencies", []).append(name)
        _copy_executable(binary, root / "node_modules" / name / binary_name)
        platform_manifest = {
            "name": name,
            "version": build.version,
            "description": f"The binary of {manifest['name']} for {platform.name}",
            "license": manifest["license"],
            "main": binary_name,
            "os": [platform.os],
            "cpu": [platform.cpu],
            **({"libc": [platform.libc]} if platform.libc else {}),
        }
        _add_manifest_and_licence(root / "node_modules" / name, platform_manifest)
    _add_manifest_and_licence(root, manifest)
    notices.write(root, "quorate-node" if project == SDK else "quorate-server")
    # Not `npm pack`: it always compresses at the highest level, which is slow for debug binaries.
    write_tarball(build, root)
    (build.out / "package.tar.gz").rename(build.out / f"{manifest['name']}-{build.version}.tgz")


def _add_manifest_and_licence(directory: Path, manifest: dict[str, Any]) -> None:
    (directory / "package.json").write_text(f"{json.dumps(manifest, indent=2)}\n")
    shutil.copy(REPOSITORY / "LICENSE", directory)


def _copy_executable(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)
    target.chmod(0o755)
