"""The server's tar archive: `bin`, `lib` and `share` to copy into /usr/local, and an example configuration."""

import tempfile
from pathlib import Path

from . import server_files
from .build import REPOSITORY, Build
from .tarball import write_tarball


def write_archive(build: Build, platform: str, server: Path, generator: list[str]) -> None:
    """Writes the archive for a platform such as `linux-x86_64`. `generator` runs a server binary on this machine."""
    with tempfile.TemporaryDirectory() as scratch:
        top = Path(scratch, f"quorate-{build.version}-{platform}")
        server_files.write_prefix(top, server, generator)
        server_files.copy(REPOSITORY / "LICENSE", top / "LICENSE")
        server_files.copy(server_files.CONFIGURATION, top / "etc/quorate/quorate.toml")
        server_files.copy(server_files.EDGE_CONFIGURATION, top / "etc/quorate/edge.toml")
        if platform.startswith("linux"):
            for unit in server_files.UNITS:
                text = unit.read_text().replace("=/usr/bin/", "=/usr/local/bin/")
                server_files.write(top / "lib/systemd/system" / unit.name, text.encode())
        write_tarball(build, top)


def assemble(build: Build) -> None:
    for binaries in build.binaries:
        write_archive(build, f"linux-{binaries.arch}", binaries.server, server_files.runnable_server(build))
