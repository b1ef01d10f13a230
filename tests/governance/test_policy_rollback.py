"""A policy's rollback, judged by where an SDK's calls go."""

import json

import pytest
from canary import FAST, Service, apply, cli, shown
from servers import until

NEXT = {"subsets": {"stable": "version=2", "canary": "version=3"}}


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *FAST)


@pytest.fixture
def service(server, request):
    with Service([server], request.node.name) as service:
        yield service


def roll_out(service):
    service.rollout("start")
    service.rollout("promote", "--full")


def versions_after_rollback(service, *flags, scope=None):
    cli(service.server, "policy", "rollback", scope or service.name, "--wait", *flags)
    return {service.client.pick(service.name).instance.version for _ in range(100)}


def test_a_rollback_restores_the_result_of_a_rollout_however_it_was_dropped(server, service):
    apply(server, service.document())
    roll_out(service)
    cli(server, "policy", "delete", service.name)
    assert versions_after_rollback(service) == {"2"}
    text = cli(server, "policy", "get", service.name).stdout
    cli(server, "policy", "apply", "-", "--force", stdin=text)
    assert versions_after_rollback(service) == {"2"}

    service.instances["3"] = service.register("3")
    apply(server, service.document() | NEXT)
    roll_out(service)
    assert versions_after_rollback(service) == {"2"}
    assert service.rollout("status")["percent"] is None
    assert versions_after_rollback(service) == {"3"}
    assert versions_after_rollback(service, "--force") == {"1"}


def test_a_rollback_gives_no_calls_to_a_canary_that_was_taken_back_since(server, service):
    apply(server, service.document())
    first = shown(server, "policy", "get", service.name)["revision"]
    service.rollout("start")
    apply(server, service.document() | NEXT)
    assert versions_after_rollback(service) == {"1", "2"}
    service.rollout("abort")
    apply(server, service.document() | NEXT)
    assert versions_after_rollback(service, "--to", first) == {"1"}


def test_a_rollback_of_defaults_restores_their_services_splits(servers):
    server = servers.start("serve", *FAST)
    with Service([server], "orders") as service:
        defaults = service.document() | {"service": "default/*"}
        apply(server, defaults)
        roll_out(service)
        apply(server, defaults | NEXT)
        assert versions_after_rollback(service, scope="default/*") == {"2"}


def test_a_rollback_that_empties_a_route_with_traffic_warns_or_fails(server, service):
    def emptied():
        return shown(server, *rollback, "--dry-run")["previews"][0]["emptied_routes"]

    rollback, path = ("policy", "rollback", service.name), f"/v1/policies/{service.name}/rollback"
    gone = service.document() | {"subsets": {"stable": "version=0", "canary": "version=9"}}
    apply(server, gone)
    apply(server, service.document())
    assert emptied() == []
    service.keep_calling()
    assert until("calls are reported", emptied) == ["main"]
    before = shown(server, "policy", "get", service.name)
    refused = cli(server, *rollback, "--fail-if-empty", check=False)
    status, text = server.http(f"{path}?fail_if_empty=true", "{}")
    assert refused.returncode and "route main of" in refused.stderr
    assert status == 409 and "route main of" in text
    assert shown(server, "policy", "get", service.name) == before

    assert json.loads(server.http(path, "{}")[1])["previews"][0]["emptied_routes"] == ["main"]
    cli(server, *rollback, "--fail-if-empty")
    for script in (
        cli(server, *rollback, check=False),
        server.quorate("policy", "apply", "-", stdin=json.dumps(gone), check=False),
    ):
        assert script.returncode == 8 and "has traffic and would be empty" in script.stderr
    cli(server, *rollback, "--yes")
    # A route that is empty already does not stand in the way.
    apply(server, gone | {"call": {"timeout": "7s"}})
    cli(server, *rollback, "--fail-if-empty")
