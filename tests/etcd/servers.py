"""Starts Quorate, etcd and other programs on free loopback ports, for the suites that test with real processes."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
QUORATE = os.environ.get("QUORATE_BINARY", str(ROOT / "target/debug/quorate"))
#: `make interop` names etcd 3.7's directory. `make test` has only 3.5, without etcdutl.
ETCD_DIR = Path(os.environ.get("QUORATE_ETCD_DIR", ROOT / ".venv"))
ETCD, ETCDCTL, ETCDUTL = (str(ETCD_DIR / name) for name in ("etcd", "etcdctl", "etcdutl"))
#: Where `make interop` installs third-party programs.
TOOLS = ROOT / "target/interop"
TIMEOUT = 60

#: The command of each kind of server. All but `serve` take etcd's flags.
COMMANDS = {"serve": [QUORATE, "serve"], "quorate-etcd": [QUORATE, "etcd"], "etcd": [ETCD]}


def until(what, check, timeout=TIMEOUT):
    """Polls `check` and returns its first true result."""
    deadline = time.monotonic() + timeout
    while not (result := check()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)
    return result


def run(*command, stdin="", check=True, timeout=TIMEOUT, **options):
    """Runs a command to its end and returns the CompletedProcess, with its output as text."""
    done = subprocess.run(
        list(map(str, command)), input=stdin, capture_output=True, text=True, timeout=timeout, **options
    )
    assert not check or done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done


def fetch(url, data=None, method=None, headers=None, context=None):
    """Returns the status and text of an HTTP response, or (None, the error) if there is no response."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    data = data.encode() if isinstance(data, str) else data
    try:
        with opener.open(urllib.request.Request(url, data, headers or {}, method=method), timeout=TIMEOUT) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()
    except OSError as error:
        return None, str(error)


class Program:
    """A background process in a process group of its own. Its stdout and stderr are appended to the file `log`."""

    def __init__(self, command, log, env=None):
        self.command, self.log, self.env, self.process = list(map(str, command)), log, env or {}, None

    def start(self):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.log.parent,
                env=os.environ | self.env,
                start_new_session=True,
            )
        return self

    def output(self):
        return self.log.read_text(errors="replace")

    def until(self, what, check, timeout=TIMEOUT):
        """Like `until`, but fails at once if the process exits."""

        def checked():
            assert self.process.poll() is None, f"{self.log.stem} exited with {self.process.returncode}"
            return check()

        return until(what, checked, timeout)

    def stop(self):
        """Sends SIGTERM and returns the exit code."""
        self.process.terminate()
        return self.process.wait(TIMEOUT)

    def kill(self):
        if self.process and self.process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()


class Server(Program):
    """A member. It keeps its addresses and its data directory when it is started again."""

    def __init__(self, servers, kind, name, scheme, env):
        self.context = None
        self.name, self.data = name, servers.directory / name
        self.client, self.peer = servers.address(), servers.address()
        self.url, self.peer_url = f"{scheme}://{self.client}", f"http://{self.peer}"
        if kind == "serve":
            flags = ["--listen-client", self.url, "--listen-peer", self.peer]
        else:
            flags = ["--listen-client-urls", self.url, "--advertise-client-urls", self.url]
            flags += ["--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url]
        command = [*COMMANDS[kind], "--name", name, "--data-dir", self.data, *flags]
        super().__init__(command, servers.directory / f"{name}.log", env)

    def wait(self, context=None):
        """Waits until the member has a quorum. With TLS, `context` is a client's ssl.SSLContext."""
        self.context = context or self.context
        self.until(f"{self.name} is healthy", lambda: self.http("/health")[0] == 200)
        return self

    def http(self, path, data=None, **options):
        return fetch(self.url + path, data, **{"context": self.context} | options)

    def etcdctl(self, *arguments, **options):
        timeouts = [f"--{name}-timeout={TIMEOUT}s" for name in ("dial", "command")]
        return run(ETCDCTL, "--endpoints", self.url, *timeouts, *arguments, **options)

    def quorate(self, *arguments, **options):
        return run(QUORATE, *arguments, "--endpoints", self.url, **options)


class Servers(contextlib.ExitStack):
    """Owns a test's processes and ports. On exit it kills the processes and prints the end of their logs."""

    def __init__(self, directory):
        super().__init__()
        self.directory, self.count = directory, 0
        self.callback(self.remove_data)

    def remove_data(self):
        """pytest keeps its directories, and each server's preallocated log takes over 100 MB."""
        for path in self.directory.iterdir():
            if path.is_dir():
                shutil.rmtree(path, ignore_errors=True)

    def address(self):
        """A free HOST:PORT. It stays reserved by a socket that is bound but does not listen."""
        held = self.enter_context(socket.socket())
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        held.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{held.getsockname()[1]}"

    def own(self, program):
        self.callback(lambda: program.process and print(f"--- {program.log}\n{program.output()[-4000:]}"))
        self.callback(program.kill)
        return program

    def spawn(self, name, *command, env=None):
        """Starts any program."""
        return self.own(Program(command, self.directory / f"{name}.log", env)).start()

    def member(self, kind, *flags, scheme="http", env=None):
        """A server that is not started yet. `kind` is a key of COMMANDS."""
        self.count += 1
        server = self.own(Server(self, kind, f"m{self.count}", scheme, env))
        server.command += map(str, flags)
        return server

    def cluster(self, kind, size, *flags, context=None, env=None):
        """Starts a new cluster and waits until every member is healthy. With `context`, clients use TLS."""
        members = [self.member(kind, *flags, scheme="https" if context else "http", env=env) for _ in range(size)]
        initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
        for member in members:
            if size > 1 or kind != "serve":
                member.command += ["--initial-cluster", initial]
            member.start()
        return [member.wait(context) for member in members]

    def start(self, kind, *flags, **options):
        """Starts a cluster of one."""
        return self.cluster(kind, 1, *flags, **options)[0]
