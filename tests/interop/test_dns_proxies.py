"""Traffic through HAProxy and nginx, with the configurations of docs/guides/dns.md."""

import collections
import getpass
import os

import listed
import pytest
from servers import TOOLS, fetch
from text_backend import backend

#: Too many for a UDP response without EDNS.
STABLE, CANARIES = 12, 3
CALLS = 1000


def configure(servers, server, first_word, address):
    text = listed.guide_block("dns.md", first_word).replace("127.0.0.1:8080", address)
    path = servers.directory / "proxy.conf"
    path.write_text(text.replace("127.0.0.1:8600", f"127.0.0.1:{server.dns[1]}"))
    return path


def haproxy(servers, server, address):
    libraries = os.pathsep.join(map(str, (TOOLS / "haproxy/usr/lib").glob("*-linux-*")))
    command = [TOOLS / "haproxy/usr/sbin/haproxy", "-db", "-f", configure(servers, server, "defaults", address)]
    return servers.spawn("haproxy", *command, env={"LD_LIBRARY_PATH": libraries})


def nginx(servers, server, address):
    settings = f"daemon off; pid {servers.directory}/nginx.pid; error_log stderr; user {getpass.getuser()};"
    options = ["-p", TOOLS / "nginx", "-e", "stderr", "-g", settings]
    return servers.spawn(
        "nginx", TOOLS / "nginx/sbin/nginx", *options, "-c", configure(servers, server, "events", address)
    )


@pytest.mark.parametrize("start", [haproxy, nginx])
def test_a_proxy_follows_instances_and_splits_and_outlasts_a_warm_up(servers, start):
    server = listed.start(servers, "--registry-warm-up", "10m")
    names = [f"stable-{n}" for n in range(STABLE)] + [f"canary-{n}" for n in range(CANARIES)]
    addresses = {name: backend(servers, name) for name in names}
    for name in names:
        listed.register(server, "web", addresses[name], id=name, version=1 + name.startswith("canary"))
    address = servers.address()
    proxy = start(servers, server, address)

    def calls(count):
        responses = (fetch(f"http://{address}/") for _ in range(count))
        return collections.Counter(text if status == 200 else "failed" for status, text in responses)

    def canary_percent():
        counts = calls(CALLS)
        assert "failed" not in counts
        return 100 * sum(count for name, count in counts.items() if name.startswith("canary")) / CALLS

    proxy.until("every instance gets calls", lambda: calls(100).keys() == set(names))
    assert abs(canary_percent() - 20) <= 3
    listed.split(server, "web", 90, 10)
    proxy.until("the split holds", lambda: abs(canary_percent() - 10) <= 3)
    assert abs(canary_percent() - 10) <= 3

    listed.deregister(server, "web", names.pop(0))
    proxy.until("the deregistered instance gets no calls", lambda: calls(200).keys() == set(names))

    # After a restart the server knows one instance. The proxy keeps all of them.
    server.stop()
    server.command[server.command.index("127.0.0.1:0")] = f"127.0.0.1:{server.dns[1]}"
    listed.register(server.start().wait(), "web", addresses[names[0]], id=names[0], version=1)
    proxy.until("the proxy has queried twice", lambda: failures(server) >= 2)
    assert calls(200).keys() == set(names)


@pytest.mark.parametrize("start", [haproxy, nginx])
def test_a_proxy_drops_the_last_instance(servers, start):
    server, address = listed.start(servers), servers.address()
    listed.register(server, "web", backend(servers, "only"), id="only")
    proxy = start(servers, server, address)
    proxy.until("the instance gets calls", lambda: fetch(f"http://{address}/") == (200, "only"))
    listed.deregister(server, "web", "only")
    proxy.until("it gets none", lambda: fetch(f"http://{address}/")[0] in (502, 503))


def failures(server):
    lines = server.http("/metrics")[1].splitlines()
    return sum(int(line.split()[-1]) for line in lines if 'code="SERVFAIL"' in line)
