"""The C library's archive and `make install`: the README's example links both ways and runs."""

import os
import platform
import subprocess

import pytest
from native import assert_example_ran, exported, readme_block, run, serving, unpack, write_static_library

HOST = platform.machine()


@pytest.fixture(scope="module")
def unpacked(artifact, tmp_path_factory):
    return unpack(artifact(f"libquorate-*-linux-{HOST}.tar.gz"), tmp_path_factory.mktemp("libquorate"))


@pytest.fixture(scope="module")
def example(packaged_server, repository, tmp_path_factory):
    """The README's program, for a packaged server that is running."""
    directory = tmp_path_factory.mktemp("server")
    with serving([packaged_server], directory) as address:
        source = directory / "example.c"
        source.write_text(readme_block(repository / "bindings/c/README.md", "c", address))
        yield source


@pytest.fixture
def shell(user_environment, tmp_path):
    """Runs a script of a user who has no Rust, and returns its output."""
    environment = {name: value for name, value in user_environment.items() if name != "LD_LIBRARY_PATH"}
    return lambda script, *arguments: run("sh", "-ec", script, "sh", *arguments, env=environment, cwd=tmp_path)


def files(top):
    return {str(path.relative_to(top)) for path in top.rglob("*") if not path.is_dir()}


def test_the_unpacked_archive_links_in_place(unpacked, example, shell):
    script = 'export PKG_CONFIG_PATH="$1/lib/pkgconfig"; cc "$2" $(pkg-config --cflags --libs quorate); ./a.out'
    assert_example_ran(shell(script, unpacked, example))
    version = shell('PKG_CONFIG_PATH="$1/lib/pkgconfig" pkg-config --modversion quorate', unpacked).strip()
    assert unpacked.name == f"libquorate-{version}-linux-{HOST}"
    assert "Apache License" in (unpacked / "LICENSE").read_text()
    assert "\ntokio " in (unpacked / "THIRD-PARTY-NOTICES").read_text()


@pytest.mark.parametrize(("option", "package"), [("-static", "--static quorate"), ("-static-pie", "quorate-static")])
def test_a_fully_static_program_links_and_runs(unpacked, example, shell, option, package):
    script = """export PKG_CONFIG_PATH="$1/lib/pkgconfig"
        cc $3 "$2" $(pkg-config --cflags --libs $4); ./a.out"""
    assert_example_ran(shell(script, unpacked, example, option, package))


def test_the_static_library_exports_only_the_api(unpacked, repository):
    assert exported(unpacked / "lib/libquorate.a") == (repository / "bindings/c/quorate.symbols").read_text().split()


def test_a_program_runs_after_make_install(unpacked, example, shell, tmp_path):
    # The prefix as zsh passes it, with the tilde unexpanded. Make escapes nothing, and pkg-config escapes the space.
    script = """export HOME="$PWD/my home"; umask 077
        make -s -C "$1" install 'PREFIX=~/.local/' LIBDIR=lib64 >/dev/null
        export PKG_CONFIG_PATH="$HOME/.local/lib64/pkgconfig"
        eval "cc '$2' $(pkg-config --cflags --libs quorate)"; ./a.out; ldd a.out >libraries"""
    assert_example_ran(shell(script, unpacked, example))
    prefix = tmp_path / "my home/.local"
    assert f"{prefix}/lib64/libquorate.so." in (tmp_path / "libraries").read_text()
    assert all(path.stat().st_mode & 0o044 == 0o044 for path in prefix.rglob("*"))


def test_the_source_tree_installs_the_same_files(repository, unpacked, shell, tmp_path):
    """As under sudo, without cargo: what was compiled before is installed."""
    (tmp_path / "release").mkdir()
    (tmp_path / "release/libquorate_c.so").write_text("so")
    write_static_library(tmp_path / "release/libquorate_c.a")
    install = 'make -C "$1" install PREFIX=/usr LIBDIR=/usr/lib DESTDIR="$PWD/staged" CARGO_TARGET_DIR="$PWD"'
    shell(install, repository / "bindings/c")
    staged = tmp_path / "staged/usr"
    assert files(staged) == {name for name in files(unpacked) if name.startswith(("include/", "lib/", "share/"))}
    assert (staged / "lib/libquorate.so").read_text() == "so"
    described = (staged / "lib/pkgconfig/quorate.pc").read_text()
    assert described.startswith("prefix=/usr\n") and "rpath" not in described


@pytest.mark.parametrize(
    ("setting", "message"),
    [("PREFIX=local", "not an absolute path"), ("LIBDIR=/elsewhere", "not below PREFIX=/usr/local")],
)
def test_a_wrong_directory_installs_nothing(unpacked, user_environment, tmp_path, setting, message):
    command = ["make", "-C", unpacked, "install", f"DESTDIR={tmp_path}/", setting]
    result = subprocess.run(command, env=user_environment, capture_output=True, text=True)
    assert result.returncode != 0 and message in result.stderr
    assert not os.listdir(tmp_path)


@pytest.mark.full
def test_the_default_prefix_needs_no_flags(unpacked, example, shell):
    """In a mount namespace, with an empty /usr/local and a loader cache of its own."""
    script = """
        for directory in /usr/local /etc /var/cache; do mount -t tmpfs tmpfs $directory; done
        echo /usr/local/lib >/etc/ld.so.conf
        make -s -C "$1" install >/dev/null
        gcc "$2" -lquorate; ./a.out"""
    assert_example_ran(shell('unshare --map-root-user --mount sh -ec "$@"', script, "sh", unpacked, example))


@pytest.mark.full
@pytest.mark.parametrize("target", ["quorate", "quorate-static"])
def test_cmake_finds_the_unpacked_archive(unpacked, example, shell, tool, tmp_path, target):
    version = unpacked.name.split("-")[1]
    (tmp_path / "CMakeLists.txt").write_text(f"""
        cmake_minimum_required(VERSION 3.16)
        project(example C)
        find_package(quorate {version} REQUIRED)
        add_executable(example {example})
        target_link_libraries(example quorate::{target})""")
    shell('"$1" -B build -DCMAKE_PREFIX_PATH="$2"; "$1" --build build', tool("cmake"), unpacked)
    assert_example_ran(shell("build/example"))
    assert ("libquorate.so" in shell("ldd build/example")) == (target == "quorate")
