"""Consul's API with users, rights and TLS."""

import base64
import json
import os
import ssl

import grpc
import pytest
from consul_support import Backend, Host, agents
from servers import fetch, until

SHOP, OPERATOR, ROOT = ({"X_Consul_Token": f"{user}:pass:word"} for user in ("shop", "operator", "root"))


@pytest.fixture(scope="module")
def agent(module_servers):
    [agent] = agents(module_servers, 1, "--bcrypt-cost", "4")
    agent.register({"Name": "secret", "Check": {"TTL": "10m"}}, X_Consul_Token="ignored:for now")
    run = agent.server.quorate
    for user, rights in [("shop", "discover,register"), ("operator", "register,operate"), ("root", None)]:
        if rights:
            run("role", "add", user)
            run("role", "grant-service", user, rights, "shop")
        run("user", "add", user, stdin="pass:word\n")
        run("user", "grant-role", user, user)
    run("auth", "enable")
    return agent


def test_each_kind_of_credential_names_the_user(agent):
    login = json.loads(agent.server.http("/v1/login", '{"user": "shop", "password": "pass:word"}')[1])["token"]
    basic = base64.b64encode(b"shop:pass:word").decode()
    for query, headers, expected in [
        ("", SHOP, 200),
        ("?token=shop:pass:word", {}, 200),
        ("?token=", {"Authorization": "Bearer shop:pass:word"}, 200),
        ("", {"Authorization": f"Basic {basic}"}, 200),
        ("", {"X_Consul_Token": login}, 200),
        ("", {"X_Consul_Token": "shop:wrong"}, 403),
        ("", {"X_Consul_Token": "wrong"}, 403),
    ]:
        assert agent.http(f"health/service/shop{query}", **headers)[0] == expected, (query, headers)
    assert "pass:word" not in agent.server.output()


def test_a_user_sees_and_changes_only_its_services(agent):
    agent.register({"Name": "shop"}, **SHOP)
    for path in ("catalog/services", "health/state/any", "agent/services", "agent/checks"):
        assert "secret" in agent.http(path, **ROOT)[1]
        assert "secret" not in json.dumps(agent.get(path, **SHOP))
    for path in ("health/service/secret", "health/checks/secret", "catalog/service/secret"):
        assert agent.http(path, **SHOP)[0] == 403
    assert agent.http("agent/service/secret", **SHOP)[0] == 404
    for path in ("service/deregister/secret", "service/maintenance/secret?enable=1", "check/pass/service:secret"):
        agent.put(path, expect=403, **SHOP)
    agent.register({"Name": "secret", "ID": "new"}, expect=403, **SHOP)
    assert agent.statuses("secret", **ROOT) == {"secret": "critical"}
    agent.put("service/deregister/shop", **SHOP)


def test_a_request_without_a_token_finds_nothing_and_changes_nothing(agent):
    for path in ("catalog/services", "agent/services", "agent/checks"):
        assert agent.get(path) == {}
    for path in ("health/service/secret", "health/checks/secret", "catalog/service/secret", "health/state/any"):
        assert agent.get(path) == []
    assert agent.get("catalog/nodes") == []
    for path in ("service/secret", "health/service/id/secret", "health/service/name/secret"):
        assert agent.http(f"agent/{path}")[0] == 404
    assert agent.http("agent/self")[0] == 403
    for path in ("service/deregister/secret", "check/pass/service:secret", "check/deregister/service:secret"):
        agent.put(path, expect=403)
    index = agent.client.catalog.services()[0]
    assert agent.client.catalog.services(index=index, wait="50ms") == (index, {})


def test_another_teams_id_on_the_same_host_is_no_obstacle_and_stays_hidden(agent):
    body = {"ID": "8080", "Check": {"TTL": "10m"}}
    agent.register(body | {"Name": "payroll"}, **ROOT)
    for path in ("service/deregister/8080", "check/pass/service:8080"):
        assert "payroll" not in agent.put(path, expect=403, **SHOP)
    for _ in range(2):
        agent.register(body | {"Name": "shop"}, **SHOP)
    agent.put("check/pass/service:8080", **SHOP)
    assert agent.checks("shop", **SHOP) == {"service:8080": "passing"}
    agent.put("service/deregister/8080", **SHOP)
    assert (agent.statuses("shop", **SHOP), agent.statuses("payroll", **ROOT)) == ({}, {"8080": "critical"})


def test_a_node_needs_its_own_right_and_a_transaction_needs_all(agent):
    node, service = {"Node": "n", "Address": "127.0.0.9"}, {"Service": "shop", "ID": "x"}
    assert "_consul-node" in agent.write("catalog/register", node | {"Service": service}, 403, **SHOP)
    agent.write("catalog/register", node | {"Service": {"Service": "ledger", "ID": "x"}}, **ROOT)
    assert agent.get("catalog/node/n", **SHOP) is None
    for path, body in [
        ("catalog/register", node | {"Address": "127.0.0.10"}),
        ("catalog/register", node | {"Check": {"Name": "off"}}),
        ("catalog/register", node | {"Check": {"Name": "off", "ServiceID": "x"}}),
        ("catalog/deregister", node),
        ("catalog/deregister", node | {"ServiceID": "x"}),
        ("agent/maintenance?enable=true", None),
        ("agent/check/register", {"Name": "off", "TTL": "1m"}),
        ("txn", [{"Service": {"Verb": "set", "Node": "n", "Service": service}}, {"KV": {"Verb": "set", "Key": "k"}}]),
    ]:
        assert "ledger" not in agent.write(path, body, 403, **SHOP), body
    agent.write("txn", [{"Service": {"Verb": "get", "Node": "n", "Service": service}}], 409, **SHOP)
    agent.write("catalog/register", node | {"Service": service}, **SHOP)
    assert agent.statuses("SHOP", **SHOP) == {"x": "passing"}
    agent.write("catalog/deregister", node | {"ServiceID": "x"}, **SHOP)
    assert (agent.statuses("shop", **SHOP), agent.statuses("ledger", **ROOT)) == ({}, {"x": "passing"})
    agent.register({"Name": "Ledger"}, **ROOT)
    assert agent.statuses("ledger", **ROOT) == {"x": "passing"}
    assert agent.http("health/service/LEDGER", **SHOP)[0] == 403


def test_another_teams_id_on_another_host_is_no_obstacle(agent):
    host = Host(agent, "127.0.0.11")
    host.register({"Name": "shop", "ID": "secret", "Check": {"TTL": "10m"}}, **SHOP)
    agent.put("check/pass/service:secret", **SHOP)
    assert (agent.statuses("shop", **SHOP), agent.statuses("secret", **ROOT)) == (
        {"secret": "passing"},
        {"secret": "critical"},
    )
    host.put("service/deregister/secret", **SHOP)
    assert agent.statuses("secret", **ROOT) == {"secret": "critical"}


def test_without_operate_a_redirect_stays_on_the_checks_address(agent, servers):
    own, neighbour = Backend(servers), Backend(servers)
    own.redirects = {"/port": (302, neighbour.url), "/name": (302, f"http://localhost:{own.port}/up")}
    checks = [
        {"CheckID": path, "HTTP": f"http://localhost:{own.port}/{path}", "Interval": "100ms", "Status": "warning"}
        for path in ("port", "name")
    ]
    agent.register({"Name": "shop", "Checks": checks}, **SHOP)
    until("both have a result", lambda: agent.checks("shop", **SHOP) == {"port": "critical", "name": "passing"})
    assert not neighbour.paths
    assert {headers["Host"] for _, _, headers, _ in own.requests} == {f"localhost:{own.port}"}
    other = {"Name": "other", "ServiceID": "shop", "TCP": f"127.0.0.2:{own.port}", "Interval": "1s"}
    assert "operate" in agent.put("check/register", other, expect=403, **SHOP)
    agent.put("service/deregister/shop", **SHOP)


def test_a_stored_probe_without_a_request_stays_on_its_address_too(agent, servers):
    """Cluster version 4 stored a check as its instance's plain probe."""
    own, neighbour = Backend(servers), Backend(servers)
    own.redirects = {"/port": (302, neighbour.url), "/path": (302, "/up")}
    address, root = f"127.0.0.1:{own.port}", os.environ | {"QUORATE_PASSWORD": "pass:word"}
    for name in ("port", "path"):
        record = {"check": {"id": name, "name": name, "kind": "http", "target": address}, "weights": [100, 100]}
        command = f"persistent add plain {address} --id {name} --probe http:/{name} --interval 100ms --user root"
        agent.server.quorate(*command.split(), "--metadata", f"consul.registration={json.dumps(record)}", env=root)
    until("it has been probed twice", lambda: own.paths.count("/port") > 1)
    assert not neighbour.paths
    agent.until("plain", {"port": "critical", "path": "passing"}, **ROOT)


def test_only_root_can_copy_a_checks_secrets(agent, servers):
    backend = Backend(servers)
    check = {"HTTP": backend.url, "Interval": "1h", "Header": {"X-Key": ["hush"]}}
    agent.register({"Name": "shop", "Check": check}, **SHOP)
    as_root = {"env": os.environ | {"QUORATE_PASSWORD": "pass:word"}}
    for command in ("role add reader", "role grant-service reader discover * --all-namespaces"):
        agent.server.quorate(*command.split(), "--user", "root", **as_root)
    agent.server.quorate("user", "add", "reader", "--user", "root", stdin="pass:word\n", **as_root)
    agent.server.quorate("user", "grant-role", "reader", "reader", "--user", "root", **as_root)
    for user in ("root", "reader"):
        login = json.dumps({"user": user, "password": "pass:word"})
        token = json.loads(agent.server.http("/v1/login", login)[1])["token"]
        with grpc.insecure_channel(agent.server.client) as channel:
            listing = channel.unary_unary("/quorate.v1.RegistryAdmin/Decisions")(b"", metadata=[("token", token)])
        assert b"shop" in listing and (b"hush" in listing) == (user == "root")
    agent.put("service/deregister/shop", **SHOP)


def test_only_an_operator_may_have_another_host_probed(agent, servers):
    own, other = Backend(servers), Backend(servers, host="127.0.0.2")

    def probed(url):
        return {"Name": "shop", "Address": "127.0.0.2", "Check": {"HTTP": url, "Interval": "100ms"}}

    assert "operate" in agent.register(probed(other.url), expect=403, **SHOP)
    agent.register(probed(own.url), expect=403, X_Forwarded_For="127.0.0.1", **SHOP)
    agent.register(probed(f"http://localhost:{own.port}"), **SHOP)
    agent.until("shop", {"shop": "passing"}, **SHOP)
    assert own.paths
    assert not other.paths

    agent.register(probed(other.url), **OPERATOR)
    until("the other host is probed", lambda: other.paths)
    agent.put("service/deregister/shop", **SHOP)


def test_an_address_has_the_client_ports_tls_unless_it_says_http(servers):
    plain, secure = servers.address(), servers.address()
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    flags = ["--auto-tls", "--listen-consul", f"http://{plain},{secure}", "--consul-datacenter", "fra"]
    assert servers.start("serve", *flags, context=context).ready()["consul"] == [plain, secure]
    for url, is_served in [(f"http://{plain}", True), (f"https://{secure}", True), (f"http://{secure}", False)]:
        assert (fetch(f"{url}/v1/catalog/datacenters", context=context) == (200, '["fra"]')) == is_served
