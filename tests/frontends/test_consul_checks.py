"""Consul's checks: several in one registration, their requests and secrets, and `agent/check` and `agent/health`."""

import base64
import json
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from consul_support import Backend, agents
from servers import QUORATE, TIMEOUT, run, until


@pytest.fixture(scope="module")
def agent(module_servers):
    return agents(module_servers, 1)[0]


def live(agent, service):
    instances = json.loads(agent.server.http(f"/v1/services/{service}")[1])["instances"]
    return [(one["status"], one["weight"]) for one in instances]


def becomes(agent, service, **expected):
    until(f"the checks are {expected}", lambda: agent.checks(service) == expected)


def test_an_instance_has_the_worst_status_of_its_checks(servers):
    one, two, three = agents(servers, 3)
    backend = Backend(servers)
    checks = [
        {"CheckID": "http", "HTTP": backend.url, "Interval": "100ms"},
        {"CheckID": "slow", "TTL": "10m", "Status": "passing"},
        {"CheckID": "beat", "TTL": "10m"},
    ]
    body = {"Name": "web", "Port": 1, "Weights": {"Passing": 5, "Warning": 2}, "Checks": checks}
    one.register(body)
    two.put("check/pass/beat?note=fine")
    becomes(three, "web", http="passing", slow="passing", beat="passing")
    assert live(three, "web") == [("up", 500)]
    assert three.checks("web", "Output")["beat"] == "fine"

    backend.status = 429
    becomes(three, "web", http="warning", slow="passing", beat="passing")
    assert (live(three, "web"), three.get("health/service/web?passing")) == ([("up", 200)], [])
    three.put("check/fail/beat")
    backend.status = 200
    becomes(one, "web", http="passing", slow="passing", beat="critical")
    assert live(one, "web") == [("down", 500)]

    # Each TTL lapses by itself, although the other checks keep the instance alive.
    one.put("check/pass/beat")
    checks[1]["TTL"] = "1s"
    one.register(body)
    becomes(two, "web", http="passing", slow="critical", beat="passing")
    assert two.checks("web", "Output")["slow"] == "TTL expired"


def test_no_state_is_lost_when_members_write_an_instances_checks_at_once(servers):
    members, backend = agents(servers, 3), Backend(servers)

    def start(number):
        checks = [{"CheckID": f"{name}{number}", "TTL": "10m"} for name in "ab"]
        checks += [{"TTL": "10m", "Status": "passing"}, {"HTTP": backend.url, "Interval": "1m"}]
        members[number % 3].register({"Name": f"web{number}", "Checks": checks})
        members[(number + 1) % 3].put(f"check/pass/a{number}")
        members[(number + 2) % 3].put(f"check/pass/b{number}")

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(start, range(30)))
    until(
        "all checks pass",
        lambda: all(len(one.get("health/state/passing?filter=CheckID!=serfHealth")) == 4 * 30 for one in members),
    )


def test_heartbeats_keep_a_check_passing_and_wake_no_blocking_query(agent):
    checks = [{"CheckID": "quick", "TTL": "10m"}, {"CheckID": "lapsing", "TTL": "1s", "Status": "passing"}]
    agent.register({"Name": "beating", "Checks": checks})
    agent.put("check/pass/quick")
    becomes(agent, "beating", quick="passing", lapsing="critical")
    before = agent.client.health.service("beating")
    agent.put("check/pass/quick")
    assert agent.client.health.service("beating") == before


def test_a_kratos_registration_is_returned_as_it_was_given(agent, servers):
    port = Backend(servers).port
    given = {
        "TaggedAddresses": {"Grpc_1": {"Address": f"grpc://127.0.0.1:{port}", "Port": port}},
        "EnableTagOverride": True,
        "Locality": {"Region": "eu", "Zone": "eu-1"},
    }
    probe = {"TCP": f"127.0.0.1:{port}", "Interval": "1s", "Timeout": "5s", "Notes": "the port"}
    agent.register({"Name": "kratos", "Checks": [probe, {"CheckID": "service:kratos", "TTL": "10m"}]} | given)
    agent.put("check/update/service:kratos", {"Status": "passing", "Output": "pass"})
    agent.until("kratos", {"kratos": "passing"})
    [entry] = agent.get("health/service/kratos")
    assert {name: entry["Service"][name] for name in given} == given
    assert agent.get("catalog/service/kratos")[0]["ServiceTaggedAddresses"] == given["TaggedAddresses"]
    fields = [entry["Checks"][1][name] for name in ("CheckID", "Interval", "Timeout", "Notes")]
    assert fields == ["service:kratos:1", "1s", "5s", "the port"]


def test_the_first_result_decides_and_later_ones_must_agree(agent, servers):
    backend = Backend(servers)
    probe = {"HTTP": backend.url, "Interval": "300ms", "SuccessBeforePassing": 100, "FailuresBeforeCritical": 100}
    checks = [probe | {"CheckID": "patient"}, probe | {"CheckID": "wary", "FailuresBeforeWarning": 2}]
    agent.register({"Name": "failing", "Checks": checks})
    becomes(agent, "failing", patient="passing", wary="passing")
    assert len(backend.paths) < 200
    backend.status = 500
    becomes(agent, "failing", patient="passing", wary="warning")
    agent.put("service/deregister/failing")


def test_a_probe_has_its_given_status_until_its_first_result(agent):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        agent.register(
            {"Name": "early", "Check": {"HTTP": url, "Interval": "1s", "Timeout": "1m", "Status": "passing"}}
        )
        assert live(agent, "early") == [("up", 100)]
    agent.until("early", {"early": "critical"})
    agent.put("service/deregister/early")


def test_a_redirect_passes_only_where_it_leads_to_2xx(agent, servers):
    backend, elsewhere = Backend(servers), Backend(servers, host="127.0.0.2")
    backend.redirects = {
        "/see": (303, "/seen"),
        "/again": (307, "/repeated"),
        "/off": (302, "/seen"),
        "/away": (302, elsewhere.url),
        "/cached": (304, None),
    }
    post = {"Interval": "100ms", "Status": "warning", "Method": "POST", "Body": "ping"}
    checks = [
        post | {"CheckID": path[1:], "HTTP": backend.url + path, "DisableRedirects": path == "/off"}
        for path in backend.redirects
    ]
    agent.register({"Name": "moved", "Checks": checks})
    becomes(agent, "moved", see="passing", again="passing", off="critical", away="critical", cached="critical")
    agent.put("service/deregister/moved")
    sent = {path: (method, body) for method, path, _, body in backend.requests}
    assert (sent["/seen"], sent["/repeated"], elsewhere.paths) == (("GET", ""), ("POST", "ping"), [])


def test_secrets_reach_the_target_a_backup_and_a_standby_and_nothing_else(servers):
    [primary], [standby], backend = agents(servers, 1), agents(servers, 1), Backend(servers, "you sent hush-key")
    backend.status = 500
    url = f"http://probe:hush-password@127.0.0.1:{backend.port}/up?key=hush-query"
    check = {"HTTP": url, "Interval": "100ms", "Method": "POST", "Body": "hush-body"}
    primary.register({"Name": "web", "Check": check | {"Header": {"X_Key": ["hush-key", ""], "Host": ["shop"]}}})
    until("it has failed", lambda: "500" in primary.checks("web", "Output")["service:web"])
    shown = [primary.http(path)[1] for path in ("health/service/web", "agent/checks", "agent/health/service/id/web")]
    for command in ("persistent list", "audit", "instances web", "why web"):
        shown += [primary.server.quorate(*command.split(), "--output", form).stdout for form in ("table", "json")]
    shown += [primary.server.http(f"/v1/{path}")[1] for path in ("services/web", "inventory/services/web/instances")]
    assert "http:/up" in shown[-1]
    assert "hush" not in "".join([*shown, primary.server.output()])

    def is_probed_in_full():
        del backend.requests[:]
        method, path, headers, body = until("it is probed", lambda: backend.requests)[0]
        assert (method, path, body, headers["Host"]) == ("POST", "/up?key=hush-query", "hush-body", "shop")
        assert headers.get_all("X_Key") == ["hush-key", ""]
        assert base64.b64decode(headers["Authorization"].split()[1]) == b"probe:hush-password"

    is_probed_in_full()
    mirror = [QUORATE, "mirror", "--from", primary.server.url, "--to", standby.server.url, "--once"]
    run(*mirror, "--request-timeout", TIMEOUT)
    backup, data = servers.directory / "backup", servers.directory / "restored"
    primary.server.quorate("snapshot", "save", backup)
    primary.server.kill()
    standby.server.quorate("standby", "promote", "--force")
    is_probed_in_full()
    standby.server.kill()
    run(QUORATE, "snapshot", "restore", backup, "--data-dir", data)
    servers.start("serve", data=data)
    is_probed_in_full()


def test_a_check_is_added_and_removed_by_itself(agent):
    body = {"Name": "grown", "Check": {"CheckID": "first", "TTL": "10m"}}
    agent.register(body)
    agent.put("check/pass/first")
    agent.client.agent.check.register("Disk", {"ttl": "10m"}, check_id="disk", service_id="grown", notes="free")
    assert agent.checks("grown") == {"first": "passing", "disk": "critical"}
    agent.put("check/warn/disk")
    agent.register(body)
    assert agent.checks("grown") == {"first": "passing", "disk": "warning"}
    agent.put("check/deregister/first")
    assert agent.checks("grown") == {"disk": "warning"}
    agent.put("service/register?replace-existing-checks", {"Name": "grown"})
    assert live(agent, "grown") == [("up", 100)]
    agent.put("check/deregister/disk", expect=404)
    agent.put("check/register", {"Name": "lost", "TTL": "1m", "ServiceID": "nobody"}, expect=404)


def test_an_instances_health_is_a_status_code(agent):
    agent.register({"Name": "coded", "ID": "coded-1", "Check": {"CheckID": "code", "TTL": "10m"}})
    for change, expected in [
        ("check/fail/code", (503, "critical")),
        ("check/warn/code", (429, "warning")),
        ("check/pass/code", (200, "passing")),
        ("service/maintenance/coded-1?enable=true", (503, "maintenance")),
    ]:
        agent.put(change)
        assert agent.http("agent/health/service/name/coded?format=text") == expected
        status, text = agent.http("agent/health/service/id/coded-1")
        assert (status, json.loads(text)["AggregatedStatus"]) == expected
    assert agent.http("agent/health/service/id/coded")[0] == 404
