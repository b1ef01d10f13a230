"""Consul's API across members, without a quorum, and after a restart."""

import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from consul_support import Backend, agents
from servers import until

TTL = {"TTL": "10m"}
STOPPING = ["stopping", "restarting"]


def stored(agent):
    return agent.server.quorate("persistent", "list").stdout


def test_any_member_serves_a_registration_and_a_minority_goes_on(servers):
    one, two, three = agents(servers, 3, "--registry-warm-up", "1s")
    one.register({"Name": "web", "ID": "beating", "Check": TTL})
    two.put("check/pass/service:beating")
    two.register({"Name": "web", "ID": "leaving"})
    three.put("service/deregister/leaving")
    one.register({"Name": "web", "ID": "moved", "Port": 1})
    for name in STOPPING:
        one.register({"Name": name})
    for agent in (one, two, three):
        agent.until("web", {"beating": "passing", "moved": "passing"})
    until(
        "an index is the same everywhere", lambda: one.client.health.service("web") == two.client.health.service("web")
    )

    two.server.kill()
    three.server.kill()
    until("the quorum is lost", lambda: one.get("status/leader") == "")
    one.put("check/warn/service:beating")
    for name, check in [("plain", None), ("ttl", TTL), ("undone", None)]:
        one.register({"Name": "web", "ID": name, "Check": check})
    one.put("check/pass/service:ttl")
    one.put("service/deregister/undone")
    probed = {"Name": "web", "ID": "probed", "Check": {"HTTP": Backend(servers).url, "Interval": "1s"}}
    assert "quorum" in one.register(probed, expect=500)
    one.register({"Name": "web", "ID": "moved", "Port": 2})
    for name in STOPPING:
        one.put(f"service/deregister/{name}")

    def live(service):
        instances = json.loads(one.server.http(f"/v1/services/{service}")[1])["instances"]
        return {instance["id"]: (instance["address"], instance["status"]) for instance in instances}

    # The slot's leader registers each stored instance again every 5 s.
    end = time.monotonic() + 6
    while time.monotonic() < end:
        assert live("stopping") == {"stopping": ("127.0.0.1:0", "down")}
        assert live("web")["moved"] == ("127.0.0.1:2", "up")
        time.sleep(0.1)
    expected = {"beating": "warning", "moved": "passing", "plain": "passing", "ttl": "passing"}
    assert one.statuses("web") == expected
    assert list(one.get("catalog/services")) == ["consul", "web"]

    # The majority comes back without this member, and takes an identical registration meanwhile.
    one.server.pause()
    two.server.start()
    three.server.start().wait()
    three.register({"Name": "restarting"})

    one.server.process.send_signal(signal.SIGCONT)
    until("the changes are stored", lambda: "stopping" not in (ids := stored(two)) and "plain" in ids and ":2" in ids)
    until("the new ID is known", lambda: two.http("agent/check/pass/service:ttl", method="PUT")[0] == 200)
    for agent in (one, two):
        agent.until("web", expected)
        agent.until("restarting", {"restarting": "passing"})
    until("the instance is gone", lambda: live("stopping") == {})
    assert "restarting" in stored(one)


def test_registrations_outlast_a_restart_and_no_list_is_shorter_meanwhile(servers):
    [agent] = agents(servers, 1)
    agent.register({"Name": "web", "ID": "plain"})
    agent.register({"Name": "web", "ID": "ttl", "Check": TTL})
    agent.server.kill()
    agent.server.command += ["--registry-warm-up", "10m"]
    agent.server.start().wait()
    for path in ("health/service/web", "catalog/services", "health/state/any?index=1&wait=50ms"):
        assert agent.http(path)[0] == 500

    with ThreadPoolExecutor() as pool:
        blocked = pool.submit(agent.http, "health/service/web?index=1")
        with pytest.raises(TimeoutError):
            blocked.result(0.3)
        assert agent.server.stop() == 0
        assert blocked.result(60)[0] == 500

    agent.server.command[-1] = "1s"
    agent.server.start().wait()
    assert len(agent.get("health/service/web?index=1")) == 2
    agent.until("web", {"plain": "passing", "ttl": "critical"})
    agent.put("check/pass/service:ttl")
    assert agent.statuses("web") == {"plain": "passing", "ttl": "passing"}
