"""The Python packages: the wheels of quorate-sdk and quorate-server, and the SDK's sdist.

maturin supplies the metadata from each pyproject.toml, so these wheels match one that pip builds from source.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from . import notices
from .build import REPOSITORY, Build
from .tarball import TIMESTAMP

SDK = REPOSITORY / "bindings/python"
SERVER = REPOSITORY / "packages/python"
# The oldest Python of the stable ABI, as in pyo3's `abi3-py310` feature.
SDK_ABI = "cp310-abi3"


def assemble(build: Build) -> None:
    pin = f'"quorate-server=={build.version}"'
    if pin not in (SDK / "pyproject.toml").read_text():
        raise SystemExit(f"{SDK}/pyproject.toml: set the extra `server` to [{pin}], the version in Cargo.toml")
    for binaries in build.binaries:
        # A debug build needs this machine's glibc, so it must not claim to be portable.
        system = f"manylinux_{build.glibc.replace('.', '_')}" if build.glibc else "linux"
        sdk_wheel(build, f"{system}_{binaries.arch}", binaries.python_module)
        server_wheel(build, f"{system}_{binaries.arch}", binaries.server)
    if not build.quick:
        _run(SDK, "maturin", "sdist", "--out", build.out)


def sdk_wheel(build: Build, platform: str, module: Path) -> None:
    _wheel(build, SDK, SDK / "python/quorate", f"{SDK_ABI}-{platform}", module, "quorate/_quorate.abi3.so")


def server_wheel(build: Build, platform: str, server: Path) -> None:
    script = f"quorate_server-{build.version}.data/scripts/quorate"
    _wheel(build, SERVER, SERVER / "quorate_server", f"py3-none-{platform}", server, script)


def _wheel(build: Build, project: Path, package: Path, tag: str, binary: Path, binary_name: str) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(scratch)
        _run(project, "maturin", "pep517", "write-dist-info", "--metadata-directory", root, "-i", sys.executable)
        (info,) = root.glob("*.dist-info")
        # `pip install --platform manylinux2014_ARCH` matches only the older name of that platform.
        tags = "".join(f"Tag: {each}\n" for each in sorted({tag, tag.replace("manylinux_2_17", "manylinux2014")}))
        (info / "WHEEL").write_text(f"Wheel-Version: 1.0\nGenerator: quorate\nRoot-Is-Purelib: false\n{tags}")
        notices.write(info / "licenses", "quorate-python" if project == SDK else "quorate-server")
        shutil.copytree(package, root / package.name, ignore=shutil.ignore_patterns("__pycache__", "*.so", "_sync*.py"))
        if project == SDK:
            _run(SDK, "generate_blocking", root / package.name)
        (root / binary_name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(binary, root / binary_name)
        for path in root.rglob("*"):
            path.chmod(0o755 if path.is_dir() or path == root / binary_name else 0o644)
        _run(project, "wheel", "pack", root, "--dest-dir", build.out)


def _run(directory: Path, module: str, *arguments: str | Path) -> None:
    """Runs a tool of this Python environment, and shows its output only if it fails."""
    command = [sys.executable, "-m", module, *map(str, arguments)]
    environment = os.environ | {"SOURCE_DATE_EPOCH": str(TIMESTAMP)}
    result = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True)
    if result.returncode != 0:
        raise SystemExit(f"{' '.join(command)} failed in {directory}:\n{result.stdout}{result.stderr}")
