"""A service with a stable and a canary version, and a caller that reports made-up outcomes through the SDK."""

import contextlib
import json
import threading

import quorate
from servers import TIMEOUT, until

FAST = ("--traffic-interval", "100ms")


def cli(server, *arguments, **options):
    return server.quorate(*arguments, "--request-timeout", TIMEOUT, **options)


def shown(server, *arguments):
    return json.loads(cli(server, *arguments, "--output", "json").stdout)


def apply(server, document):
    cli(server, "policy", "apply", "-", stdin=json.dumps(document))


def leader_of(members):
    """Waits until one of these members leads."""

    def leads(member):
        status = json.loads(member.http("/v3/maintenance/status", "{}")[1])
        return status.get("leader") == status["header"]["member_id"]

    return until("there is a leader", lambda: next(filter(leads, members), None))


class Service(contextlib.ExitStack):
    """`outcome(version, number)` gives the outcome and the latency of each call."""

    def __init__(self, members, name):
        super().__init__()
        self.server, self.name = members[0], name
        self.client = self.enter_context(quorate.Client([member.client for member in members]))
        self.instances = {version: self.register(version) for version in "12"}
        self.client.discover(name)
        self.outcome = lambda version, number: ("ok", 0.001)

    def register(self, version):
        return self.client.register(self.name, f"127.0.0.1:{version}", version=version, ttl=600)

    def document(self, canary="2", **rollout):
        return {
            "service": self.name,
            "subsets": {"stable": "version=1", "canary": f"version={canary}"},
            "routes": [{"name": "main", "to": [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 1}]}],
            "rollout": {"route": "main", "subset": "canary", "steps": [20, 50, 100], "hold": "1ms", "min_calls": 30}
            | rollout,
        }

    def keep_calling(self):
        stop = threading.Event()

        def call():
            numbers = dict.fromkeys("123", 0)
            while not stop.wait(0.02):
                for _ in range(20):
                    with contextlib.suppress(quorate.NoEndpointsError):
                        pick = self.client.pick(self.name)
                        version = pick.instance.version
                        numbers[version] += 1
                        outcome, latency = self.outcome(version, numbers[version])
                        pick.report(quorate.Outcome[outcome.upper()], latency=latency)

        thread = threading.Thread(target=call)
        thread.start()
        self.callback(thread.join)
        self.callback(stop.set)

    def rollout(self, action, *arguments):
        return shown(self.server, "rollout", action, self.name, *arguments)

    def follow(self, action):
        """The exit code and the events of a command with --wait."""
        done = cli(self.server, "rollout", action, self.name, "--wait", "--output", "json", check=False)
        return done.returncode, [json.loads(line) for line in done.stdout.splitlines()]

    def await_share(self, percent):
        """Waits until the client's policy gives the canary this share."""

        def is_in_force():
            policy = self.client.policy(self.name)
            weights = {to["subset"]: to["weight"] for to in policy.document["routes"][0]["to"]} if policy else {}
            return weights and weights["canary"] * 100 == percent * sum(weights.values())

        until(f"the canary has {percent}%", is_in_force)
