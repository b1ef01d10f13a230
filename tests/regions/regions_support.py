"""Links clusters, and reads what their clients see."""

import json

from servers import TIMEOUT, until

FLAGS = ("--registry-warm-up", "1s", "--bcrypt-cost", "4")


def link(server, *arguments, **options):
    return server.quorate("link", *arguments, "--request-timeout", TIMEOUT, **options)


def region(servers, name, *flags, size=1):
    """The members of a new cluster."""
    members = servers.cluster("serve", size, *FLAGS, *flags)
    link(members[0], "region", name)
    for member in members:
        member.region = name
    return members


def connect(home, other, *services):
    """Has `other` import services of `home`, and waits until it has them. Returns the token."""
    token = link(home, "export", other.region, *(services or ["*/*"]), "--new-token").stdout
    link(other, "import", "-", "--no-wait", stdin=token)
    await_state(other, home.region, "up")
    return token


def imports(server):
    return {one["region"]: one for one in json.loads(server.http("/v1/links")[1])["imports"]}


def await_state(server, home, state):
    until(f"the link from {home} is {state}", lambda: imports(server).get(home, {}).get("state") == state)


def register(server, service, address, **fields):
    body = json.dumps({"ttl": "1h"} | fields)
    status, text = server.http(f"/v1/services/{service}/instances/{address}", body, method="PUT")
    assert status == 200, text


def deregister(server, service, name):
    return server.http(f"/v1/services/{service}/instances/{name}", method="DELETE")


def listed(server, service, origin=None):
    """The instances by address, as a client without priorities gets them; or those of one origin."""
    query = f"?select=metadata.quorate.origin={origin}" if origin else ""
    status, text = server.http(f"/v1/services/{service}{query}")
    assert status == 200, text
    return {one["address"]: one for one in json.loads(text)["instances"]}


def expect(server, service, *addresses, origin=None):
    """Waits until exactly these instances are up."""

    def up():
        return {address for address, one in listed(server, service, origin).items() if one["status"] == "up"}

    until(f"{server.name} lists {addresses}", lambda: up() == set(addresses))
