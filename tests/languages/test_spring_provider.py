"""A Spring Boot provider is called by Go, Python and Node.js consumers under one canary policy."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

import quorate
from programs import HERE, go_program, spring_program
from servers import TIMEOUT, fetch, run, until

USERS = [f"user-{number}" for number in range(60)]
POLICY = {
    "service": "shop",
    "subsets": {"stable": "version=1", "canary": "version=2"},
    "routes": [
        {
            "name": "main",
            "sticky": "user",
            "to": [{"subset": "canary", "weight": 25}, {"subset": "stable", "weight": 75}],
        }
    ],
    "callers": {"verified": False, "allow": ["go", "python", "node"]},
}


def start_provider(servers, server):
    """Both versions of Shop.java, configured only through the environment."""
    environment = {
        "QUORATE_ENDPOINTS": server.client,
        "QUORATE_REQUEST_TIMEOUT": f"{TIMEOUT}s",
        "SPRING_APPLICATION_NAME": "shop",
        "SERVER_ADDRESS": "127.0.0.1",
        "SERVER_PORT": "0",
    }
    return servers.spawn("shop", *spring_program(HERE / "Shop.java", servers.directory), 1, 2, env=environment)


def build_consumers(directory):
    return {
        "go": go_program(".", directory / "consumer"),
        "python": [sys.executable, HERE / "consumer.py"],
        "node": ["node", HERE / "consumer.mjs"],
    }


def test_every_language_sends_the_same_users_to_the_canary(servers):
    server = servers.start("serve", "--traffic-interval", "100ms")
    server.quorate("policy", "apply", "-", "--request-timeout", TIMEOUT, stdin=json.dumps(POLICY))
    provider = start_provider(servers, server)
    consumers = build_consumers(servers.directory)
    client = servers.enter_context(quorate.Client(server.client, request_timeout=TIMEOUT))

    def up():
        return {each.version: each.address for each in client.discover("shop").instances if each.status == "up"}

    provider.until("both versions are up", lambda: len(up()) == 2, timeout=300)

    def canary_users(language):
        responses = run(*consumers[language], server.client, language, *USERS).stdout.splitlines()
        assert set(responses) == {f"200 1 default/{language}", f"200 2 default/{language}"}
        return {user for user, response in zip(USERS, responses, strict=True) if response.startswith("200 2")}

    # The split is a fixed function of the user, so this does not depend on chance.
    canary = canary_users("go")
    assert 0.1 < len(canary) / len(USERS) < 0.4
    assert canary_users("python") == canary
    assert canary_users("node") == canary

    for command in consumers.values():
        status, body = run(*command, server.client, "crawler", "user").stdout.split(" ", 1)
        assert (status, json.loads(body)["code"]) == ("403", "permission_denied")

    # On SIGTERM, an instance is deregistered before its requests in flight are awaited.
    address = up()["1"]
    with ThreadPoolExecutor() as pool:
        slow = pool.submit(fetch, f"http://{address}/slow", headers={"quorate-caller": "default/go"})
        provider.until("the request is in flight", lambda: "a slow request has arrived" in provider.output())
        provider.process.terminate()
        until("it is gone", lambda: all(each.address != address for each in client.discover("shop").instances))
        (servers.directory / "respond").touch()
        assert slow.result() == (200, "done")
