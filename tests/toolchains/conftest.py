"""A copy of `project` outside the checkout, with its tools and the npm packages in QUORATE_DIST installed."""

import json
import os
import shutil
from pathlib import Path

import pytest
from servers import Program, run, until

#: Seconds for an installation or a build, on a busy machine.
BUILD_TIMEOUT = 500


@pytest.fixture(scope="session")
def installed(tmp_path_factory):
    directory = shutil.copytree(Path(__file__).with_name("project"), tmp_path_factory.mktemp("node") / "project")
    packages = Path(os.environ["QUORATE_DIST"]).glob("quorate-*.tgz")
    flags = "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline"
    run("npm", "install", *flags, *packages, cwd=directory, timeout=BUILD_TIMEOUT)
    return directory


class Project:
    """Runs the project's programs against a server of their own."""

    def __init__(self, directory, servers):
        self.directory, self.servers = directory, servers
        self.server = servers.start("serve")
        self.env = os.environ | {
            "PATH": f"{directory}/node_modules/.bin:{os.environ['PATH']}",
            "QUORATE_ENDPOINTS": self.server.url,
            "QUORATE_TEST_CLOSE_TIMEOUT_SECONDS": "600",
            "NEXT_TELEMETRY_DISABLED": "1",
            "NEXT_IGNORE_INCORRECT_LOCKFILE": "1",
        }
        self.started = 0

    def run(self, *command, fails=False):
        done = run(*command, cwd=self.directory, env=self.env, check=False, timeout=BUILD_TIMEOUT)
        output = done.stdout + done.stderr
        assert bool(done.returncode) == fails, output
        return output

    def start(self, *command, **env):
        self.started += 1
        program = Program(command, self.servers.directory / f"program-{self.started}.log", self.env | env)
        program.cwd = self.directory
        return self.servers.own(program).start()

    def instances(self):
        return json.loads(self.server.http("/v1/services/shop")[1]).get("instances", [])

    def listed(self, count):
        until(f"{count} instances", lambda: len(self.instances()) == count)
        return self.instances()

    def assert_released(self):
        """The programs' locks and instances have a TTL of an hour."""
        self.run("quorate", "lock", "held", "--", "true")
        self.listed(0)


@pytest.fixture
def project(installed, servers):
    return Project(installed, servers)
