"""Runs `quorate bridge`, and reads its status."""

import json

from servers import QUORATE, TIMEOUT, until


class Bridge:
    """The processes of one bridge. `flags` are those that `run` and `remove` share."""

    def __init__(self, servers, member, kind, url, *flags, namespace="default"):
        self.servers, self.member, self.processes = servers, member, []
        self.connection = ["--namespace", namespace, "--request-timeout", TIMEOUT]
        self.arguments = [kind, url, *flags, *self.connection]

    def start(self, *flags):
        command = [QUORATE, "bridge", "run", *self.arguments, "--endpoints", self.member.url]
        command += [] if "--interval" in flags else ["--interval", "0.1"]
        process = self.servers.spawn(f"bridge-{self.arguments[0]}-{len(self.processes)}", *command, *flags)
        self.processes.append(process)
        return process

    def command(self, *arguments):
        return self.member.quorate("bridge", *arguments, *self.connection, check=False)

    def status(self, wait=0):
        """Empty while no process runs."""
        done = self.command("status", "--output", "json", "--wait", wait)
        if done.returncode == 6:
            return {}
        assert done.stdout, done.stderr
        [status] = json.loads(done.stdout)
        assert done.returncode == (0 if status["safe"] else 10)
        return status

    def expect(self, **counts):
        """Waits until the status has these numbers of findings, and no others but notes and expiring copies."""
        seen = {}

        def matches():
            seen.update(self.status())
            seen.get("counts", {}).pop("expiring", 0)
            # Only a leader that has compared the registries has notes.
            return seen.get("counts", {}).pop("unchecked", 0) and seen["counts"] == counts

        try:
            until(f"the bridge reports {counts}", matches)
        except AssertionError as error:
            raise AssertionError(json.dumps(seen, indent=1)) from error
        return seen

    def await_problem(self, text):
        def details():
            return [one["detail"] for one in self.status().get("findings", []) if one["kind"] == "problem"]

        until(f"the bridge reports {text}", lambda: any(text in detail for detail in details()))

    def remove(self, *flags):
        return self.member.quorate("bridge", "remove", *self.arguments, *flags, check=False)

    def stop(self):
        for process in self.processes:
            assert process.process.poll() is not None or process.stop() == 0


def instances(member, service, namespace="default"):
    """By id."""
    status, text = member.http(f"/v1/services/{service}?namespace={namespace}")
    assert status == 200, text
    return {one["id"]: one for one in json.loads(text)["instances"]}


def unmarked(metadata):
    return {key: value for key, value in metadata.items() if not key.startswith(("quorate.", "quorate_", "preserved."))}
