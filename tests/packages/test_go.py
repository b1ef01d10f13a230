"""The Go archive: the README's program builds in an empty module, with neither the C SDK nor pkg-config."""

import shutil

import pytest
from native import unpack
from sdk_user import REPOSITORY, User

README = REPOSITORY / "bindings/go/README.md"
MODULE = "quorate.io/quorate"

pytestmark = pytest.mark.full


@pytest.fixture
def sdk(artifact, tmp_path):
    return unpack(artifact("quorate-go-*.tar.gz"), tmp_path / "sdk")


@pytest.fixture
def user(tmp_path, user_environment, sdk):
    """A user with a new module that takes the SDK from the unpacked archive."""
    (tmp_path / "project").mkdir()
    user = User(tmp_path / "project", user_environment | {"PKG_CONFIG": "false"})
    user.run("go", "mod", "init", "example")
    user.run("go", "mod", "edit", f"-replace={MODULE}={sdk}", f"-replace={MODULE}/quorategrpc={sdk}/quorategrpc")
    return user


def test_the_readme_example_builds_from_a_vendor_directory(user, sdk, packaged_server):
    with user.first_example(README, "go", "main.go", [packaged_server]) as check:
        user.run("go", "mod", "tidy")
        user.run("go", "mod", "vendor")
        shutil.rmtree(sdk)
        user.run("go", "build", timeout=900)
        check(user.run("./example"))
    assert "libquorate" not in user.run("ldd", "example")


def test_the_http_and_grpc_packages_build(user):
    imports = "".join(f'import _ "{MODULE}/{name}"\n' for name in ("quoratehttp", "quorategrpc"))
    (user.directory / "main.go").write_text(f"package main\n{imports}func main() {{}}\n")
    user.run("go", "mod", "tidy", timeout=900)
    user.run("go", "run", ".", timeout=900)
