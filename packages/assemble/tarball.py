"""Writes a directory as a reproducible .tar.gz."""

import gzip
import os
import tarfile
from pathlib import Path

from .build import Build

#: The modification time of packaged files. 2000-01-01 by default: make and tar warn about a time of zero.
TIMESTAMP = int(os.environ.get("SOURCE_DATE_EPOCH", 946684800))


def write_tarball(build: Build, directory: Path) -> None:
    """Writes NAME.tar.gz to `build.out`, with the directory NAME as its one top-level entry."""

    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = "root"
        entry.mtime = TIMESTAMP
        entry.mode = 0o755 if entry.mode & 0o100 else 0o644
        return entry

    path = build.out / f"{directory.name}.tar.gz"
    with (
        gzip.GzipFile(path, "wb", compresslevel=0 if build.quick else 9, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as archive,
    ):
        archive.add(directory, directory.name, filter=normalize)
