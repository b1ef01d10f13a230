"""The Cluster page, and what it and the Overview show while a cluster fails and recovers."""

import re
import signal

from console_support import FAST, add_user, api, check_accessibility, screenshot
from playwright.sync_api import expect
from servers import QUORATE, until


def row(page, table, member):
    rows = page.get_by_role("table", name=table).get_by_role("row")
    return rows.filter(has=page.get_by_text(member.name, exact=True))


def test_a_cluster_loses_a_member_then_its_quorum_then_the_consoles_server_and_recovers(servers, visit):
    own, second, third = members = servers.cluster("serve", 3, *FAST, "--auto-compaction-retention", "1h")
    own.quorate("slots", "replicas", "2", "--wait")
    overview, page = visit(own, "/"), visit(own, "/cluster")
    verdict = overview.get_by_role("region", name="Verdict")
    findings = page.get_by_role("list", name="Findings")
    expect(page.get_by_text("3 of 3 voters up, 2 needed", exact=True)).to_be_visible()
    expect(page.get_by_role("table", name="Members").get_by_text("leader")).to_have_count(1)
    expect(row(page, "Members", own)).to_contain_text("this server")
    screenshot(page, "cluster")
    check_edge_nodes(servers, second, page)

    # A member that hangs does not even refuse connections. The slots that it should receive stay in motion.
    until("it does not lead", lambda: hand_over(third, own))
    third.pause()
    own.quorate("slots", "replicas", "3")
    expect(row(page, "Members", third)).to_contain_text("down")
    expect(findings).to_contain_text(f"Member {third.name} is down")
    expect(page.get_by_text("At risk")).to_be_visible()
    expect(page.get_by_role("table", name="Moves").get_by_role("row").nth(1)).to_contain_text(third.name)
    expect(row(page, "Slots by node", third)).to_contain_text("down")
    expect(verdict.get_by_role("heading")).to_have_text("1 member is down")
    check_accessibility(page)
    screenshot(page, "cluster-member-down")

    second.kill()
    expect(verdict.get_by_role("heading")).to_have_text("The cluster has no quorum")
    expect(verdict).to_contain_text("Not checked: alerts")
    expect(verdict).to_contain_text("slots may be missing")
    expect(overview.get_by_text("No service is registered yet")).to_have_count(0)
    expect(findings).to_contain_text(f"start the voters that are down ({second.name}, {third.name})")
    expect(page.get_by_role("table", name="Members").get_by_text("leader")).to_have_count(0)
    expect(page.get_by_role("main").get_by_text("Stale", exact=True)).to_have_count(0)
    log = api(own, "GET", "/v1/audit")
    assert (log["stale"], log["records"][0]["action"]) == (True, "keep 3 replicas")
    screenshot(overview, "overview-no-quorum")

    own.kill()
    expect(verdict.get_by_role("heading")).to_have_text("The current state is unknown")
    expect(verdict).to_contain_text("Last seen: The cluster has no quorum")
    expect(page.get_by_role("main").get_by_text(re.compile("stale", re.I)).first).to_be_visible()
    expect(row(page, "Members", second)).to_contain_text("down")
    screenshot(overview, "overview-stale")

    third.process.send_signal(signal.SIGCONT)
    own.start(), second.start()
    expect(page.get_by_text("3 of 3 voters up, 2 needed", exact=True)).to_be_visible()
    expect(verdict.get_by_role("heading")).to_have_text(re.compile("All is well|Everything is working"))
    expect(page.get_by_role("main").get_by_text(re.compile("stale", re.I))).to_have_count(0)
    for member in members:
        expect(row(page, "Slots by node", member)).to_contain_text("up")


def check_edge_nodes(servers, member, page):
    card = page.get_by_role("region", name="Edge nodes")
    expect(card).to_have_count(0)
    flags = ["--join", member.url, "--listen-client", "127.0.0.1:0", "--client-threads", "1"]
    named = [["<img src=x>", "--zone", "north", "--take-clients"], *([f"host-{one:02}"] for one in range(20))]
    edges = [servers.spawn(f"edge-{at}", QUORATE, "edge", *flags, "--name", *one) for at, one in enumerate(named)]
    expect(card).to_contain_text("21 edge nodes with 0 sessions")
    expect(card.get_by_role("row").nth(1)).to_contain_text(re.compile("<img src=x>takes clients.*north"))
    check_accessibility(page)
    screenshot(page, "cluster-edge-nodes")
    card.get_by_role("button", name="Next").click()
    expect(card.get_by_role("row")).to_have_text([re.compile("Edge node"), re.compile("host-19")])
    card.get_by_label("Search the edge nodes").fill("nothing")
    expect(card).to_contain_text("No edge node matches")
    card.get_by_label("Search the edge nodes").fill("")
    expect(card.get_by_role("row")).to_have_count(21)
    for edge in edges:
        edge.kill()
    expect(card).to_have_count(0)


def hand_over(member, successor):
    """Moves the leadership away from a member, and returns whether it is elsewhere."""
    cluster = api(member, "GET", "/v1/cluster")
    ids = {one["name"]: one["id"] for one in cluster["members"]}
    if cluster["leader"] == ids[member.name]:
        member.etcdctl("move-leader", ids[successor.name], check=False)
    return cluster["leader"] not in (None, ids[member.name])


def test_a_user_without_rights_sees_the_members(secured, name, visit):
    page = visit(secured, "/cluster", user=add_user(secured, name))
    expect(row(page, "Members", secured)).to_contain_text("leader")
    expect(row(page, "Slots by node", secured)).to_contain_text("1,024")
    expect(page.get_by_role("list", name="Findings")).to_contain_text("single_voter")
    check_accessibility(page)


def test_a_full_quota_and_a_standby_are_shown(servers, visit):
    server = servers.start("serve", *FAST, "--quota", "1MiB", "--auto-compaction-retention", "0")
    until("the quota is full", lambda: server.quorate("put", "key", "x" * 100_000, check=False).returncode)
    until("the alarm is raised", lambda: api(server, "GET", "/v1/cluster")["members"][0]["alarms"])
    server.quorate("standby", "demote")
    page = visit(server, "/cluster")
    expect(row(page, "Members", server)).to_contain_text(re.compile("NOSPACE.*of 1 MiB"))
    expect(page.get_by_role("list", name="Findings")).to_contain_text("alarm_nospace")
    expect(page.get_by_text("This cluster is a standby")).to_be_visible()
    screenshot(page, "cluster-full")
