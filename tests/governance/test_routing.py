"""Picks under a policy against a real server: `subset=K` keeps the canary, and reports say how calls were routed."""

import contextlib
import json

import pytest
import quorate
from quorate import Outcome
from servers import until

FIELDS = ("calls", "retries", "fallbacks", "no_endpoints")


@pytest.fixture(scope="module")
def member(module_servers):
    return module_servers.cluster("serve", 1, "--traffic-interval", "200ms")[0]


@contextlib.contextmanager
def caller(member, service, versions, routes, **options):
    """A client that has the service's instances, one of each version listed, and a policy with these routes."""
    policy = {"service": service, "subsets": {"stable": "version=1", "canary": "version=2"}, "routes": routes}
    status, text = member.http("/v1/policies", data=json.dumps(policy), headers={"Content-Type": "application/json"})
    assert status == 200, text
    with quorate.Client(member.client, request_timeout=60) as provider, contextlib.ExitStack() as stack:
        for port, version in enumerate(versions, 1):
            stack.enter_context(provider.register(service, f"h:{port}", version=version))
        with quorate.Client(member.client, request_timeout=60, caller="web", **options) as client:
            client.discover(service)
            yield client


def test_a_caller_with_a_subset_selector_still_reaches_the_canary(member):
    routes = [{"name": "main", "to": [{"subset": "canary", "weight": 1}, {"subset": "stable", "weight": 1}]}]
    with caller(member, "large", "2" + "1" * 30, routes, selectors={"large": "subset=2"}) as client:
        addresses = {client.pick("large").address for _ in range(500)}
    assert len(addresses) == 3
    assert "h:1" in addresses


def test_reports_count_retries_fallbacks_and_calls_without_an_instance(member):
    routes = [
        {"name": "strict", "match": {"method": ["PUT"]}, "to": [{"subset": "canary"}]},
        {"name": "main", "to": [{"subset": "canary"}], "else": "stable"},
    ]
    with caller(member, "counted", "11", routes) as client:
        with pytest.raises(quorate.NoEndpointsError, match="route strict"):
            client.pick("counted", method="PUT")
        first = client.pick("counted")
        first.report(Outcome.FAIL)
        client.pick("counted", exclude=[first.id]).report(Outcome.CANCELLED)
        client.pick("counted", exclude=[first.id]).report(Outcome.OK)

        def counts():
            status, text = member.http("/v1/traffic/counted?window=10m&by=route")
            services = json.loads(text)["services"] if status == 200 else []
            rows = [row for service in services for row in service["rows"]]
            return {row["route"]: tuple((row | row["outcomes"])[field] for field in FIELDS) for row in rows}

        def is_complete():
            found = counts()
            return "strict" in found and found.get("main", (0,))[0] == 2

        until("the report arrives", is_complete)
        assert counts() == {"strict": (1, 0, 0, 1), "main": (2, 1, 2, 0)}
