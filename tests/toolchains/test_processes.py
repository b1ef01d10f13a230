"""How registered servers start and end under NestJS, PM2, signal-exit, SO_REUSEPORT and as process 1."""

import contextlib
import os
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

import pytest
from servers import TIMEOUT, fetch, run


@contextlib.contextmanager
def node(project, *arguments, **options):
    with subprocess.Popen(
        ["node", *arguments], cwd=project.directory, env=project.env, text=True, **options
    ) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def no_call_fails(project):
    with node(project, "caller.mjs", stdin=subprocess.PIPE, stdout=subprocess.PIPE) as caller:
        assert caller.stdout.readline() == "echoed\n"
        yield
        assert caller.communicate(timeout=TIMEOUT)[0] == "echoed\n"


@pytest.fixture(scope="module")
def nest(installed):
    options = "--module", "nodenext", "--types", "node", "--strict", "--experimentalDecorators", "--skipLibCheck"
    run("node", "node_modules/typescript/bin/tsc", *options, "nest.mts", cwd=installed, timeout=None)
    return "nest.mjs"


@pytest.mark.parametrize("platform", ["express", "fastify"])
@pytest.mark.parametrize(
    ("hooks", "number"), [("", signal.SIGTERM), ("hooks", signal.SIGTERM), ("hooks", signal.SIGINT)]
)
def test_nest(project, nest, platform, hooks, number):
    program = project.start("node", nest, platform, hooks)
    (instance,) = project.listed(1)
    assert fetch(f"http://{instance['address']}/") == (200, "in stock")
    program.process.send_signal(number)
    assert program.process.wait(TIMEOUT) == -number
    assert program.output() == (
        "instances at onModuleDestroy: 0\nstill held at onApplicationShutdown\n" if hooks else ""
    )
    project.assert_released()


@pytest.mark.parametrize("delay", [0, 4000])
def test_terminus(project, delay):
    program = project.start("node", "terminus.cjs", delay)
    project.listed(1)
    assert program.stop() == -signal.SIGTERM
    assert program.output() == "served\ncleaned up\n"
    project.assert_released()


def test_a_rolling_restart_of_two_hosts_fails_no_call(project):
    hosts = [project.start("node", "provider.cjs") for _ in range(2)]
    project.listed(2)
    with no_call_fails(project):
        for host in hosts * 2:
            assert host.stop() == -signal.SIGTERM
            host.start()
            project.listed(2)


def test_pm2_reloads_scales_and_stops(project):
    # A short path, for PM2's sockets.
    with tempfile.TemporaryDirectory() as home:
        project.env |= {"PM2_HOME": home, "PM2_DISCRETE_MODE": "true", "PM2_DISABLE_VERSION_CHECK": "true"}
        # PM2's own limits do not hold on a busy machine.
        limits = "--kill-timeout=60000", "--listen-timeout=60000"
        try:
            project.run("pm2", "start", "provider.cjs", "--instances=1", *limits)
            project.listed(1)
            with no_call_fails(project):
                for count, *command in [
                    (1, "reload", "provider"),
                    (2, "scale", "provider", 2),
                    (2, "reload", "provider"),
                    (1, "scale", "provider", 1),
                ]:
                    project.run("pm2", *command)
                    pids = project.run("pm2", "pid", "provider").split()
                    assert {one["id"].split("#")[1] for one in project.listed(count)} == set(pids)
            project.run("pm2", "stop", "provider")
            project.assert_released()
        finally:
            project.run("pm2", "kill")


def test_signal_exit_sees_the_signal_after_the_drain(project):
    program = project.start("node", "provider.cjs", "signal-exit")
    project.listed(1)
    assert program.stop() == -signal.SIGTERM
    assert program.output() == "drained\nobserved SIGTERM\n"
    project.assert_released()


def test_process_1_ends(project):
    program = project.start("unshare", "--user", "--map-root-user", "--pid", "--kill-child", "node", "provider.cjs")
    project.listed(1)
    pid = program.process.pid
    os.kill(int(Path(f"/proc/{pid}/task/{pid}/children").read_text()), signal.SIGTERM)
    assert program.process.wait(TIMEOUT) == 128 + signal.SIGTERM
    project.assert_released()


def test_processes_that_reuse_a_port_are_workers(project):
    # The sockets are made here, because Node.js 20 has no `reusePort`.
    with (
        socket.create_server(("127.0.0.1", 0), reuse_port=True) as first,
        socket.create_server(first.getsockname(), reuse_port=True) as second,
        node(project, "provider.cjs", "inherit", stdin=first) as staying,
        node(project, "provider.cjs", "inherit", stdin=second) as leaving,
    ):
        project.listed(2)
        leaving.terminate()
        assert project.listed(1)[0]["id"] == f"127.0.0.1:{first.getsockname()[1]}#{staying.pid}"
