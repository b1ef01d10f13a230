"""A user of the SDKs' packages: a directory outside the checkout, and the commands that they run in it."""

import contextlib
import os
import select
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pages
from servers import temporary_servers, until

REPOSITORY = Path(__file__).resolve().parents[2]
PYTHON_README = REPOSITORY / "bindings/python/README.md"
NODE_README = REPOSITORY / "bindings/node/README.md"
TESTING_GUIDE = REPOSITORY / "docs/guides/testing.md"
#: Seconds for one step, on a busy machine.
TIMEOUT = 120


class User:
    def __init__(self, directory, environment):
        self.directory = directory
        self.temporary = directory / "tmp"
        self.temporary.mkdir()
        self.environment = environment | {"TMPDIR": str(self.temporary)}

    def run(self, *command, status=0, timeout=TIMEOUT, **variables):
        """Runs a command, checks its exit status, and returns its output and errors."""
        result = subprocess.run(
            command,
            cwd=self.directory,
            env=self.environment | variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=timeout,
        )
        assert result.returncode == status, result.stdout
        return result.stdout

    @contextlib.contextmanager
    def start(self, *command):
        """Starts a command in a process group of its own, and kills it at the end."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen(command, cwd=self.directory, env=self.environment, start_new_session=True, **pipes) as it:
            try:
                yield it
            finally:
                it.kill()

    def create_venv(self):
        """Creates and activates an empty virtual environment."""
        self.run(sys.executable, "-m", "venv", "--without-pip", "venv")
        self.environment["PATH"] = f"{self.directory}/venv/bin:{self.environment['PATH']}"
        (self.site_packages,) = self.directory.glob("venv/lib/*/site-packages")

    def pip(self, *arguments, **options):
        return self.run(sys.executable, "-m", "pip", "--python", "venv/bin/python", *arguments, **options)

    def create_npm_project(self):
        (self.directory / "package.json").write_text("{}")
        self.environment |= {"npm_config_audit": "false", "npm_config_update_notifier": "false"}

    @contextlib.contextmanager
    def serve(self, *quorate):
        """Runs `quorate serve` on free ports, and yields its process and its ready file's content."""
        with temporary_servers() as servers:
            server = servers.member("serve", binary=quorate)
            server.inherited, server.cwd = self.environment, self.directory
            yield server.start().wait().process, server.ready()

    def run_first_example(self, page, interpreter, quorate):
        """Runs a page's first Python or JavaScript program against a new server, and checks its output."""
        language, name = ("js", "example.mjs") if page == NODE_README else ("python", "example.py")
        with self.first_example(page, language, name, quorate) as check:
            check(self.run(*interpreter, name))

    @contextlib.contextmanager
    def first_example(self, page, language, name, quorate):
        """Saves a page's first program in a language, for a new server. Yields the function that checks its output."""
        example = next(each for each in pages.examples(page) if each.is_program and each.language == language)
        assert example.expected

        def check(output):
            assert example.missing_from(output) is None, output

        with self.serve(*quorate) as (_, ready):
            (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / name).write_text(example.code.replace("127.0.0.1:2379", ready["client"][0]))
            yield check

    def save_example(self, page, name):
        """Saves the block that a page marks with `test: file NAME`."""
        (code,) = (each.code for each in pages.examples(page) if each.directive == "file" and each.argument == name)
        (self.directory / name).write_text(code)

    @contextlib.contextmanager
    def sandbox_suite(self):
        """Saves the testing guide's files and the sandbox's tests in `suite`. Yields the variables of a "real"
        cluster, which is a port that nothing may connect to."""
        suite = shutil.copytree(Path(__file__).parent / "sandbox", self.directory / "suite", dirs_exist_ok=True)
        with socket.create_server(("127.0.0.1", 0)) as real:
            address = f"127.0.0.1:{real.getsockname()[1]}"
            for each in pages.examples(TESTING_GUIDE):
                # The examples for Go and Java name no file.
                if each.argument:
                    (suite / each.argument).write_text(each.code.replace("127.0.0.1:2379", address))
            yield {
                "REAL_CLUSTER": address,
                "QUORATE_ENDPOINTS": address,
                "QUORATE_CREDENTIALS": "missing.pem",
                "QUORATE_NAMESPACE": "shop",
            }
            assert not select.select([real], [], [], 0)[0], "a test has contacted the real cluster"
        assert not (self.directory / "real-cache").exists()
        assert not self.leftovers()

    def check_server_ends_with(self, kill, *command):
        """Runs a program that prints its throwaway server's process ID, and kills it with `kill(pid)`."""
        with self.start(*command) as program:
            server = os.pidfd_open(int(program.stdout.readline()))
            assert self.leftovers()
            kill(program.pid)
            assert select.select([server], [], [], TIMEOUT)[0], "the server outlived the program"
            os.close(server)
            until("its directory is gone", lambda: not self.leftovers(), TIMEOUT)

    def leftovers(self):
        """The directories of throwaway servers."""
        return list(self.temporary.glob("quorate-*"))
