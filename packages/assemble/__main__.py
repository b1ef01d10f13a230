"""Writes all packages and their checksums to a directory."""

import argparse
import hashlib
import shutil
import tempfile
from pathlib import Path

from . import c_archive, chart, go_archive, image, linux_packages, maven, npm, server_archive, wheels
from .build import Binaries, Build, require_console, workspace_version

KINDS = {
    "wheels": wheels.assemble,
    "npm": npm.assemble,
    "c_archive": c_archive.assemble,
    "maven": maven.assemble,
    "go_archive": go_archive.assemble,
    "server_archive": server_archive.assemble,
    "linux_packages": linux_packages.assemble,
    "image": image.assemble,
    "chart": chart.assemble,
}


def binaries(text: str) -> Binaries:
    arch, _, directory = text.partition("=")
    if arch not in ("x86_64", "aarch64") or not Path(directory, "quorate").is_file():
        raise argparse.ArgumentTypeError(f"{text!r}: expected x86_64=DIR or aarch64=DIR, with the binaries in DIR")
    return Binaries(arch, Path(directory).resolve())


def write_checksums(directory: Path) -> None:
    """Writes SHA256SUMS in the format of `sha256sum`, and prints each file's size."""
    lines = []
    for path in sorted(directory.iterdir()):
        lines.append(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n")
        print(f"{path.stat().st_size / 1e6:7.2f} MB  {path.name}")
    (directory / "SHA256SUMS").write_text("".join(lines))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m packages.assemble", description=__doc__)
    parser.add_argument("binaries", nargs="+", type=binaries, metavar="ARCH=DIR", help="compiled binaries")
    parser.add_argument("--out", type=Path, required=True, help="directory for the packages; it is replaced")
    parser.add_argument("--glibc", metavar="VERSION", help="the glibc that the binaries were linked for")
    parser.add_argument("--quick", action="store_true", help="only the packages that need no extra tools")
    parser.add_argument("--only", action="append", choices=KINDS, help="only this kind of package")
    options = parser.parse_args()
    out: Path = options.out.resolve()
    if out.exists() and any(out.iterdir()) and not (out / "SHA256SUMS").exists():
        parser.error(f"{out} has files that this command did not write; name another directory")

    for each in options.binaries:
        require_console(each.server)

    # The previous packages stay until all new ones exist.
    out.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=out.parent, prefix=f".{out.name}-") as scratch:
        build = Build(workspace_version(), tuple(options.binaries), options.glibc, options.quick, Path(scratch, "out"))
        build.out.mkdir()
        for kind in options.only or KINDS:
            KINDS[kind](build)
        write_checksums(build.out)
        if out.exists():
            shutil.rmtree(out)
        build.out.rename(out)


if __name__ == "__main__":
    main()
