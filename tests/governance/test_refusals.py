"""Calls that a policy refuses must not look healthy."""

import contextlib
import re

import quorate
from canary import FAST, apply, cli, shown
from servers import until


def test_refused_calls_are_on_the_edges_and_raise_an_alert(servers):
    server = servers.start("serve", *FAST)
    limits = [{"name": "few", "rate": "1/h", "burst": 30}]
    alerts = {"refusal_rate": "50%", "error_rate": "1%", "window": "10m", "for": "0s"}
    apply(server, {"service": "gate", "callers": {"deny": ["bot"]}, "limits": limits, "alerts": alerts})
    with quorate.Client(server.client, caller="web") as client, client.register("gate", "h:1"):
        client.discover("gate")
        for _ in range(40):
            outcome = quorate.Outcome.OK
            try:
                client.admit("gate", caller="default/web").release()
            except quorate.ResourceExhaustedError:
                outcome = quorate.Outcome.OVERLOADED
            client.pick("gate").report(outcome)
        # This caller has no SDK, so only the provider knows of its calls.
        for _ in range(60):
            with contextlib.suppress(quorate.PermissionDeniedError):
                client.admit("gate", caller="default/bot")

    def edges(service):
        found = shown(server, "graph", service, "--window", "10m")["edges"]
        fields = ["calls", "errors", "denied", "limited", "refusal_ratio"]
        return {edge["caller"]: [edge.get(field) for field in fields] for edge in found}

    expected = {"default/web": [40, 0, 0, 10, 0.25], "default/bot": [0, 0, 60, 0, None]}
    until("the edges have the refusals", lambda: edges("gate") == expected)
    assert edges("bot") == {"default/bot": expected["default/bot"]}
    text = cli(server, "graph", "--window", "10m").stdout
    assert "0% errors, 25% refused" in text and re.search(r"default/bot\n  -> default/gate +\S+/s refused", text)
    assert cli(server, "graph", "--window", "10m", "--dot").stdout.count("color=red") == 2
    assert re.search(r"ERRORS +REFUSED.*\ndefault/gate +\S+ +0% +70%", cli(server, "top", "--window", "10m").stdout)
    (alert,) = until("the alert fires", lambda: shown(server, "alerts"))
    assert alert["name"] == "ServiceHighRefusalRate" and "by caller lists, 10 by limits" in alert["summary"]
