"""A host is one web server with its workers. Each class starts one, and controls it as an operator would."""

import contextlib
import errno
import json
import os
import signal
import socket
from pathlib import Path

from servers import run, until


class Host:
    #: The shop's service that this server runs.
    service = None
    #: The ways to configure the server, of which a test draws one.
    variants = ("",)
    #: Ends one worker gracefully.
    worker_signal = signal.SIGTERM
    #: Whether the port stays open without a worker.
    keeps_port = True

    def __init__(self, shop, variant=None, max_requests=0):
        self.shop, self.variant, self.max_requests = shop, variant or self.variants[0], max_requests
        self.address = shop.servers.address()
        self.port = self.address.split(":")[1]
        self.name = f"{type(self).__name__.lower()}-{self.port}"
        self.env = {"ADDRESS": self.address}
        self.listing = shop.listings[self.service]

    def start(self, size):
        self.size = size
        self.program = self.shop.spawn(self.name, *self.command(), env=self.env)
        self.settle()
        return self

    def workers(self):
        """The ids of the processes that are registered and alive."""
        return {pid for pid in self.listing.pids(self.address) if exists(pid)}

    def settle(self, ending=()):
        """Waits until the workers `ending` have exited, and all others are registered."""
        self.program.until(f"the old workers of {self.name} have exited", lambda: not any(map(exists, ending)))
        self.program.until(f"{self.name} lists {self.size} workers", lambda: len(self.workers()) == self.size)

    def reload(self):
        old = self.workers()
        self.request_reload()
        self.settle(old)

    def end_worker(self):
        worker = min(self.workers())
        self.request_end(worker)
        self.settle([worker])

    def scale(self, size):
        while self.size != size:
            old, more = self.workers(), size > self.size
            self.size += 1 if more else -1
            self.request_scale(more)
            self.settle()
            self.settle(old - self.workers())

    def signal_all(self, number):
        os.killpg(self.program.process.pid, number)

    def freeze(self):
        self.signal_all(signal.SIGSTOP)
        self.program.until(f"{self.name} is frozen", lambda: all(state(pid) == "T" for pid in self.workers()))

    def kill(self):
        def refuses():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", int(self.port))) == errno.ECONNREFUSED

        self.program.kill()
        until(f"{self.name} refuses connections", refuses)

    def request_end(self, worker):
        os.kill(worker, self.worker_signal)

    def request_reload(self):
        self.program.process.send_signal(signal.SIGHUP)

    def request_scale(self, more):
        self.program.process.send_signal(signal.SIGTTIN if more else signal.SIGTTOU)


class Gunicorn(Host):
    service = "orders"
    variants = ("--threads=1", "--threads=4", "--threads=1 --preload", "--threads=4 --preload")

    def command(self):
        flags = f"--bind {self.address} --workers {self.size} --max-requests {self.max_requests} {self.variant}"
        return ["gunicorn", "orders", "--no-control-socket", *flags.split()]

    def reload(self):
        # A reload restores the number of workers on the command line.
        self.size = int(self.program.command[self.program.command.index("--workers") + 1])
        super().reload()


class Uvicorn(Host):
    """If the supervisor pings a worker that is exiting, it waits for its whole health check timeout.

    That timeout also limits a worker's start in a reload, so it is long unless workers exit by themselves.
    """

    service = "pricing"

    def command(self):
        flags = f"--port {self.port} --workers {self.size} --no-access-log"
        limit = f"--limit-max-requests={self.max_requests}" if self.max_requests else "--timeout-worker-healthcheck=60"
        return ["uvicorn", "pricing:app", *flags.split(), limit]

    def start(self, size):
        # With --workers 1, uvicorn has no supervisor.
        super().start(max(size, 2)).scale(size)
        return self

    def request_end(self, worker):
        self.program.pause()
        super().request_end(worker)
        until("the worker has exited", lambda: not exists(worker))
        self.program.process.send_signal(signal.SIGCONT)


class Uwsgi(Host):
    service = "orders"
    variants = ("lazy-apps=false", "lazy-apps=true")
    worker_signal = signal.SIGHUP

    def command(self):
        return ["uwsgi", "--ini", self.configure()]

    def configure(self):
        settings = [
            "[uwsgi]",
            "module = orders",
            "master = true",
            "disable-logging = true",
            f"http-socket = {self.address}",
            # uWSGI closes every connection, but does not say so.
            "add-header = Connection: close",
            "die-on-term = true",
            f"processes = {self.size}",
            f"max-requests = {self.max_requests}",
            "min-worker-lifetime = 1",
            self.variant,
        ]
        path = self.shop.servers.directory / f"{self.name}.ini"
        path.write_text("\n".join(settings) + "\n")
        return path

    def scale(self, size):
        if size != self.size:
            self.size = size
            self.configure()
            self.reload()


class Cluster(Host):
    service = "storefront"
    keeps_port = False
    variants = ("kill", "disconnect")

    def command(self):
        return ["node", "tests/cluster.mjs", "storefront.mjs", self.size, self.variant]


class Pm2(Host):
    service = "storefront"
    keeps_port = False
    worker_signal = signal.SIGINT

    def command(self):
        home = self.shop.servers.directory / self.port
        # These turn off both of PM2's update checks, and its monitoring agent.
        offline = dict.fromkeys(["PM2_DISCRETE_MODE", "PM2_DISABLE_VERSION_CHECK", "PM2_NO_INTERACTION"], "true")
        self.env |= {"PM2_HOME": str(home), **offline}
        app = {
            "name": self.service,
            "script": "storefront.mjs",
            "cwd": str(self.shop.directory),
            "exec_mode": "cluster",
            "instances": self.size,
            # On a loaded machine, a worker may need more than the default 3 s to start.
            "listen_timeout": 60_000,
            "vizion": False,
        }
        path = home.with_suffix(".json")
        path.write_text(json.dumps({"apps": [app]}))
        return ["pm2-runtime", "--no-auto-exit", "start", path]

    def request_reload(self):
        self.pm2("reload", self.service)

    def request_scale(self, more):
        self.pm2("scale", self.service, self.size)

    def pm2(self, *arguments):
        # The command would otherwise start a daemon that outlives the test.
        assert self.program.process.poll() is None, f"{self.name} has exited"
        run("pm2", *arguments, env=self.shop.env | self.env)


def state(pid):
    """The state letter of ps(1), or None."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


def exists(pid):
    """A zombie whose other threads are still exiting cannot be reaped yet."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return len(os.listdir(f"/proc/{pid}/task")) > 1 or state(pid) not in (None, "Z")
    return False
