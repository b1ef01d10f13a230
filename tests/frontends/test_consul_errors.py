"""The words that Consul's clients search an error for."""

import contextlib
import http.client
import time
from collections.abc import Iterator

import listed
import pytest
from consul_support import Agent, agents
from edge_support import FLAGS, edge
from servers import TIMEOUT, Servers, until


@pytest.fixture(scope="module")
def member(module_servers: Servers) -> Agent:
    return agents(module_servers, 1, *FLAGS)[0]


@pytest.fixture(scope="module", params=["member", "edge"])
def agent(module_servers: Servers, member: Agent, request: pytest.FixtureRequest) -> Agent:
    if request.param == "member":
        return member
    return Agent(edge(module_servers, member.server, "--listen-consul", "127.0.0.1:0").ready()["consul"][0])


@pytest.mark.parametrize("size", [700_000, 3_000_000])
def test_a_large_value_gets_the_words_of_terraform_and_vault(agent: Agent, size: int) -> None:
    value = "A" * size
    assert "is too large" in agent.write("txn", [{"KV": {"Verb": "set", "Key": "state", "Value": value}}], 413)
    assert "Value exceeds" in agent.write("kv/state", value, 413)
    assert agent.write("kv/chunk", value[: 512 * 1024]) is True


def test_a_client_on_a_slow_link_gets_the_error_and_no_broken_connection(agent: Agent) -> None:
    def body() -> Iterator[bytes]:
        for _ in range(20):
            yield b" " * (1 << 20)
            time.sleep(0.1)

    with contextlib.closing(http.client.HTTPConnection(agent.address, timeout=TIMEOUT)) as connection:
        connection.request("PUT", "/v1/txn", body())
        assert b"too large" in connection.getresponse().read()


def test_too_many_operations_are_no_large_value(agent: Agent) -> None:
    text = agent.write("txn", [{"KV": {"Verb": "get", "Key": "a"}}] * 65, 413)
    assert "too many operations" in text and "too large" not in text


def test_an_unknown_id(agent: Agent) -> None:
    for path, words in [
        ("service/deregister/web", 'Unknown service ID "web"'),
        ("service/maintenance/web?enable=true", 'Unknown service ID "web"'),
        ("check/deregister/beat", 'Unknown check ID "beat"'),
        ("check/pass/beat", 'CheckID "beat" does not have associated TTL'),
    ]:
        text = agent.put(path, expect=404)
        assert text.startswith("not_found: unknown ") and words in text


def test_a_missing_right_and_a_wrong_token(servers: Servers) -> None:
    (agent,) = agents(servers, 1, *FLAGS)
    listed.enable_auth(agent.server, "reader")
    for path in ["kv/a", "agent/service/register"]:
        assert "Permission denied" in agent.write(path, {"Name": "web"}, 403)
        assert "ACL not found" in agent.write(path, {"Name": "web"}, 403, X_Consul_Token="wrong")
        text = agent.write(path, {"Name": "web"}, 403, X_Consul_Token=f"reader:{listed.PASSWORD}")
        assert "Permission denied" in text and "ACL not found" not in text


def test_a_lost_quorum(servers: Servers) -> None:
    agent, other = agents(servers, 2, *FLAGS)
    other.server.kill()
    until("there is no leader", lambda: agent.get("status/leader") == "")
    for path in ["kv/a", "catalog/register"]:
        assert "No cluster leader" in agent.write(path, {"Node": "db", "Address": "10.0.0.9"}, 500)
