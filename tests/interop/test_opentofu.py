"""OpenTofu's Consul backend shares a state and its lock between hosts. The configuration downloads no provider."""

import json
import os

import pytest
from consul_fleet import start_fleet
from servers import TIMEOUT, TOOLS

TOFU = "TF_CLI_ARGS=-no-color", TOOLS / "opentofu/bin/tofu"
CONFIG = """
terraform {
  backend "consul" {}
}
resource "terraform_data" "work" {
  triggers_replace = filesha256("value")
  provisioner "local-exec" {
    command = "touch working; while [ -e hold ]; do sleep 0.1; done"
  }
}
output "value" {
  value     = file("value")
  sensitive = true
}
"""


class Checkout:
    """The configuration on one host."""

    def __init__(self, host, name):
        self.host, self.key, self.directory = host, f"states/{name}", host.directory / name
        self.directory.mkdir()
        (self.directory / "main.tf").write_text(CONFIG)
        self.command = *TOFU, f"-chdir={name}"
        self.tofu("init", f"-backend-config=path={self.key}")

    def tofu(self, *arguments, **options):
        return self.host.run(*self.command, *arguments, timeout=2 * TIMEOUT, **options)

    def apply(self, value, *flags, **options):
        (self.directory / "value").write_text(value)
        return self.tofu("apply", "-auto-approve", *flags, **options)

    def hold(self, value):
        """Starts an apply that keeps the lock until `release`."""
        (self.directory / "value").write_text(value)
        (self.directory / "hold").touch()
        holder = self.host.spawn("tofu", *self.command, "apply", "-auto-approve")
        holder.until("the apply is under way", (self.directory / "working").exists)
        return holder

    def release(self):
        (self.directory / "hold").unlink()

    def value(self):
        return json.loads(self.tofu("state", "pull").stdout)["outputs"]["value"]["value"]


@pytest.fixture(scope="module")
def hosts(module_servers):
    return start_fleet(module_servers)


@pytest.fixture
def checkouts(hosts, tmp_path):
    return [Checkout(host, tmp_path.name) for host in hosts[:2]]


# The large ones exceed the limit of a value, that of a request, and a socket's buffers.
@pytest.mark.parametrize("size", [100, 700_000, 3_000_000, 12_000_000])
def test_another_host_reads_and_replaces_a_state(checkouts, size):
    one, other = checkouts
    value = os.urandom(size // 2).hex()
    one.apply(value)
    # pytest would take minutes to show a difference.
    is_same = other.value() == value
    assert is_same
    other.apply("small")
    assert one.value() == "small"
    assert one.host.agent.get(f"kv/{one.key}?keys") == [one.key]


def test_the_lock_excludes_another_host(checkouts):
    one, other = checkouts
    holder = one.hold("first")
    # Without renewals, the session and its lock delay would be over after at most 35 seconds.
    refused = other.apply("second", "-lock-timeout=40s", check=False)
    assert refused.returncode == 1
    assert "Error acquiring the state lock" in refused.stderr
    assert f"@{one.host.name}" in refused.stderr
    one.release()
    assert holder.process.wait(TIMEOUT) == 0
    assert other.value() == "first"
    other.apply("second")
    assert one.value() == "second"


def test_a_killed_holder_loses_the_lock(checkouts):
    one, other = checkouts
    one.hold("first").kill()
    one.release()
    (lock,) = other.host.agent.get(f"kv/{one.key}/.lock")
    (session,) = other.host.agent.get(f"session/info/{lock['Session']}")
    other.apply("second", f"-lock-timeout={TIMEOUT}s")
    assert one.value() == "second"
    assert session["Node"] == one.host.name
