"""The Java programs of peers.mk."""

from migration_support import Eureka
from servers import TIMEOUT, TOOLS


def java(name, main):
    """The command, without the program's arguments."""
    return [
        "java",
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        "-Dfile.encoding=UTF-8",
        "-cp",
        f"{TOOLS}/{name}/classes:{TOOLS}/{name}/lib/*",
        main,
    ]


def spawn(servers, name, command, *arguments):
    """With a home directory of its own, where clients keep logs and caches."""
    return servers.spawn(name, command[0], f"-Duser.home={servers.directory / name}", *command[1:], *arguments)


def spring(servers, name, command, address, settings):
    settings = {"server.address": "127.0.0.1", "server.port": address.split(":")[1]} | settings
    return spawn(servers, name, command, *(f"--{key}={value}" for key, value in settings.items()))


def eureka_server(servers, address, peer):
    """Starts Spring's Eureka server. `peer` is a URL."""
    settings = {
        # It skips a peer whose host name is its own.
        "eureka.instance.hostname": "localhost",
        "eureka.client.register-with-eureka": "false",
        "eureka.client.fetch-registry": "false",
        "eureka.client.service-url.defaultZone": peer,
        "eureka.server.use-read-only-response-cache": "false",
        "eureka.server.peer-node-read-timeout-ms": "5000",
    }
    program = spring(servers, "eureka", java("eureka-server", "registry.EurekaServer"), address, settings)
    program.until("it has started", lambda: "Started Eureka Server" in program.output(), 4 * TIMEOUT)
    program.until("it responds", lambda: Eureka(address).http("GET", "apps")[0] == 200)
    return program
