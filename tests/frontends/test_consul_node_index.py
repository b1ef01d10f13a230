"""Transactions on many nodes: the index of their IDs, and their audit records."""

import json
import uuid

from consul_support import agents
from servers import Servers


def node(verb: str, name: str, number: int) -> dict[str, object]:
    return {"Node": {"Verb": verb, "Node": {"Node": name, "ID": str(uuid.UUID(int=number)), "Address": "10.0.0.1"}}}


def test_an_id_follows_its_node_and_the_audit_log_keeps_its_newest_records(servers: Servers) -> None:
    (agent,) = agents(servers, 1)
    agent.server.quorate("override", "out", "--host", "10.0.0.2")
    for first in range(0, 1024, 64):
        agent.write("txn", [node("set", f"n{offset}", first + offset) for offset in range(64)])
    assert agent.write("txn", [node("get", "", 1023)])["Results"][0]["Node"]["Node"] == "n63"
    assert "another node has this ID" in agent.write("txn", [node("set", "last", 1023)], 409)["Errors"][0]["What"]
    agent.write("txn", [node("get", "", 63)], 409)
    agent.write("txn", [node("delete", "n63", 1023), node("set", "last", 1023)])

    assert json.loads(agent.server.http("/v1/audit")[1])["total"] == 1000
    log = agent.server.quorate("audit").stdout
    assert "_node:last" in log and "10.0.0.2" in log
