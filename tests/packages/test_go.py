"""The Go archive: the README's commands and programs work in an empty module, without the C SDK or pkg-config."""

import re
import shutil

import pytest
from native import exported
from sdk_user import REPOSITORY, User

README = REPOSITORY / "bindings/go/README.md"
#: Seconds for a build with an empty cache.
BUILD = 900

pytestmark = pytest.mark.full


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", README.read_text(), re.M | re.S)


@pytest.fixture
def user(tmp_path, user_environment, artifact):
    """A user with a new module, who has followed the README's installation."""
    directory = tmp_path / "my project"
    directory.mkdir()
    user = User(directory, user_environment | {"PKG_CONFIG": "false"})
    user.run("go", "mod", "init", "example")
    dist = artifact("quorate-go-*.tar.gz").parent
    user.run("sh", "-ec", blocks("sh")[0].replace("/path/to/dist", '"$DIST"'), DIST=str(dist))
    return user


@pytest.fixture
def sdk(user):
    (directory,) = user.directory.glob("quorate-go-*")
    return directory


def test_the_readme_example_builds_offline_from_a_vendor_directory(user, sdk, packaged_server):
    user.environment["GOPROXY"] = "off"
    with user.first_example(README, "go", "main.go", [packaged_server]) as check:
        user.run("go", "mod", "tidy")
        user.run("go", "mod", "vendor")
        shutil.rmtree(sdk)
        user.run("go", "build", timeout=BUILD)
        check(user.run("./example"))
    assert "libquorate" not in user.run("ldd", "example")


def test_the_static_libraries_export_only_the_api(sdk):
    api = (REPOSITORY / "bindings/c/quorate.symbols").read_text().split()
    libraries = list(sdk.glob("*.a"))
    assert libraries and all(exported(library) == api for library in libraries)


def test_the_http_and_grpc_packages_build(user):
    user.run("sh", "-ec", blocks("sh")[1])
    (user.directory / "grpc.go").write_text(next(code for code in blocks("go") if "quorategrpc" in code))
    (user.directory / "main.go").write_text('package main\nimport _ "quorate.io/quorate/quoratehttp"\nfunc main() {}\n')
    user.run("go", "mod", "tidy", timeout=BUILD)
    user.run("go", "run", ".", timeout=BUILD)


def test_a_build_without_cgo_has_one_error_that_says_why(user):
    output = user.run("go", "build", "quorate.io/quorate", status=1, timeout=BUILD, CGO_ENABLED="0")
    (error,) = (line for line in output.splitlines() if ".go:" in line)
    assert "quorate needs cgo" in error


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [("#cgo linux,", "#cgo freebsd,"), ("__GLIBC__", "__ANOTHER_LIBC__")],
    ids=["system", "libc"],
)
def test_a_build_for_another_platform_names_the_supported_ones(user, sdk, ours, theirs):
    """A build for another platform needs its C compiler, so the archive is changed to be for one instead."""
    link = sdk / "link.go"
    link.write_text(link.read_text().replace(ours, theirs))
    output = user.run("go", "build", "quorate.io/quorate", status=1, timeout=BUILD)
    assert re.search(r"error: .*library only for linux/\w+.* with glibc; use bindings/go", output), output
