"""A probe of cluster version 4 does not say whether its user had `operate`, so it follows no redirect to another port.

To write the fixture, with release 0.5.0 and in a network namespace as for write.py:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../frontends \\
    python test_consul_probe_data.py consul-probes/cluster-version-4.tar.xz
"""

from pathlib import Path

import observe
from consul_support import Agent, Backend
from servers import temporary_servers, until

ARCHIVE = Path(__file__).parent / "consul-probes/cluster-version-4.tar.xz"
SHOP = {"X_Consul_Token": "shop:password"}
PORT = 1


def test_a_stored_probe_stays_on_its_address(servers):
    observe.extract(ARCHIVE, servers.directory)
    own, neighbour, agent = Backend(servers), Backend(servers), Agent(servers.address())
    own.redirects = {"/port": (302, neighbour.url), "/path": (302, "/up")}
    flags = "--listen-consul", agent.address, "--registry-warm-up", "100ms"
    server = servers.start("serve", *flags, data=servers.directory / "data", env=observe.moved_ports({PORT: own.port}))
    until("it has been probed twice", lambda: own.paths.count("/port") > 1)
    assert not neighbour.paths
    agent.until("shop", {"port": "critical", "path": "passing"}, **SHOP)
    with observe.logged_in("root", "password"):
        observe.assert_takes_writes(server.client)


if __name__ == "__main__":
    with observe.writing_fixture("data"), temporary_servers() as owner:
        writer = Agent(owner.address())
        options = "--bcrypt-cost", 4, "--max-cluster-version", 4, "--listen-consul", writer.address
        member = owner.member("serve", *options, data=Path("data").absolute()).start().wait()
        observe.await_recorded_version("data", 4)
        for command in (
            "role add shop",
            "role grant-service shop discover,register shop",
            "user add shop",
            "user grant-role shop shop",
            "user add root",
            "user grant-role root root",
            "auth enable",
        ):
            member.quorate(*command.split(), stdin="password\n")
        for name in "port", "path":
            check = {"HTTP": f"http://127.0.0.1:{PORT}/{name}", "Interval": "100ms"}
            writer.register({"Name": "shop", "ID": name, "Check": check}, **SHOP)
        member.stop()
