"""Consul's API with users, rights and TLS."""

import base64
import json
import ssl

import pytest
from consul_support import Backend, agents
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
        ("", {}, 403),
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
        assert agent.http(path)[0] == 403
    for path in ("health/service/secret", "health/checks/secret", "catalog/service/secret"):
        assert agent.http(path, **SHOP)[0] == 403
    assert agent.http("agent/service/secret", **SHOP)[0] == 404
    for path in ("service/deregister/secret", "service/maintenance/secret?enable=1", "check/pass/service:secret"):
        agent.put(path, expect=403, **SHOP)
    agent.register({"Name": "secret", "ID": "new"}, expect=403, **SHOP)
    agent.register({"Name": "shop", "ID": "secret"}, expect=403, **SHOP)
    assert agent.statuses("secret", **ROOT) == {"secret": "critical"}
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
