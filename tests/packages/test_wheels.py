"""The wheels, installed into a new virtual environment: the SDK, the server, and the pytest fixtures."""

import os
import platform
import signal
import sys
import tarfile
import zipfile

import pytest
from native import require_arch
from sdk_user import PYTHON_README, REPOSITORY, User

INSTALL = ("install", "--no-index", "--find-links", "dist", "quorate-sdk[server]")


@pytest.fixture(scope="module")
def user(tmp_path_factory, user_environment):
    user = User(tmp_path_factory.mktemp("wheels"), user_environment)
    (user.directory / "dist").symlink_to(os.environ["QUORATE_DIST"])
    user.create_venv()
    user.pip(*INSTALL)
    return user


def run_pytest(user, *arguments, before="", **options):
    """Runs this environment's pytest on the user's packages. The server is not on the PATH."""
    program = f"{before}\nimport pytest; raise SystemExit(pytest.main())"
    command = (sys.executable, "-c", program, "-Werror", "-pno:anyio", *arguments)
    return user.run(*command, PYTHONPATH=str(user.site_packages), PATH="/usr/bin:/bin", **options)


def test_the_readme_shows_the_tested_command():
    assert f"pip {' '.join(INSTALL[:-1])} '{INSTALL[-1]}'" in PYTHON_README.read_text()


@pytest.mark.parametrize("page", [REPOSITORY / "README.md", PYTHON_README], ids=["project", "python"])
def test_the_readme_example_runs_against_the_packaged_server(user, page):
    user.run_first_example(page, ["python"], ["quorate"])


def test_the_fixtures_give_each_test_an_empty_server(user):
    user.save_example(PYTHON_README, "test_shop.py")
    (user.directory / "test_more.py").write_text(
        "from test_shop import test_greeting as test_again\ndef test_fails(quorate_server): assert False\n"
    )
    output = run_pytest(user, "test_shop.py", "test_more.py", status=1)
    assert "1 failed, 3 passed" in output
    assert "ready to serve client requests" in output
    assert not user.leftovers()


def test_the_sandbox_reaches_clients_that_are_made_at_import(user):
    with user.sandbox_suite() as variables:
        run_pytest(user, "suite/test_app.py", "suite/cases.py", **variables)


def test_the_sandbox_does_not_start_after_a_client(user):
    program = "import quorate, quorate_server.sandbox as late; client = quorate.Client(); late.Sandbox()"
    with user.sandbox_suite() as variables:
        output = user.run("python", "-c", program, status=1, QUORATE_ENDPOINTS=variables["REAL_CLUSTER"])
    assert "client is already open" in output


def test_the_plugin_leaves_other_tests_alone(user):
    (user.directory / "test_other.py").write_text(
        "import sys\n"
        "def test_it():\n"
        "    assert 'quorate_server.pytest_plugin' in sys.modules and 'quorate' not in sys.modules\n"
    )
    # pytest warns about a plugin's package that is imported before it starts.
    run_pytest(user, "test_other.py", before="import quorate_server")


def test_the_context_manager_ignores_the_variables_of_a_real_cluster(user):
    user.save_example(PYTHON_README, "throwaway.py")
    user.run("python", "-Werror", "throwaway.py", QUORATE_CONFIG="missing.toml", QUORATE_DATA_DIR="real")
    assert not (user.directory / "real").exists()
    assert not user.leftovers()


def test_a_failed_start_is_explained_and_leaves_nothing(user):
    program = """if True:
        import quorate_server, socket
        silent = socket.create_server(("127.0.0.1", 0))
        join = ["--join", f"127.0.0.1:{silent.getsockname()[1]}"]
        for flags, timeout in [(["--quota", "much"], 60), (join, 0.05), ([["--quota"]], 1), ([], float("nan"))]:
            try:
                quorate_server.Server(*flags, timeout=timeout)
            except Exception as error:
                print(type(error).__name__, error)
    """
    output = user.run("python", "-c", program)
    assert "ServerStartError quorate serve exited with status 2" in output
    assert "much" in output
    assert "ServerStartError quorate serve was not ready within the timeout of 0.05 s" in output
    assert "TypeError pass each flag as a string" in output
    assert "ValueError timeout must be" in output
    assert not user.leftovers()


@pytest.mark.parametrize("kill", [os.kill, os.killpg])
def test_the_server_ends_with_a_killed_test_run(user, kill):
    # The first child leaves the `with` block. The second outlives its parent, as an orphaned pool worker does.
    program = """if True:
        import os, sys, quorate_server
        with quorate_server.Server() as server:
            if os.fork() == 0:
                sys.exit()
            os.wait()
            if os.fork() != 0:
                print(server.pid, flush=True)
            sys.stdin.read()
    """
    user.check_server_ends_with(lambda pid: kill(pid, signal.SIGKILL), "python", "-c", program)


@pytest.mark.parametrize("name", ["quorate_sdk", "quorate_server"])
def test_a_wheel_has_the_licence_and_claims_only_the_glibc_it_was_linked_for(user, artifact, name):
    path = artifact(f"{name}-*_{platform.machine()}.whl")
    with zipfile.ZipFile(path) as wheel:
        (licence,) = (each for each in wheel.namelist() if each.endswith(".dist-info/licenses/LICENSE"))
        assert wheel.read(licence) == (REPOSITORY / "LICENSE").read_bytes()
        assert b"\ntokio " in wheel.read(licence.replace("LICENSE", "THIRD-PARTY-NOTICES"))
    binary = "venv/bin/quorate" if name == "quorate_server" else user.site_packages / "quorate/_quorate.abi3.so"
    needs_newer_glibc = "GLIBC_2.28" in user.run("readelf", "--version-info", binary)
    assert ("manylinux" in path.name) != needs_newer_glibc


@pytest.mark.full
def test_the_server_is_found_after_an_installation_into_a_folder(user):
    user.pip(*INSTALL, "--target", "folder")
    program = "import quorate_server; quorate_server.Server().stop(); print(quorate_server.binary_path())"
    assert user.run(sys.executable, "-c", program, PYTHONPATH="folder") == f"{user.directory}/folder/bin/quorate\n"


@pytest.mark.full
@pytest.mark.parametrize("arch", ["x86_64", "aarch64"])
def test_the_wheels_keep_to_their_tags(user, artifact, arch):
    require_arch(arch)
    sdk = artifact(f"quorate_sdk-*-cp310-abi3-*manylinux_2_17_{arch}.whl")
    for wheel in (sdk, artifact(f"quorate_server-*-py3-none-*manylinux_2_17_{arch}.whl")):
        report = " ".join(user.run(sys.executable, "-m", "auditwheel", "show", wheel).split())
        assert f'consistent with the following platform tag: "manylinux_2_17_{arch}"' in report
    user.run(sys.executable, "-m", "abi3audit", "--strict", sdk)


@pytest.mark.full
def test_the_sdist_has_the_licence(artifact):
    with tarfile.open(artifact("quorate_sdk-*.tar.gz")) as sdist:
        licence = sdist.extractfile(f"{sdist.getnames()[0].split('/')[0]}/LICENSE")
        assert licence.read() == (REPOSITORY / "LICENSE").read_bytes()
