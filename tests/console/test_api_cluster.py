"""The routes of the cluster's state, its busiest services and the audit log."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from console_support import add_user, api
from servers import until


def shown(server, *arguments):
    return json.loads(server.quorate(*arguments, "--request-timeout", "30s", "--output", "json").stdout)


def test_the_findings_are_those_of_doctor(cluster):
    def agree():
        # The durations in this finding change with each write.
        both = api(cluster[0], "GET", "/v1/cluster")["findings"], shown(cluster[0], "doctor")
        served, printed = ([one for one in findings if one["code"] != "slow_fsync"] for findings in both)
        return served == printed and served

    assert "compaction_off" in [one["code"] for one in until("they agree", agree)]


def test_the_slots_are_those_of_the_command_line(cluster):
    def placement(nodes):
        return sorted((node["name"], node["id"], node["state"], node["holds"], node["leads"]) for node in nodes)

    printed = placement(shown(cluster[0], "slots", "--wait"))
    slots = api(cluster[0], "GET", "/v1/cluster/slots")
    assert placement(slots["nodes"]) == printed
    assert (sum(node["leads"] for node in slots["nodes"]), slots["total"], slots["moves"]) == (1024, 1024, [])


def test_many_clients_share_one_round_of_requests_to_the_members(cluster):
    with ThreadPoolExecutor(8) as pool:
        reports = list(pool.map(lambda _: api(cluster[0], "GET", "/v1/cluster"), range(40)))
    rounds = sorted({report["checked_at_ms"] for report in reports})
    assert len(rounds) < 40
    assert all(later - earlier >= 990 for earlier, later in zip(rounds, rounds[1:], strict=False))


def test_each_member_lists_the_changes_of_all_members_in_pages(cluster, name):
    for number, member in enumerate(cluster):
        member.quorate(
            "override",
            "out",
            "--zone",
            "a",
            "--namespace",
            name,
            "--service",
            f"s{number}",
            "--why",
            f"Ticket {number}",
        )
    for member in cluster:
        first = api(member, "GET", f"/v1/audit?search={name}&limit=2")
        last = api(member, "GET", f"/v1/audit?search={name}&limit=2&after={first['next']}")
        assert [one["why"] for one in first["records"] + last["records"]] == ["Ticket 2", "Ticket 1", "Ticket 0"]
        assert (first["total"], last["total"], "next" in last) == (3, 3, False)
    found = api(cluster[0], "GET", f"/v1/audit?search=SERVICE%3Ds1+ticket+{name}")
    assert [one["why"] for one in found["records"]] == ["Ticket 1"]


def test_only_root_reads_the_audit_log_and_any_user_the_cluster(secured, name):
    user = add_user(secured, name, services=[("operate", name, "*")])
    assert "role root" in api(secured, "GET", "/v1/audit", user=user, status=403)["message"]
    assert api(secured, "GET", f"/v1/audit?user=root&search={name}", user="root")["total"] > 0
    assert api(secured, "GET", f"/v1/audit?user=roo&search={name}", user="root")["total"] == 0
    for path in ("/v1/cluster", "/v1/cluster/slots", "/v1/cluster/edges"):
        api(secured, "GET", path, user=user)
        api(secured, "GET", path, status=401)


@pytest.mark.parametrize(
    "path",
    ["audit?after=x", "audit?after=-1", "audit?limit=many", "audit?q=a", f"audit?search={'a' * 513}", "cluster?a=1"],
    ids=lambda path: path[:16],
)
def test_bad_parameters_are_rejected(server, path):
    assert api(server, "GET", f"/v1/{path}", status=400)["code"] == "invalid_argument"


def test_the_ranking_has_only_the_services_that_the_user_may_discover(secured, name, traffic):
    user = add_user(secured, name, services=[("discover", name, "*")])
    traffic(secured, f"{name}-hidden", "secret", error_rate=1, user="root")
    traffic(secured, name, "good", error_rate=0, user="root")
    traffic(secured, name, "bad", error_rate=0.5, user="root")

    def ranked(user):
        top = api(secured, "GET", "/v1/top?limit=100", user=user)
        return top, [one["name"] for one in top["failing"] if one["namespace"].startswith(name)]

    until("root sees both, the worse first", lambda: ranked("root")[1] == ["secret", "bad"])
    top = until("both have calls", lambda: (top := ranked(user)[0])["total"] == 2 and top)
    assert ([one["name"] for one in top["failing"]], top["failing_total"], top["filtered"]) == (["bad"], 1, True)
    rates = [one["rate"] for one in top["busiest"]]
    assert rates == sorted(rates, reverse=True) and top["rate"] == pytest.approx(sum(rates))
    assert len(api(secured, "GET", "/v1/top?limit=1", user=user)["busiest"]) == 1
    api(secured, "GET", "/v1/top", user=add_user(secured, f"{name}-none"), status=403)


def test_enabling_authentication_records_no_failure(secured):
    records = api(secured, "GET", "/v1/audit?search=enable+authentication", user="root")["records"]
    assert records[-1]["action"] == "enable authentication"
