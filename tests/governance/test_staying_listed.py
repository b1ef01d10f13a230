"""A running, healthy program ends up listed at an address where it can be reached."""

import sys
import threading

import pytest
import quorate
from servers import QUORATE, TIMEOUT, run, until

#: Runs in a network namespace of its own. The server is at one address, and the provider's changes.
MOVING_HOST = """
import subprocess, sys, time, quorate

def ip(line, *prefix):
    subprocess.run([*prefix, "ip", *line.split()], check=True)

pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
host = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; read end"], **pipes)
host.stdout.readline()
there = "nsenter", "--target", str(host.pid), "--net"
ip(f"link add near type veth peer name far netns {host.pid}")
for line in "link set lo up", "link set far up", "addr add 10.5.0.1/24 dev far":
    ip(line, *there)
for line in "link set near up", "addr add 10.5.0.3/24 dev near":
    ip(line)
subprocess.Popen([*there, sys.argv[1], "serve", "--insecure", "--listen-client", "10.5.0.1:2379"])
client = quorate.Client("10.5.0.1:2379", request_timeout=60)
registration = client.register("shop", 8080, id="8080#7", ttl=2)
client.register("fixed", 8080, id="name", ttl=2)
ip("addr del 10.5.0.3/24 dev near")
ip("addr add 10.5.0.4/24 dev near")
for service in "shop", "fixed":
    for event in client.watch_service(service):
        if [instance.address for instance in event.view.instances] == ["10.5.0.4:8080"]:
            print("moved", event.view.instances[0].id, flush=True)
            break
registration.deregister()
while client.discover("shop").instances:
    time.sleep(0.01)
print("deregistered", flush=True)
"""


def test_an_instance_follows_its_hosts_address(servers):
    unshare = ["unshare", "--user", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"]
    if run(*unshare, "true", check=False).returncode:
        pytest.skip("Missing: unprivileged user namespaces")
    program = servers.spawn("moving", *unshare, sys.executable, "-c", MOVING_HOST, QUORATE)
    assert program.process.wait(TIMEOUT) == 0
    assert "moved 10.5.0.4:8080#7\nmoved name\n" in "".join(
        line for line in program.output().splitlines(keepends=True) if line.startswith("moved")
    )
    assert "no longer has the address 10.5.0.3" in program.output()


def test_a_check_that_hangs_is_overtaken(servers, caplog):
    server = servers.start("serve")
    threads, ended = [], threading.Event()
    servers.callback(ended.set)

    def check():
        threads.append(threading.get_ident())
        return len(threads) != 3 or ended.wait()

    with quorate.Client(server.client) as client:
        client.register("shop", "10.0.0.1:80").check(check, interval=0.01)
        for status in "down", "up":
            until(status, lambda: client.discover("shop").instances[0].status == status)  # noqa: B023
    assert threads[0] == threads[2] != threads[3]
    assert "a health check has not returned" in caplog.text
