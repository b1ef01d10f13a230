"""An alert lasts as long as its cause, and silences and the history follow it."""

import json

import pytest
from canary import FAST, Service, apply, cli, leader_of, shown
from servers import until
from webhook import Webhook

FLAGS = (*FAST, "--registry-warm-up", "0s", "--bcrypt-cost", "4")


def instance(server, service, port, method="PUT", namespace="default"):
    path = f"/v1/services/{service}/instances/127.0.0.1:{port}?namespace={namespace}"
    assert server.http(path, '{"ttl": "1h"}' if method == "PUT" else None, method=method)[0] == 200


def require(server, service, minimum=1):
    apply(server, {"service": service, "alerts": {"min_healthy": minimum, "for": "0s"}})


def firing(server):
    return {alert["service"]: alert for alert in shown(server, "alerts")}


def pass_a_resolution(server, service):
    """Waits until another alert has fired and resolved, which any resolution that was due has then preceded."""
    require(server, service)
    until("it fires", lambda: service in firing(server))
    require(server, service, 0)
    until("it resolves", lambda: service not in firing(server))


def test_an_alert_of_the_defaults_has_the_current_figure_and_outlasts_its_service_and_a_restart(servers):
    server = servers.start("serve", *FLAGS)
    instance(server, "db", 1, namespace="ops")
    require(server, "ops/*", 2)
    first = until("it fires", lambda: firing(server).get("db"))
    assert "db: 1, and" in first["summary"]
    instance(server, "db", 1, "DELETE", "ops")
    until("it has the new figure", lambda: "db: 0, and" in firing(server)["db"]["summary"])
    server.kill()
    server.start().wait()
    pass_a_resolution(server, "marker")
    assert firing(server)["db"]["starts_at_ms"] == first["starts_at_ms"]
    require(server, "ops/db", 0)
    until("it is retired", lambda: not firing(server))
    [record] = shown(server, "alerts", "history", "ops/*")
    assert shown(server, "alerts", "history", "--namespace", "ops") == [record]
    assert record["starts_at_ms"] == first["starts_at_ms"] < record["ends_at_ms"] and "db: 0" in record["summary"]
    page = json.loads(server.http("/v1/alerts/history?limit=1")[1])
    assert (page["alerts"], page["matching"]) == ([record], 2)
    assert json.loads(server.http(f"/v1/alerts/history?after={page['next']}")[1])["alerts"][0]["service"] == "marker"


def test_a_group_resolves_with_its_last_alert(servers):
    webhook = Webhook(servers)
    server = servers.start("serve", *FLAGS, "--alert-webhook", webhook.url)
    for service in ("one", "two"):
        require(server, service)
        webhook.wait("firing", service=service)
    for service, status in [("one", "firing"), ("two", "resolved")]:
        instance(server, service, 1)
        webhook.wait("resolved", service=service)
        assert webhook.accepted[-1]["body"]["status"] == status


def test_instances_that_no_route_reaches_do_not_count_and_a_paused_rollout_alerts(servers):
    server = servers.start("serve", *FLAGS)
    with Service([server], "shop") as service:
        apply(server, service.document(hold="1h") | {"alerts": {"min_healthy": 1}})
        for action in ("start", "pause"):
            service.rollout(action)
        assert "is paused at 20%" in until("it alerts", lambda: firing(server).get("shop"))["summary"]
        service.rollout("promote", "--full")
        until("it resolves", lambda: not firing(server))
        assert [(one["up"], one["callable"], one["problems"]) for one in shown(server, "services")] == [(2, 1, None)]
        cli(server, "deregister", "shop", "127.0.0.1:2")
        cause = "no instance can take calls (1 that no route reaches); route main has no instance in subset canary"
        assert cause in until("it alerts", lambda: firing(server).get("shop"))["summary"]
        assert [(one["up"], one["callable"], one["problems"]) for one in shown(server, "services")] == [(1, 0, cause)]
        [finding] = [one for one in shown(server, "doctor") if one["code"] == "no_callable_instance"]
        assert (finding["severity"], finding["problem"]) == ("warning", f"service default/shop: {cause}")


def test_a_service_whose_calls_fail_does_not_look_fine(servers):
    server = servers.start("serve", *FLAGS)
    with Service([server], "shop") as service:
        service.outcome = lambda version, number: ("fail", 0.001)
        service.keep_calling()
        until("it says so", lambda: "100% errors" in cli(server, "services").stdout)


def test_a_silence_outlasts_its_leader_and_holds_back_an_alert_until_it_ends(servers):
    webhook = Webhook(servers)
    members = servers.cluster("serve", 3, *FLAGS, "--alert-webhook", webhook.url)
    leader = leader_of(members)
    survivors = [member for member in members if member is not leader]
    server = survivors[0]
    assert "no known service" in cli(server, "alerts", "silence", "quiet", "--for", "1h", "--why", "planned").stderr
    cli(server, "alerts", "silence", "brief", "--for", "1h", "--alert", "servicetoofewinstances")
    for service in ("quiet", "brief"):
        require(server, service)
    until("both fire", lambda: len(firing(server)) == 2)
    assert firing(server)["quiet"]["silence"]["why"] == "planned" and "SILENCED UNTIL" in cli(server, "alerts").stdout
    require(server, "brief", 0)
    until("it resolves", lambda: "brief" not in firing(server))
    leader.kill()
    leader_of(survivors)
    require(server, "loud")
    webhook.wait("firing", service="loud")
    assert not webhook.alerts(service="quiet") and not webhook.alerts(service="brief")
    assert shown(server, "alerts", "history", "brief")[0]["silence"]["alert"] == "ServiceTooFewInstances"

    assert cli(server, "alerts", "silence", "quiet", "--for", "1s").stderr == ""
    webhook.wait("firing", service="quiet")
    assert [one["service"] for one in shown(server, "alerts", "silences")] == ["brief"]
    cli(server, "alerts", "silence", "*/*", "--for", "1h")
    require(server, "loud", 0)
    webhook.wait("resolved", service="loud")
    cli(server, "alerts", "unsilence", "*/*")
    actions = [record["action"] for record in shown(server, "audit")]
    assert "silence all alerts of default/quiet for 1h" in actions
    assert actions[-1] == "end the silence of all alerts in all namespaces"


def test_a_user_silences_and_sees_only_its_own_and_has_a_share_of_the_silences(servers):
    server = servers.start("serve", *FLAGS)
    for namespace in ("mine", "other"):
        require(server, f"{namespace}/web")
        cli(server, "alerts", "silence", f"{namespace}/web", "--for", "1h")
    until("both fire", lambda: len(shown(server, "alerts")) == 2)
    for role, right in [("team", "operate"), ("reader", "discover")]:
        cli(server, "role", "add", role)
        cli(server, "role", "grant-service", role, right, "*", "--namespace", "mine")
    for user in ("team", "reader", "root"):
        cli(server, "user", "add", user, stdin="password\n")
        cli(server, "user", "grant-role", user, user)
    cli(server, "auth", "enable")

    def session(user):
        token = json.loads(server.http("/v1/login", json.dumps({"user": user, "password": "password"}))[1])["token"]
        headers = {"Authorization": f"Bearer {token}"}
        return lambda path, **body: server.http(
            f"/v1/alerts/{path}", json.dumps(body) if body else None, headers=headers
        )

    team, reader, root = map(session, ("team", "reader", "root"))
    for path, field in [("silences", "silences"), ("history", "alerts")]:
        assert [one["namespace"] for one in json.loads(reader(path)[1])[field]] == ["mine"]
    for path in ("silences", "silences/clear"):
        for user, namespace in [(reader, "mine"), (team, "other"), (team, "*")]:
            assert user(path, namespace=namespace, duration="1h")[0] == 403
    # The limit is 2,000, and the silences so far have no user.
    for number in range(2000 - len(json.loads(root("silences")[1])["silences"])):
        assert json.loads(team("silences", namespace="mine", service=f"s{number}", duration="1h")[1])["user"] == "team"
    assert "silence limit reached" in team("silences", namespace="mine", duration="1h")[1]
    assert team("silences", namespace="mine", service="s0", duration="2h")[0] == 200
    assert root("silences", namespace="mine", duration="1h")[0] == 200


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *FLAGS)


@pytest.mark.parametrize(
    ("body", "hint"),
    [
        ({"service": "web"}, "needs a 'duration'"),
        ({"service": "web", "duration": "31d"}, "from 1s to 30d"),
        ({"service": "web", "duration": 5}, "duration"),
        ({"duration": "1h"}, "needs a 'service' or a 'namespace'"),
        ({"service": "", "duration": "1h"}, "no name may be empty"),
        ({"service": "web", "namespace": "*", "duration": "1h"}, "needs its namespace"),
        ({"service": "web", "alert": "Typo", "duration": "1h"}, "ServiceHighLatency"),
        ({"service": "web", "alert": "EvictionBudgetExhausted", "duration": "1h"}, "the whole cluster"),
        ({"service": "web", "why": "a\nb", "duration": "1h"}, "control characters"),
    ],
)
def test_a_bad_silence_is_rejected_with_a_next_step(server, body, hint):
    response = server.http("/v1/alerts/silences", json.dumps(body))
    assert response[0] == 400 and hint in response[1]
