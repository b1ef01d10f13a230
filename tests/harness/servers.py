"""Starts Quorate, etcd and other programs on free loopback ports, for the Python suites and the demo.

As a program, it waits until the servers at the addresses in its arguments are ready.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
QUORATE = os.environ.get("QUORATE_BINARY", str(ROOT / "target/debug/quorate"))
#: `make interop` names etcd 3.7's directory. The other targets have only 3.5, without etcdutl.
ETCD_DIR = Path(os.environ.get("QUORATE_ETCD_DIR", ROOT / ".venv"))
ETCD, ETCDCTL, ETCDUTL = (str(ETCD_DIR / name) for name in ("etcd", "etcdctl", "etcdutl"))
#: Where `make interop` installs third-party programs.
TOOLS = ROOT / "target/interop"
TIMEOUT = 60

#: Without this variable, each start of a server writes 64 MiB of zeros.
SMALL_LOG = {"QUORATE_TEST_LOG_SEGMENT_BYTES": "1048576"}
#: On Linux, this prefix makes the kernel kill a program when the thread that started it ends.
DIES_WITH_PARENT = [setpriv, "--pdeathsig", "KILL", "--"] if (setpriv := shutil.which("setpriv")) else []

#: The subcommand of each kind of server. All but `serve` take etcd's flags.
SUBCOMMANDS = {"serve": ["serve"], "quorate-etcd": ["etcd"], "etcd": []}


class TimedOut(AssertionError):
    """Raised by `until`. Its cause is the ignored exception of the last check, if there was one."""


def until(what, check, timeout=TIMEOUT, ignoring=(), max_pause=0.05):
    """Polls `check` and returns its first true result. An exception of a type in `ignoring` counts as false."""
    deadline, pause = time.monotonic() + timeout, 0.005
    while True:
        cause = None
        try:
            if result := check():
                return result
        except ignoring as error:
            cause = error
        if time.monotonic() > deadline:
            raise TimedOut(f"timed out waiting until {what}") from cause
        time.sleep(pause)
        pause = min(2 * pause, max_pause)


def run(*command, stdin="", check=True, timeout=TIMEOUT, **options):
    """Runs a command to its end and returns the CompletedProcess, with its output as text."""
    done = subprocess.run(
        list(map(str, command)), input=stdin, capture_output=True, text=True, timeout=timeout, **options
    )
    assert not check or done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done


def typed(server, answer, *arguments):
    """Runs a command as an interactive shell does. Returns its exit code and what the terminal has shown."""
    screen, terminal = os.openpty()
    os.write(screen, f"{answer}\n".encode())
    command = [QUORATE, *arguments, "--endpoints", server.url, "--request-timeout", str(TIMEOUT)]
    done = subprocess.run(command, stdin=terminal, stdout=terminal, stderr=terminal, process_group=0, timeout=TIMEOUT)
    os.set_blocking(screen, False)
    text = os.read(screen, 1 << 16).decode()
    os.close(screen)
    os.close(terminal)
    return done.returncode, text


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


def is_settled(url, context=None):
    """Whether a member has a slot table, which a new cluster commits just after its first election."""
    status, metrics = fetch(f"{url}/metrics", context=context)
    return status == 200 and bool(re.search(r"^quorate_registry_table_epoch [1-9]", metrics, re.MULTILINE))


class Program:
    """A background process in a process group of its own. Its stdout and stderr are appended to the file `log`.

    Its environment is `inherited` with the additions in `env`, and `cwd` is its working directory.
    """

    def __init__(self, command, log, env=None):
        self.command, self.log, self.env, self.process = list(map(str, command)), log, env or {}, None
        self.inherited, self.cwd = os.environ, log.parent

    def start(self):
        # A test run that is killed runs no cleanup. Another thread may end while its program is still needed.
        prefix = DIES_WITH_PARENT if threading.current_thread() is threading.main_thread() else []
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [*prefix, *self.command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.cwd,
                env={**self.inherited, **SMALL_LOG, **self.env},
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

    def pause(self):
        """Sends SIGSTOP, and waits until all threads have stopped: until then they serve requests."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def kill(self):
        if self.process and self.process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()


class Server(Program):
    """A member. It keeps its addresses and its data directory when it is started again."""

    def __init__(self, servers, kind, name, *, scheme="http", env=None, binary=None, data=None, peer=None):
        """`binary` is a list: the program, after any loader or emulator. `data` is an existing data directory."""
        self.kind, self.context = kind, None
        self.name, self.data = name, data or servers.directory / name
        self.client, self.peer = servers.address(), peer or servers.address()
        self.url, self.peer_url = f"{scheme}://{self.client}", f"http://{self.peer}"
        self.ready_file = servers.directory / f"{name}.ready.json"
        # A directory that exists already has a name.
        flags = ["--data-dir", self.data] if data else ["--name", name, "--data-dir", self.data]
        if kind == "serve":
            # Release 6ea089f takes no URL here. The address has TLS if the server has a certificate.
            flags += ["--listen-client", self.client, "--listen-peer", self.peer, "--ready-file", self.ready_file]
        else:
            flags += ["--listen-client-urls", self.url, "--advertise-client-urls", self.url]
            flags += ["--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url]
        binary = binary or [ETCD if kind == "etcd" else QUORATE]
        super().__init__([*binary, *SUBCOMMANDS[kind], *flags], servers.directory / f"{name}.log", env)

    def start(self):
        # A server that was killed has left its file.
        self.ready_file.unlink(missing_ok=True)
        return super().start()

    def wait(self, context=None, *, quorum=True):
        """Waits until the member is ready: it has written its ready file, has a quorum, and `is_settled`.

        Only `serve` writes a ready file, and etcd has nothing to settle. With TLS, `context` is a client's
        ssl.SSLContext. `quorum=False` waits only for the file.
        """
        self.context = context or self.context
        if self.kind == "serve":
            self.until(f"{self.name} has written its ready file", self.ready_file.exists)
        if quorum:
            self.until(f"{self.name} is healthy", lambda: self.http("/health")[0] == 200)
        if quorum and self.kind != "etcd":
            self.until(f"{self.name} has a slot table", lambda: is_settled(self.url, self.context))
        return self

    def ready(self):
        """The content of the ready file."""
        return json.loads(self.ready_file.read_text())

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
        self.directory, self.count, self.prints_logs = directory, 0, True
        self.callback(self.remove_data)

    def remove_data(self):
        """pytest keeps its directories, and a server may preallocate over 100 MB for its log."""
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
        def print_log():
            if program.process and self.prints_logs:
                print(f"--- {program.log}\n{program.output()[-4000:]}")

        self.callback(print_log)
        self.callback(program.kill)
        return program

    def spawn(self, name, *command, env=None):
        """Starts any program."""
        return self.own(Program(command, self.directory / f"{name}.log", env)).start()

    def member(self, kind, *flags, name=None, **options):
        """A server that is not started yet. `kind` is a key of SUBCOMMANDS, and `options` are those of `Server`."""
        self.count += 1
        server = self.own(Server(self, kind, name or f"m{self.count}", **options))
        server.command += map(str, flags)
        return server

    def cluster(self, kind, size, *flags, context=None, **options):
        """Starts a new cluster and waits until every member is ready. With `context`, clients use TLS."""
        members = [self.member(kind, *flags, scheme="https" if context else "http", **options) for _ in range(size)]
        initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
        for member in members:
            if size > 1 or kind != "serve":
                member.command += ["--initial-cluster", initial]
            member.start()
        return [member.wait(context) for member in members]

    def start(self, kind, *flags, **options):
        """Starts a cluster of one."""
        return self.cluster(kind, 1, *flags, **options)[0]


@contextlib.contextmanager
def temporary_servers():
    """`Servers` in a directory of their own, for code that has no fixture. Only a failure prints their logs."""
    with tempfile.TemporaryDirectory(prefix="quorate-servers-") as directory, Servers(Path(directory)) as servers:
        servers.prints_logs = False
        try:
            yield servers
        except BaseException:
            servers.prints_logs = True
            raise


def wait_for(address):
    """Waits for a server that something else has started, and that has no ready file."""
    url = f"http://{address}"
    until(f"{address} is ready", lambda: fetch(f"{url}/readyz")[0] == 200 and is_settled(url))


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        wait_for(argument)
