"""Consul's API across members, without a quorum, and after a restart."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from consul_support import Backend, agents
from servers import until

TTL = {"TTL": "10m"}


def test_any_member_serves_a_registration_and_a_minority_goes_on(servers):
    one, two, three = agents(servers, 3)
    one.register({"Name": "web", "ID": "beating", "Check": TTL})
    two.put("check/pass/service:beating")
    two.register({"Name": "web", "ID": "leaving"})
    three.put("service/deregister/leaving")
    for agent in (one, two, three):
        agent.until("web", {"beating": "passing"})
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
    assert "quorum" in one.register(probed, expect=503)
    assert "quorum" in one.put("service/deregister/beating", expect=503)
    expected = {"beating": "warning", "plain": "passing", "ttl": "passing"}
    assert one.statuses("web") == expected
    assert list(one.get("catalog/services")) == ["web"]

    two.server.start().wait()
    until("they are stored", lambda: two.http("agent/check/pass/service:ttl", method="PUT")[0] == 200)
    until("both are", lambda: "plain" in two.server.quorate("persistent", "list").stdout)
    two.until("web", expected)


def test_registrations_outlast_a_restart_and_no_list_is_shorter_meanwhile(servers):
    [agent] = agents(servers, 1)
    agent.register({"Name": "web", "ID": "plain"})
    agent.register({"Name": "web", "ID": "ttl", "Check": TTL})
    agent.server.kill()
    agent.server.command += ["--registry-warm-up", "10m"]
    agent.server.start().wait()
    for path in ("health/service/web", "catalog/services", "health/state/any?index=1&wait=50ms"):
        assert agent.http(path)[0] == 503

    with ThreadPoolExecutor() as pool:
        blocked = pool.submit(agent.http, "health/service/web?index=1")
        with pytest.raises(TimeoutError):
            blocked.result(0.3)
        assert agent.server.stop() == 0
        assert blocked.result(60)[0] == 503

    agent.server.command[-1] = "1s"
    agent.server.start().wait()
    assert len(agent.get("health/service/web?index=1")) == 2
    agent.until("web", {"plain": "passing", "ttl": "critical"})
    agent.put("check/pass/service:ttl")
    assert agent.statuses("web") == {"plain": "passing", "ttl": "passing"}
