"""Starts r-nacos."""

import shutil

from migration_support import PASSWORD, Nacos, nacos_address
from servers import TOOLS, until


def spawn(servers, name, settings):
    address = nacos_address(servers)
    port = int(address.split(":")[1])
    env = {"RNACOS_HTTP_PORT": port, "RNACOS_GRPC_PORT": port + 1000, "RNACOS_HTTP_CONSOLE_PORT": 0}
    env |= {"RNACOS_SDK_HOST": "127.0.0.1", "RNACOS_CONSOLE_HOST": "127.0.0.1"}
    env |= {"RNACOS_DATA_DIR": servers.directory / name, "RNACOS_RAFT_NODE_ADDR": f"127.0.0.1:{port + 1000}"} | settings
    env |= {"RNACOS_INIT_ADMIN_USERNAME": "app", "RNACOS_INIT_ADMIN_PASSWORD": PASSWORD}
    program = servers.spawn(name, TOOLS / "rnacos/bin/rnacos", env={key: str(one) for key, one in env.items()})
    return program, Nacos(address)


def join(servers, address, number, **settings):
    """Adds a server to the cluster of the one at `address`, and returns its address."""
    host, port = address.split(":")
    settings |= {"RNACOS_RAFT_NODE_ID": number, "RNACOS_RAFT_JOIN_ADDR": f"{host}:{int(port) + 1000}"}
    program, api = spawn(servers, f"rnacos-{number}", settings)
    program.until("it has joined", lambda: api.content("a", "G") == "a")
    return api.address


def rnacos(servers, has_users=False, **settings):
    """Returns its address. `settings` are environment variables."""
    program, api = spawn(servers, "rnacos", settings)

    def publishes():
        return api.http("POST", "v1/cs/configs", dataId="a", group="G", content="a")[0] == 200

    def is_sound():
        """Its bootstrap races with its start. If it loses, it acknowledges writes and does not apply them."""
        program.until("it has a leader", publishes)
        if api.content("a", "G") == "a":
            return True
        program.kill()
        shutil.rmtree(program.env["RNACOS_DATA_DIR"])
        program.start()
        return False

    until("r-nacos stores a write", is_sound)
    if has_users:
        login = {"username": "app", "password": PASSWORD}
        program.kill()
        program.env["RNACOS_ENABLE_OPEN_API_AUTH"] = "true"
        program.start().until("it has its user", lambda: api.http("POST", "v1/auth/login", **login)[0] == 200)
    return api.address
