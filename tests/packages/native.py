"""What the tests of the server binary and of the C and Rust SDKs share: commands, archives and a running server."""

import contextlib
import os
import re
import subprocess
import urllib.request

import pytest
from servers import temporary_servers


def require_arch(arch):
    """Skips the test unless the packages were built for this architecture."""
    if arch not in os.environ["QUORATE_ARCHES"].split():
        pytest.skip(f"ARCHES does not have {arch}")


def run(*command, timeout=300, **options):
    """Runs a command that must succeed, and returns its standard output."""
    result = subprocess.run(command, capture_output=True, text=True, timeout=timeout, **options)
    assert result.returncode == 0, f"{command}: exit status {result.returncode}\n{result.stdout}{result.stderr}"
    return result.stdout


def unpack(archive, directory):
    """Unpacks an archive into a new directory, and returns the archive's one top-level directory."""
    directory.mkdir(exist_ok=True)
    run("tar", "-xf", archive, "-C", directory)
    (top,) = directory.iterdir()
    return top


@contextlib.contextmanager
def serving(command, directory):
    """Runs a server with its data in `directory`, and yields its address. It is killed at the end."""
    with temporary_servers() as servers:
        server = servers.member("serve", binary=command, data=directory / "data")
        server.inherited = {}
        yield server.start().wait().client


def assert_serves_console(address):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for path, text in [("", b'<script type="module"'), ("licenses.txt", b"\nreact-dom ")]:
        with opener.open(f"http://{address}/ui/{path}", timeout=60) as response:
            assert text in response.read()


def readme_block(readme, language, address="127.0.0.1:2379"):
    """The first code block in a language, for the server at this address."""
    return re.search(rf"^```{language}\n(.*?)^```", readme.read_text(), re.M | re.S)[1].replace(
        "127.0.0.1:2379", address
    )


def assert_example_ran(output):
    assert re.fullmatch(r"calling 127\.0\.0\.1:8080\nfencing token \d+\n", output), output


def exported(archive):
    """The global symbols of a static library of any architecture, sorted."""
    return sorted(re.findall(r"^\t(\S+)$", run("readelf", "--archive-index", archive), re.M))


def write_static_library(path):
    """Writes a small stand-in for cargo's archive, with one function of the API and one other."""
    source = path.with_name("stand-in.c")
    source.write_text("void other(void) {} void quorate_version(void) { other(); }")
    run("cc", "-c", source, "-o", source.with_suffix(".o"))
    run("ar", "rcs", path, source.with_suffix(".o"))
