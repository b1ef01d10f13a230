"""What each of Nacos's clients must do, on three members with users, while the members are lost in turn.

A client's program gets the servers, a user and a password. It registers port 7 of `shop`, and publishes `note` in the
group `G1`. It prints `stock=PORTS` for each list of healthy instances, and `config=CONTENT` for each content of
`shop.properties`.
"""

import json
import re

from migration_support import EVERYTHING, PASSWORD, Nacos, as_root, cluster, secure
from servers import TIMEOUT, until


def follow(servers, *command, env=None, losses=3, keeps_last=False):
    """`keeps_last` is for a client that ignores an empty list over HTTP."""
    members = cluster(servers, 3)
    secure(members[0], app=(EVERYTHING, "*"))
    api = Nacos(members[0].nacos, "app")
    api.instance("POST", "stock", 1)
    api.publish("shop.properties", "n=0")
    addresses = ",".join(member.nacos for member in members)
    # Clients keep logs and caches in the home directory.
    env = {"HOME": str(servers.directory), "JAVA_TOOL_OPTIONS": f"-Duser.home={servers.directory}"} | (env or {})
    client = servers.spawn("client", *command, addresses, "app", PASSWORD, env=env)

    def sees(name, value):
        def latest():
            return re.findall(rf"^{name}=(.*)$", client.output(), re.MULTILINE)[-1:]

        client.until(f"the client has {name}={value}", lambda: latest() == [value], 2 * TIMEOUT)

    sees("stock", "1")
    sees("config", "n=0")
    client.until("it has published", lambda: api.content("note", "G1") == "größe 100%")
    ports = [1]
    for number in range(2, 2 + losses):
        lost = next(filter(has_session, members), members[number % 3])
        lost.kill()
        others = [member for member in members if member is not lost]
        api = Nacos(others[0].nacos, "app")
        ports.append(number)
        for port in ports:
            api.instance("POST", "stock", port)
        until("it is published", lambda api=api, number=number: publishes(api, f"n={number}"))
        sees("stock", ",".join(map(str, ports)))
        sees("config", f"n={number}")
        lost.start().wait()
        until("the view is complete", lambda lost=lost: is_complete(lost))

    assert list(api.hosts("shop")) == [7]
    story = json.loads(as_root(others[0], "why", "127.0.0.1:7", "--output", "json").stdout)
    assert "removed" not in json.dumps(story), story
    for port in ports[keeps_last:]:
        api.instance("DELETE", "stock", port)
    sees("stock", "1" if keeps_last else "")


def has_session(member):
    return re.search(r"^quorate_registry_sessions [1-9]", member.http("/metrics")[1], re.MULTILINE)


def publishes(api, content):
    return api.http("POST", "v1/cs/configs", dataId="shop.properties", content=content)[0] == 200


def is_complete(member):
    return Nacos(member.nacos, "app").http("GET", "v1/ns/instance/list", serviceName="stock")[0] == 200
