"""Commands on configuration documents, and programs that listen to one."""

import contextlib
import json
import threading
from types import SimpleNamespace

import quorate
from canary import cli
from quorate import Outcome
from servers import TIMEOUT, until

KEY = "ab" * 32
#: A step passes as soon as its evidence does.
QUICK = ("--hold", "1ms", "--wait")


def config(server, *arguments, **options):
    return cli(server, "config", *arguments, **options)


def publish(server, name, content, *flags, **options):
    return config(server, "publish", "-", "--name", name, *flags, stdin=content, **options)


def shown(server, *arguments):
    return json.loads(config(server, *arguments, "--output", "json").stdout)


def failure(done):
    """The exit code and the message of a command that was run with check=False."""
    assert done.returncode, done.stdout
    return done.returncode, done.stderr


def key_flags(servers, *keys):
    file = servers.directory / f"{'-'.join(key[:4] for key in keys)}.key"
    file.write_text("\n".join(keys))
    return "--secrets-key-file", file


def await_listeners(server, name, count):
    until(f"{count} listeners have {name}", lambda: shown(server, "status", name)["in_force"] == count)


class Fleet(contextlib.ExitStack):
    """Programs that each register an instance of `service` and listen to the document SERVICE.yaml."""

    def __init__(self, members, service, size, validator=None, in_force=None):
        super().__init__()
        self.endpoints, self.service, self.name = [member.client for member in members], service, f"{service}.yaml"
        self.validator, self.clients, self.configs, self.instances = validator, {}, {}, {}
        for port in range(1, size + 1):
            self.start(f"127.0.0.1:{port}")
        await_listeners(members[0], self.name, in_force or size)

    def start(self, address):
        client = self.clients[address] = self.enter_context(quorate.Client(self.endpoints, request_timeout=TIMEOUT))
        port = address[-1]
        self.instances[address] = client.register(
            self.service, address, ttl=600, zone=f"zone-{port}", metadata={"port": port}
        )
        self.configs[address] = client.config(f"{self.name}", document=True, json=True, validator=self.validator)

    def having(self, version):
        return {address for address, one in self.configs.items() if one.snapshot().revision == version}

    def keep_calling(self, document=None):
        """Reports calls to the instances, each with the outcome and the latency that its configuration has, or the
        caller's own `document`. Returns an object that counts the `calls`."""
        caller, stop = self.enter_context(quorate.Client(self.endpoints)), threading.Event()
        caller.discover(self.service)
        own, counter = document and caller.config(document, document=True, json=True), SimpleNamespace(calls=0)

        def call():
            while not stop.wait(0.002):
                counter.calls += 1
                with contextlib.suppress(quorate.QuorateError):
                    pick = caller.pick(self.service)
                    values = {**self.configs[pick.address].snapshot(), **(own.snapshot() if document else {})}
                    fails = counter.calls % 7 < values.get("failures", 0)
                    pick.report(Outcome.FAIL if fails else Outcome.OK, latency=values.get("latency", 0.001))

        thread = threading.Thread(target=call)
        thread.start()
        self.callback(thread.join)
        self.callback(stop.set)
        return counter
