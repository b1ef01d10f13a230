"""What is compiled instead of packaged: `cargo install`, the Rust SDK's crates, and the code for macOS.

These tests build with the dev profile, and keep their dependencies in target/. Those that use git see only commits.
"""

import os
import re
import sys
import tarfile
from pathlib import Path

import pytest
from native import assert_example_ran, assert_serves_console, readme_block, run, serving, unpack

pytestmark = pytest.mark.full

SDK_CRATES = ["quorate-types", "quorate-proto", "quorate-balance", "quorate-policy", "quorate-timetable"]
SDK_CRATES += ["quorate-partition", "quorate-yaml", "quorate-tls", "quorate"]


@pytest.fixture(scope="module")
def target(repository):
    return repository / "target/from-source"


@pytest.fixture
def cargo(target, repository):
    def cargo(*arguments, cwd=repository, program="cargo", **variables):
        settings = {"CARGO_TARGET_DIR": str(target), "CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
        return run(
            program, *arguments, cwd=cwd, env=os.environ | settings | {"MAKEFLAGS": ""} | variables, timeout=3600
        )

    return cargo


def test_cargo_install_gives_the_server(cargo, repository, tmp_path):
    cargo("install", "--locked", "--git", repository.as_uri(), "quorate-server", "--debug", "--root", ".", cwd=tmp_path)
    assert os.listdir(tmp_path / "bin") == ["quorate"]
    quorate = tmp_path / "bin/quorate"
    with serving([quorate], tmp_path) as address:
        run(quorate, "put", "greeting", "hello", "--endpoints", address)
        assert "hello" in run(quorate, "get", "greeting", "--endpoints", address).split()
        assert_serves_console(address)


def test_the_sdk_crates_pass_cargo_package(cargo, target, tmp_path):
    # Cargo takes a crate that it has verified in one target directory for immutable, so each run gets its own. Only
    # the compiled dependencies are shared.
    (target / "debug").mkdir(parents=True, exist_ok=True)
    (tmp_path / "debug").symlink_to(target / "debug")
    packages = [f"--package={name}" for name in SDK_CRATES]
    cargo("package", "--locked", "--allow-dirty", "--all-features", *packages, CARGO_TARGET_DIR=str(tmp_path))
    crates = list(tmp_path.glob("package/*.crate"))
    assert len(crates) == len(SDK_CRATES)
    for crate in crates:
        with tarfile.open(crate) as archive:
            assert b"Apache License" in archive.extractfile(f"{crate.stem}/LICENSE").read()
            assert b'readme = "README.md"' in archive.extractfile(f"{crate.stem}/Cargo.toml").read()


def test_the_rust_example_builds_from_git(cargo, artifact, repository, tmp_path):
    """With the README's dependencies, and so with their newest versions instead of those in Cargo.lock."""
    readme = repository / "core/client/README.md"
    dependencies, found = re.subn(r'git = ".*?"', f'git = "{repository.as_uri()}"', readme_block(readme, "toml"))
    assert found == 1
    (tmp_path / "Cargo.toml").write_text(f'[package]\nname = "example"\nedition = "2024"\n{dependencies}')
    (tmp_path / "src").mkdir()
    server = unpack(artifact("quorate-*-linux-x86_64.tar.gz"), tmp_path / "server") / "bin/quorate"
    with serving([server], tmp_path) as address:
        (tmp_path / "src/main.rs").write_text(readme_block(readme, "rust", address))
        assert_example_ran(cargo("run", cwd=tmp_path))


def test_the_server_and_the_sdks_compile_for_macos(cargo, repository):
    """Nothing is linked or run. zig compiles ring's C. jemalloc is left out, because it needs Apple's SDK."""
    packages = [
        f"--package={name}" for name in ("quorate-server", "quorate", "quorate-c", "quorate-node", "quorate-python")
    ]
    cargo(
        *("check", "--locked", "--target=aarch64-apple-darwin", "--no-default-features", *packages),
        "--features=quorate/reqwest,quorate/tonic,quorate/tower",
        program="cargo-zigbuild",
        PATH=f"{Path(os.environ['QUORATE_TOOLS'], 'bin')}:{Path(sys.executable).parent}:{os.environ['PATH']}",
        CARGO_TARGET_DIR=str(repository / "target/macos"),
        RUSTFLAGS="-Dwarnings",
        PYO3_NO_PYTHON="1",
    )
