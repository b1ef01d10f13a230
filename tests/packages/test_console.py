"""Every package of the server has the web console and its licence notices."""

import platform
import shutil
import subprocess
import sys

import pytest
from native import assert_serves_console, serving

ARCH = platform.machine()


@pytest.mark.parametrize(
    "pattern", [f"quorate_server-*{ARCH}.whl", "quorate-server-[0-9]*.tgz", f"quorate-[0-9]*-linux-{ARCH}.tar.gz"]
)
def test_a_packaged_server_serves_the_console(artifact, pattern, tmp_path):
    shutil.unpack_archive(artifact(pattern), tmp_path, "zip" if pattern.endswith(".whl") else "gztar")
    machine = {"x86_64": 62, "aarch64": 183}[ARCH]
    (server,) = [path for path in tmp_path.rglob("quorate") if path.is_file() and elf_machine(path) == machine]
    server.chmod(0o755)
    with serving([server], tmp_path) as address:
        assert_serves_console(address)


def elf_machine(path):
    with path.open("rb") as file:
        header = file.read(20)
    return header.startswith(b"\x7fELF") and header[18]


def test_no_package_is_made_from_a_server_without_the_console(repository, tmp_path):
    (tmp_path / "quorate").write_bytes(b"\x7fELF")
    command = [sys.executable, "-m", "packages.assemble", "--out", tmp_path / "dist", f"{ARCH}={tmp_path}"]
    done = subprocess.run(command, cwd=repository, capture_output=True, text=True)
    assert done.returncode == 1 and "without the web console" in done.stderr
    assert not (tmp_path / "dist").exists()
