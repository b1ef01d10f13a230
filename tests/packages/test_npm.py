"""The npm tarballs, installed into a new project: the SDK, the server's launcher, and the test helper."""

import json
import os
import re
import signal

import pytest
from sdk_user import NODE_README, REPOSITORY, TIMEOUT, User

QUORATE = "node_modules/.bin/quorate"


@pytest.fixture(scope="module")
def user(tmp_path_factory, user_environment):
    user = User(tmp_path_factory.mktemp("npm"), user_environment)
    (user.directory / "dist").symlink_to(os.environ["QUORATE_DIST"])
    user.create_npm_project()
    # Offline with an empty cache, so that nothing can come from a registry.
    user.environment |= {"npm_config_offline": "true", "npm_config_cache": str(user.directory / "cache")}
    (command,) = re.findall(r"^npm install \./dist/.*", NODE_README.read_text(), re.MULTILINE)
    user.run(*command.split())
    return user


def node(program):
    return "node", "--input-type=module", "--eval", f"import {{ startServer }} from 'quorate-server';{program}"


def test_the_readme_example_runs_against_the_packaged_server(user):
    user.run_first_example(NODE_README, ["node"], [QUORATE])


@pytest.mark.parametrize("name", ["quorate", "quorate-server"])
def test_a_package_has_no_script_and_no_dependency(user, name):
    package = user.directory / "node_modules" / name
    manifest = json.loads((package / "package.json").read_text())
    assert not {"scripts", "dependencies", "optionalDependencies"} & manifest.keys()
    assert user.run(QUORATE, "--version").split()[1] == manifest["version"]
    assert (package / "LICENSE").read_bytes() == (REPOSITORY / "LICENSE").read_bytes()
    assert "\ntokio " in (package / "THIRD-PARTY-NOTICES").read_text()


def test_the_launcher_passes_on_signals_and_the_exit_status(user):
    assert "'no such command'" in user.run("npx", "quorate", "no such command", status=2)
    with user.serve(QUORATE) as (server, ready):
        assert ready["pid"] == server.pid
        server.terminate()
        assert server.wait(TIMEOUT) == 0


@pytest.mark.parametrize(
    ("binaries", "command", "status", "message"),
    [
        ("quorate/native/*.node", ("node", "--eval", "require('quorate')"), 1, r"addon for linux-\S+ .*npm run build"),
        ("quorate-server/linux-*", (QUORATE,), 127, r"no binary for linux-\S+ .*cargo"),
    ],
)
def test_a_missing_binary_is_named(user, binaries, command, status, message):
    hidden = {path: path.rename(f"{path}.hidden") for path in list(user.directory.glob(f"node_modules/{binaries}"))}
    try:
        assert re.search(message, user.run(*command, status=status))
    finally:
        for path, moved in hidden.items():
            moved.rename(path)


def test_the_helper_ignores_the_variables_of_a_real_cluster(user):
    user.save_example(NODE_README, "shop.test.mjs")
    output = user.run("node", "shop.test.mjs", QUORATE_CONFIG="missing.toml", QUORATE_DATA_DIR="real")
    assert "pass 1" in output
    assert not (user.directory / "real").exists()
    assert not user.leftovers()


def test_a_failed_start_is_explained_and_leaves_nothing(user):
    program = """
        const silent = (await import('node:net')).createServer((socket) => socket.unref()).listen(0, '127.0.0.1');
        await new Promise((resolve) => silent.once('listening', resolve));
        const flags = ['--join', `127.0.0.1:${silent.address().port}`];
        const report = (options) => startServer(options).catch((error) => console.log(String(error)));
        await report({ flags: ['--quota', 'much'] });
        await report({ flags, timeoutMs: 50 });
        await report({ flags, signal: AbortSignal.timeout(50) });
        await report({ flags: '--quota' });
        await report({ args: [] });
        await report({ timeoutMs: NaN });
        silent.close();
    """
    output = user.run(*node(program))
    for expected in [
        "ServerStartError: quorate serve exited with status 2",
        "much",
        "ServerStartError: quorate serve was not ready within the timeout of 50 ms",
        "AbortError",
        "TypeError: flags must be",
        "TypeError: unknown option 'args'",
        "RangeError: timeoutMs must be",
    ]:
        assert expected in output
    assert not user.leftovers()


@pytest.mark.parametrize(
    "kill",
    [lambda pid: os.killpg(pid, signal.SIGKILL), lambda pid: os.kill(pid, signal.SIGUSR2)],
    ids=["killed", "stop() forgotten"],
)
def test_the_server_ends_with_the_test_run(user, kill):
    program = """
        process.once('SIGUSR2', () => process.stdin.destroy());
        process.stdin.resume();
        console.log(String((await startServer()).pid));
    """
    user.check_server_ends_with(kill, *node(program))


def test_the_sandbox_reaches_clients_that_are_made_at_import(user):
    with user.sandbox_suite() as variables:
        user.run("node", "--test", "suite/app.test.mjs", "suite/cases.mjs", **variables)


def test_the_sandbox_does_not_start_after_a_client(user):
    program = "require('quorate-server').startSandbox(); new (require('quorate').Client)()"
    with user.sandbox_suite() as variables:
        output = user.run("node", "--eval", program, status=1, QUORATE_ENDPOINTS=variables["REAL_CLUSTER"])
    assert "client is already open" in output


def test_the_packages_have_types(user):
    (user.directory / "typed.mts").write_text("""
        import { Client } from 'quorate';
        import { startServer } from 'quorate-server';
        await using server = await startServer({ timeoutMs: 1000 });
        await using client = new Client(server.endpoint);
        // @ts-expect-error
        await startServer({ flags: 1 });
    """)
    tools = REPOSITORY / "bindings/node/node_modules"
    options = ("--noEmit", "--strict", "--module", "node20", "--typeRoots", tools / "@types")
    user.run(tools / ".bin/tsc", *options, "typed.mts")


def test_the_root_manifest_for_git_installations_mirrors_the_sdks():
    root = json.loads((REPOSITORY / "package.json").read_text().replace("bindings/node/", ""))
    sdk = json.loads((REPOSITORY / "bindings/node/package.json").read_text())
    for key in sdk.keys() - {"scripts", "devDependencies"}:
        assert root[key] == sdk[key], f"copy `{key}` from bindings/node/package.json to package.json"
