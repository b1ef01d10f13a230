"""The npm tarballs: the SDK `quorate`, and `quorate-server`.

Each bundles its platform packages. Otherwise npm would look up those of the other platforms in the registry, where
anyone could take their names.
"""

import gzip
import io
import json
import subprocess
import tarfile
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .build import REPOSITORY, Build

SDK = REPOSITORY / "bindings/node"
SERVER = REPOSITORY / "packages/npm"
CPUS = {"x86_64": "x64", "aarch64": "arm64"}
# The time that `npm pack` gives every file. Some tools reject an earlier one.
MTIME = 499162500

#: A tarball's files by name: the file to copy, or the content of a package.json.
Files = dict[str, Path | dict[str, Any]]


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
        sdk = _compile(SDK, Path(scratch, "sdk"), "dist/")
        sdk |= {
            name: SDK / name for name in ("README.md", "native/index.js", "native/index.d.ts", "native/platform.js")
        }
        _write(build, SDK, sdk, "native", "quorate.node", {each: each.addon for each in platforms})

        server = _compile(SERVER, Path(scratch, "server"), "")
        server["launcher.sh"] = SERVER / "launcher.sh"
        server["supervise.sh"] = REPOSITORY / "packages/python/quorate_server/supervise.sh"
        _write(build, SERVER, server, "server", "quorate", {each: each.server for each in platforms})


def _compile(project: Path, out: Path, prefix: str) -> Files:
    """Compiles TypeScript into a new directory, so that no file of an earlier build is packed."""
    subprocess.run([SDK / "node_modules/.bin/tsc", "--project", project, "--outDir", out], check=True)
    return {f"{prefix}{path.relative_to(out)}": path for path in out.rglob("*") if path.is_file()}


def _write(
    build: Build, project: Path, files: Files, kind: str, binary_name: str, binaries: dict[Platform, Path]
) -> None:
    manifest = json.loads((project / "package.json").read_text())
    if manifest.setdefault("version", build.version) != build.version:
        raise SystemExit(f"{project}/package.json: set the version to {build.version}, as in Cargo.toml")
    for key in ("scripts", "devDependencies", "files"):
        manifest.pop(key, None)
    files = files | {"package.json": manifest, "LICENSE": REPOSITORY / "LICENSE"}
    for platform, binary in binaries.items():
        name = f"@quorate/{kind}-{platform.name}"
        manifest.setdefault("optionalDependencies", {})[name] = build.version
        manifest.setdefault("bundleDependencies", []).append(name)
        files[f"node_modules/{name}/{binary_name}"] = binary
        files[f"node_modules/{name}/LICENSE"] = REPOSITORY / "LICENSE"
        files[f"node_modules/{name}/package.json"] = {
            "name": name,
            "version": build.version,
            "description": f"The binary of {manifest['name']} for {platform.name}",
            "license": manifest["license"],
            "main": binary_name,
            "os": [platform.os],
            "cpu": [platform.cpu],
            **({"libc": [platform.libc]} if platform.libc else {}),
        }

    # Not `npm pack`: it always compresses at the highest level, which is slow for debug binaries.
    tarball = build.out / f"{manifest['name']}-{build.version}.tgz"
    with (
        gzip.GzipFile(tarball, "wb", compresslevel=0 if build.quick else 9, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as tar,
    ):
        for name, source in sorted(files.items()):
            content = source.read_bytes() if isinstance(source, Path) else f"{json.dumps(source, indent=2)}\n".encode()
            entry = tarfile.TarInfo(f"package/{name}")
            entry.size, entry.mtime = len(content), MTIME
            entry.mode = 0o755 if name == "launcher.sh" or source in binaries.values() else 0o644
            tar.addfile(entry, io.BytesIO(content))
