"""Rollouts, with real servers and SDK traffic."""

import json
import pathlib
import struct
import subprocess

import jsonschema
import pytest
import quorate
from canary import FAST, Service, apply, cli, leader_of, shown
from python_support import Site
from servers import until
from webhook import Webhook

ROLLED_BACK, PAUSED, TIMED_OUT, NOT_FOUND = 11, 12, 8, 6


@pytest.fixture(scope="module")
def server(module_servers):
    server = module_servers.start("serve", *FAST)
    return server


@pytest.fixture
def service(server, request):
    with Service([server], request.node.name.replace("[", "-").rstrip("]")) as service:
        yield service


def test_a_healthy_canary_gets_all_calls_and_keeps_them_when_the_old_file_is_applied_again(server, service):
    apply(server, service.document())
    service.keep_calling()
    code, events = service.follow("start")
    assert (code, [event["percent"] for event in events]) == (0, [20, 50, 100])
    assert service.rollout("status")["evidence"]["canary"]["calls"] >= 30
    apply(server, service.document() | {"call": {"timeout": "7s"}})
    until("the change arrives", lambda: "call" in service.client.policy(service.name).document)
    assert {service.client.pick(service.name).instance.version for _ in range(100)} == {"2"}
    assert "still gives 100%" in cli(server, "rollout", "start", service.name, check=False).stderr
    assert service.rollout("abort")["state"] == "aborted"
    service.await_share(0)


FAULTS = {
    "errors": (lambda number: ("ok" if number % 3 else "fail", 0.001), "too many failed calls"),
    "outage": (lambda number: ("connect_fail", 0.001), "failed calls"),
    "slow": (lambda number: ("ok", 0.5), "slower than 300ms"),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_faulty_canary_is_rolled_back(server, service, fault):
    outcome, words = FAULTS[fault]
    service.outcome = lambda version, number: outcome(number) if version == "2" else ("ok", 0.001)
    apply(server, service.document(slow="300ms") | {"breaker": {"backoff": "200ms"}})
    service.keep_calling()
    code, events = service.follow("start")
    assert (code, [event["percent"] for event in events]) == (ROLLED_BACK, [20, 0])
    status = service.rollout("status")
    assert words in status["reason"]
    assert status["evidence"]["canary"]["slow" if fault == "slow" else "failures"] > 0
    service.await_share(0)


def test_thin_traffic_pauses_and_a_vanished_canary_is_still_rolled_back(server, service):
    apply(server, service.document(max_wait="200ms"))
    code, events = service.follow("start")
    assert (code, events[-1]["percent"]) == (PAUSED, 20)
    assert "0 of 30 calls" in events[-1]["reason"]
    service.await_share(20)
    service.instances["2"].deregister()
    service.await_share(0)
    assert service.follow("status")[0] == ROLLED_BACK
    assert "no instance" in cli(server, "rollout", "start", service.name, check=False).stderr


def test_no_action_moves_calls_to_an_empty_side_unannounced(server, service):
    service.outcome = lambda version, number: ("ok" if version == "1" or number % 3 else "fail", 0.001)
    apply(server, service.document(hold="1h", max_error_rate="1%"))
    service.instances["1"].deregister()
    until("stable is gone", lambda: len(service.client.discover(service.name).instances) == 1)
    service.keep_calling()
    assert service.follow("start")[0] == PAUSED
    status = service.rollout("status")
    warned = [warning["action"] for warning in status["warnings"]]
    assert (status["percent"], warned) == (20, ["promote", "promote_full", "abort"])
    assert "the rollback waits" in status["reason"] and "failed calls exceed 1%" in status["reason"]
    service.instances["1"] = service.register("1")
    service.await_share(0)

    service.outcome = lambda version, number: ("ok", 0.001)
    apply(server, service.document(hold="1h"))
    service.rollout("start")
    assert cli(server, "rollout", "promote", service.name, "--full").stderr == ""
    service.instances["1"].deregister()
    until("there is a warning", lambda: service.rollout("status")["warnings"])
    assert cli(server, "rollout", "abort", service.name, check=False).returncode == 8
    assert cli(server, "rollout", "abort", service.name, "--yes").stderr.count("moves 100% of the calls") == 1


def test_a_canary_that_returns_404_is_rolled_back_by_its_bound(server):
    with Site(server) as site:
        for version, status in [("1", "200 OK"), ("2", "404 Not Found")]:
            address = site.wsgi(lambda _, start, status=status: start(status, []) and [])
            site.register("shop", address, version=version)
        call, name = site.adapter("httpx", "web"), f"{site.namespace}/shop"
        site.apply(
            "shop",
            subsets={"stable": "version=1", "canary": "version=2"},
            routes=[{"name": "main", "to": [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 1}]}],
            rollout={"route": "main", "subset": "canary", "steps": [50], "max_status_rate": {"404": "1%"}},
        )
        cli(server, "rollout", "start", name)

        def rolled_back():
            for _ in range(10):
                call("GET", "http://shop/")
            status = shown(server, "rollout", "status", name)
            return status["state"] == "rolled_back" and status

        assert "calls with status 404 exceed 1%" in until("it is rolled back", rolled_back)["reason"]


def test_a_dry_run_warns_that_requiring_certificates_can_deny_current_callers(server, service):
    service.keep_calling()
    document = json.dumps({"service": service.name, "callers": {"verified": True}})
    dry_run = ("policy", "apply", "-", "--dry-run")
    until("it warns", lambda: "without a client certificate" in cli(server, *dry_run, stdin=document).stdout)


def test_a_step_waits_while_both_sides_fail(server, service):
    service.outcome = lambda version, number: ("fail", 0.001)
    apply(server, service.document(max_wait="1h") | {"breaker": {"backoff": "100ms", "max_backoff": "100ms"}})
    service.keep_calling()
    service.rollout("start")
    until("enough calls have failed", lambda: service.rollout("status")["evidence"]["outage_calls"] > 1000)
    status = service.rollout("status")
    assert (status["state"], status["percent"]) == ("running", 20)
    assert "both sides were failing" in status["reason"]
    findings = [one["problem"] for one in shown(server, "doctor") if one["code"] == "calls_failing"]
    assert any(service.name in problem for problem in findings)


def test_a_stepping_wall_clock_neither_ends_a_hold_nor_hides_a_fault(servers, tmp_path):
    library, offset = tmp_path / "preload.so", tmp_path / "offset"
    source = pathlib.Path(__file__).parents[1] / "tests/chaos/preload.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
    offset.write_bytes(bytes(8))

    def step(seconds):
        with offset.open("r+b") as file:
            file.write(struct.pack("q", seconds))

    def judged_calls():
        status = service.rollout("status")
        assert (status["state"], status["percent"]) == ("running", 20)
        return status["evidence"]["canary"]["calls"]

    server = servers.member("serve", *FAST)
    server.env |= {"LD_PRELOAD": str(library), "CLOCK_STEP_FILE": str(offset)}
    with Service([server.start().wait()], "shop") as service:
        apply(server, service.document(hold="30m"))
        service.keep_calling()
        step(7200)
        service.rollout("start")
        for seconds in (14400, 0):
            before = judged_calls()
            step(seconds)
            until("the evidence grows", lambda before=before: judged_calls() > before + 100)
        service.outcome = lambda version, number: ("ok" if version == "1" or number % 3 else "fail", 0.001)
        assert service.follow("status")[0] == ROLLED_BACK


def test_operators_steer_a_rollout_over_http_as_the_schema_describes(server, service):
    reference = json.loads(server.http("/v1/openapi.json")[1])

    def request(path, body=None, schema="Rollout"):
        status, text = server.http(path, None if body is None else json.dumps(body))
        pointer = f"#/components/schemas/{schema if status == 200 else 'Error'}"
        jsonschema.validate(json.loads(text), reference | {"$ref": pointer})
        return status, json.loads(text)

    def change(action, **body):
        status, rollout = request(f"/v1/rollouts/{service.name}/{action}", body)
        return (rollout["state"], rollout["percent"]) if status == 200 else status

    assert [change("start"), change("pause"), change("finish"), change("start", whi="")] == [404, 404, 400, 400]
    apply(server, service.document(hold="1h", steps=[10, 20, 30, 100], slow="1s"))
    assert [change("start", by="ci", why="release 2"), change("start")] == [("running", 10), 409]
    assert "holding" in request(f"/v1/rollouts/{service.name}")[1]["reason"]
    assert (
        cli(server, "rollout", "status", service.name, "--wait", "--timeout=0.1", check=False).returncode == TIMED_OUT
    )
    assert [change("pause"), change("resume"), change("promote")] == [("paused", 10), ("running", 10), ("running", 20)]
    service.await_share(20)
    assert [change("promote", full=True), change("pause")] == [("succeeded", 100), 409]
    assert service.name in [one["service"] for one in request("/v1/rollouts", schema="Rollouts")[1]["rollouts"]]
    assert request("/v1/rollouts?namespace=other", schema="Rollouts")[1]["rollouts"] == []
    request("/v1/alerts", schema="Alerts")
    assert "started by ci: release 2" in cli(server, "rollout", "status", service.name).stdout
    assert f"rollout promote --full: number 1 of {service.name}" in cli(server, "audit").stdout
    assert cli(server, "rollout", "status", "unknown", check=False).returncode == NOT_FOUND


def test_only_a_change_of_its_route_ends_a_rollout(server, service):
    apply(server, service.document(hold="1h"))
    service.rollout("start")
    apply(server, service.document(hold="2h"))
    cli(server, "policy", "rollback", service.name)
    assert service.rollout("status")["state"] == "running"
    service.await_share(20)
    history = cli(server, "policy", "history", service.name).stdout.splitlines()
    assert "rollout 1: running at 20%" in history[-2] and "roll back" in history[1]
    change = {"stdin": json.dumps(service.document(canary="3")), "check": False}
    dry_run = ["policy", "apply", "-", "--dry-run"]
    assert [cli(server, *dry_run, *more, **change).returncode for more in ([], ["--fail-on-warning"])] == [0, 1]
    assert "this change aborts rollout 1" in cli(server, "policy", "apply", "-", **change).stderr
    apply(server, service.document(hold="1h"))
    status = service.rollout("status")
    assert (status["state"], status["percent"]) == ("aborted", None)
    service.await_share(0)
    assert service.rollout("start")["number"] == 2
    cli(server, "policy", "delete", service.name)
    assert service.follow("status")[0] == ROLLED_BACK


def test_a_new_leader_continues_a_rollout_and_repeats_no_alert(servers):
    webhook = Webhook(servers)
    members = servers.cluster("serve", 3, *FAST, "--alert-webhook", webhook.url, "--registry-warm-up", "0s")
    old = leader_of(members)
    others = [member for member in members if member is not old]
    with Service(others, "shop") as service:
        apply(others[0], service.document(hold="1h") | {"alerts": {"min_healthy": 3}})
        service.rollout("start")
        webhook.wait("firing", alertname="ServiceTooFewInstances")
        # Deliveries to one receiver are sequential, so the next one shows that the first has been recorded.
        apply(others[0], {"service": "marker", "alerts": {"min_healthy": 1, "for": "0s"}})
        webhook.wait("firing", service="marker")
        old.kill()
        leader_of(others)
        service.outcome = lambda version, number: ("fail" if version == "2" and number % 3 == 0 else "ok", 0.001)
        service.keep_calling()
        assert service.follow("status")[0] == ROLLED_BACK
        assert "too many failed calls" in webhook.wait("firing", alertname="RolloutFailed")["annotations"]["summary"]
        service.rollout("abort")
        apply(others[0], service.document(hold="1h") | {"alerts": {"min_healthy": 1}})
        for name in ("ServiceTooFewInstances", "RolloutFailed"):
            webhook.wait("resolved", alertname=name, service="shop")
            assert [one["status"] for one in webhook.alerts(alertname=name, service="shop")] == ["firing", "resolved"]


def test_a_rollout_stands_still_on_a_standby_and_survives_a_restart(servers):
    server = servers.start("serve", *FAST)
    with Service([server], "shop") as service:
        apply(server, service.document())
        service.rollout("start")
        cli(server, "standby", "demote")
        service.keep_calling()
        assert "standby" in cli(server, "rollout", "abort", "shop", check=False).stderr
        assert cli(server, "rollout", "status", "shop", "--wait", "--timeout=0.7", check=False).returncode == TIMED_OUT
        server.kill()
        server.start().wait()
        assert [(one["state"], one["percent"]) for one in shown(server, "rollout")] == [("running", 20)]
        cli(server, "standby", "promote")
        assert service.follow("status")[0] == 0


def test_a_canary_with_an_ejected_instance_is_rolled_back_although_stable_fails_more(server, service):
    for port in range(3, 6):
        service.enter_context(service.client.register(service.name, f"127.0.0.1:{port}", version="2", ttl=600))
    # Only the fleet's ejection acts here: the callers' own breakers never open.
    tolerant = {"breaker": {"consecutive_failures": 1000, "min_requests": 100000}}
    # The instance is in two subsets.
    tolerant["subsets"] = service.document()["subsets"] | {"another": "version=2"}
    apply(
        server, service.document(steps=[50], hold="1h") | tolerant | {"balance": {"algorithm": "weighted_round_robin"}}
    )
    service.rollout("start")
    callers = [service.enter_context(quorate.Client(server.client)) for _ in range(3)]
    for caller in callers:
        caller.discover(service.name)

    def call_and_look():
        for caller in callers * 80:
            pick = caller.pick(service.name)
            pick.report(quorate.Outcome.FAIL if pick.id in ("127.0.0.1:1", "127.0.0.1:2") else quorate.Outcome.OK)
        status = json.loads(server.http(f"/v1/rollouts/{service.name}")[1])
        return status["state"] == "rolled_back" and status["reason"]

    assert "127.0.0.1:2 was ejected" in until("it is rolled back", call_and_look)
