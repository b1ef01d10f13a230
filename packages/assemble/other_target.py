"""Writes the packages for macOS or musl in the release workflow, on a machine that can run that server."""

import argparse
from pathlib import Path

from . import c_archive, go_archive, maven, npm, server_archive, wheels
from .build import Build, require_console, workspace_version

TARGETS = [f"{arch}-{system}" for system in ("apple-darwin", "unknown-linux-musl") for arch in npm.CPUS]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m packages.assemble.other_target", description=__doc__)
    parser.add_argument("target", choices=TARGETS, help="the Rust target")
    parser.add_argument("binaries", type=Path, help="cargo's output directory")
    parser.add_argument("--out", type=Path, required=True, help="a new directory for the packages")
    options = parser.parse_args()
    if options.out.exists():
        parser.error(f"{options.out} exists; name a new directory")
    require_console(options.binaries / "quorate")
    options.out.mkdir(parents=True)
    build = Build(workspace_version(), binaries=(), glibc=None, quick=False, out=options.out.resolve())
    directory: Path = options.binaries.resolve()
    server = directory / "quorate"
    arch = options.target.partition("-")[0]

    if options.target.endswith("darwin"):
        # The version is the workflow's MACOSX_DEPLOYMENT_TARGET.
        name, extension, wheel_tag = f"macos-{arch}", "dylib", f"macosx_11_0_{arch.replace('aarch64', 'arm64')}"
        node = npm.Platform("darwin", npm.CPUS[arch], None, server, directory / "libquorate_node.dylib")
    else:
        name, extension, wheel_tag = f"linux-musl-{arch}", "so", f"musllinux_1_2_{arch}"
        node = npm.Platform("linux", npm.CPUS[arch], "musl", server, directory / "libquorate_node.so")

    npm.pack(build, [node])
    # The tarballs for glibc have these names.
    for tarball in list(build.out.glob("*.tgz")):
        tarball.rename(tarball.with_name(f"{tarball.stem}-{name}.tgz"))
    wheels.sdk_wheel(build, wheel_tag, directory / f"lib_quorate.{extension}")
    wheels.server_wheel(build, wheel_tag, server)
    c_archive.write_archive(build, name, directory / "libquorate_c.a")
    go_name = f"quorate-go-{build.version}-{name}"
    go_archive.write_archive(build, go_name, node.os, {arch: directory / "libquorate_c.a"}, node.libc)
    maven.write_native_jar(build, name, directory / f"libquorate_jvm.{extension}")
    server_archive.write_archive(build, name, server, [str(server)])


if __name__ == "__main__":
    main()
