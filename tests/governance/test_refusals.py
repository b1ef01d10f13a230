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
    apply(
        server, {"service": "gate", "callers": {"verified": False, "deny": ["bot"]}, "limits": limits, "alerts": alerts}
    )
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
    assert "0% errors, 25% overloaded" in text and re.search(r"default/bot\n  -> default/gate +\S+/s refused", text)
    assert cli(server, "graph", "--window", "10m", "--dot").stdout.count("color=red") == 2
    top = cli(server, "top", "--window", "10m").stdout
    assert re.search(r"ERRORS +OVERLOADED +REFUSED.*\ndefault/gate +\S+ +0% +10% +60%", top)
    (alert,) = until("the alert fires", lambda: shown(server, "alerts"))
    assert alert["name"] == "ServiceHighRefusalRate" and "by caller lists, 10 by limits" in alert["summary"]


def test_the_denials_of_an_unverified_caller_are_in_one_row(servers):
    server = servers.start("serve", *FAST)
    apply(server, {"service": "vault", "callers": {"verified": True}})
    with quorate.Client(server.client, caller="web") as client, client.register("vault", "h:1"):
        client.discover("vault")
        for _ in range(5):
            # Middleware passes on no name that it cannot verify.
            with contextlib.suppress(quorate.PermissionDeniedError):
                client.admit("vault")
            client.pick("vault").report_refused()
    top = ["top", "vault", "--by", "caller", "--window", "10m"]

    def rows():
        found = [row for service in shown(server, *top)["services"] for row in service["rows"]]
        return [(row.get("caller"), row["refused"], row["denied"]) for row in found]

    until("the caller has them", lambda: rows() == [("default/web", 5, 5)])
    assert re.search(r"LIMITED\ndefault/vault +\(unnamed\) +- +5 ", cli(server, *top).stdout)
