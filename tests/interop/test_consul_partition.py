"""Two hosts use the same Consul IDs on the two sides of a partition."""

import json
import signal

from consul_support import Host, agents
from servers import until

from tests.frontends.test_consul_pending import FLAGS, isolate, pending, stored


def test_hosts_keep_their_instances_of_one_id_across_a_partition(servers):
    one, two, three = agents(servers, 3, *FLAGS)
    a, b = Host(one, "127.0.0.11"), Host(two, "127.0.0.12")

    def add(host, name, status="passing"):
        host.register({"Name": "web", "ID": name, "Port": 1, "Check": status and {"TTL": "10m", "Status": status}})

    def up(agent):
        instances = json.loads(agent.server.http("/v1/services/web")[1]).get("instances", [])
        return {one["id"]: one["address"] for one in instances if one["status"] == "up"}

    for name in ("left", "paused"):
        add(a, name, None)
    for host in (a, b):
        add(host, "shared")
    until("both are known", lambda: "shared@127.0.0.12" in up(one) and len(stored(one)) == 4)
    isolate(one, two, three)
    add(a, "earlier")
    a.put("service/deregister/shared")
    one.server.kill()

    two.server.start()
    three.server.start().wait()
    two.server.wait()
    for name in ("earlier", "later", "left", "paused"):
        add(b, name)
    b.put("check/pass/service:shared")
    two.server.until("they are stored", lambda: pending(two) == [])
    for other in (two, three):
        other.server.pause()

    # This member has missed that the other host has these IDs now.
    one.server.start()
    until("it has no leader", lambda: one.http("status/leader") == (200, '""'), ignoring=OSError)
    add(a, "later")
    a.put("check/pass/service:earlier")
    a.put("service/deregister/left")
    a.put("service/maintenance/paused?enable=true")
    a.put("service/deregister/shared", expect=500)
    for other in (two, three):
        other.server.process.send_signal(signal.SIGCONT)

    expected = dict.fromkeys(("earlier", "later", "left", "paused", "shared@127.0.0.12"), "127.0.0.12:1")
    expected |= dict.fromkeys(("earlier@127.0.0.11", "later@127.0.0.11"), "127.0.0.11:1")
    one.server.until("the files are gone", lambda: pending(one) == [])
    assert stored(two) == expected
    until("all are live", lambda: up(one) == up(three) == expected)
    a.put("service/deregister/shared", expect=404)
    a.put("service/deregister/later")
    assert stored(two).keys() == expected.keys() - {"later@127.0.0.11"}

    # Heartbeats may be arriving at a member that cannot be reached.
    three.server.kill()
    b.put("check/fail/service:later")
    add(Host(two, "127.0.0.13"), "later")
    until("both are stored", lambda: {"later", "later@127.0.0.13"} <= stored(two).keys())
