"""The Partitions page, the routes that show partition groups, and their metrics."""

import json
import re
import socket
import threading

from console_support import FAST, HOSTILE, add_user, api, check_accessibility, screenshot, secure, token
from key_support import at, etcd, put
from playwright.sync_api import expect
from servers import until


def write(server, group, keys, user=None):
    folder, slash, last = group.rpartition("/")
    for key, value in keys.items():
        value = value if isinstance(value, str) else json.dumps(value)
        put(server, f"{folder}{slash}__quorate/partitions/{last}/{key}", value, user=user)


#: The partitions 0 to 5 each have another state.
EVERY_STATE = {
    "set": {"count": 6},
    "workers/a": {"host": HOSTILE, "pid": 7, "weight": 100, "slow": ["2"]},
    "workers/b": {"host": "web-2", "pid": 8, "weight": 200},
    "plans/a": "{}\n0",
    "plans/b": "{}\n1\n2\n3",
    "plans/gone": '{"weight":100,"grace_s":30}\n4',
    "paused/5": "",
    **{f"owners/{partition}": "a" for partition in "012"},
}


def metrics(server, user=None):
    """The samples of partitions, by the rest of their names with their labels' values."""
    _, text = server.http("/metrics", headers={"Authorization": f"Bearer {token(server, user)}"} if user else {})
    samples = re.findall(r"^quorate_partition_(\w+)(\S*) (\d+)$", text, re.MULTILINE)
    return {(name, *re.findall(r'="(.*?)"', labels)): int(value) for name, labels, value in samples}


def test_a_group_shows_its_workers_and_follows_them(server, visit, connect, name):
    group = connect(server).partitions(f"{name}/logs", count=4, worker="web-1", grace=600)
    worker = threading.Thread(target=group.run, args=[lambda partition: partition.wait_stopping()])
    worker.start()
    try:
        page = visit(server, at("/partitions", prefix=name))
        expect(page.get_by_role("row", name="logs").get_by_role("cell")).to_have_text([f"{name}/logs", *"41000"])
        page.get_by_role("link", name="logs").click()
        cells = ["web-1", "live", socket.gethostname(), "", "100", "4", "4"]
        expect(page.get_by_role("row", name="live").get_by_role("cell")).to_contain_text(cells)
        expect(page.get_by_role("cell", name="owned", exact=True)).to_have_count(4)
    finally:
        group.stop()
        worker.join()
    expect(page.get_by_role("cell", name="reserved")).to_have_count(4)
    expect(page.get_by_role("table", name="Workers")).to_contain_text("away")


def test_every_state_is_shown_and_can_be_selected(server, visit, name):
    write(server, f"{name}/collectors", EVERY_STATE)
    write(server, f"{name}/tenants", {"set": {}, f"set/{HOSTILE}": ""})
    page = visit(server, at("/partitions", prefix=name))
    expect(page.get_by_role("row", name="collectors").get_by_role("cell")).to_contain_text(["collectors", *"62211"])
    expect(page.get_by_role("row", name="tenants")).to_contain_text("No worker runs")
    check_accessibility(page)
    screenshot(page, "partition-groups")

    page.get_by_role("link", name="collectors").click()
    states = page.get_by_role("table", name="Partitions").locator(".badge")
    expect(states).to_have_text(["owned", "handing over", "slow handover", "unowned", "reserved", "paused"])
    expect(page.get_by_role("table", name="Workers")).to_contain_text("<img src=x onerror=alert(1)>")
    check_accessibility(page)
    screenshot(page, "partition-group")
    page.get_by_role("link", name="Unowned").click()
    expect(states).to_have_text(["unowned", "reserved"])
    page.get_by_role("table", name="Workers").get_by_role("link", name="b", exact=True).click()
    expect(states).to_have_text(["handing over", "slow handover", "unowned"])
    page.get_by_role("button", name="Only of b").click()
    expect(states).to_have_count(6)
    page.goto(at("/ui/partitions", name=f"{name}/tenants"))
    expect(page.get_by_role("table", name="Partitions")).to_contain_text("<img src=x onerror=alert(1)>")
    page.goto(at("/ui/partitions", name=f"{name}/none"))
    expect(page.get_by_text("No partition group has this name")).to_be_visible()


def test_a_large_group_is_paged_and_searched(server, visit, name):
    keys = {"set": {"count": 10_000}, "owners/9999": "w11"}
    for number in range(12):
        keys[f"workers/w{number:02}"] = {"host": f"web-{number}", "pid": 100 + number, "weight": 100}
        keys[f"plans/w{number:02}"] = "\n".join(["{}", *map(str, range(number, 10_000, 12))])
    write(server, f"{name}/large", keys)
    page = visit(server, at("/partitions", name=f"{name}/large"))
    expect(page.get_by_text("Showing 50 of 10,000")).to_be_visible()
    screenshot(page, "partition-group-large")
    page.get_by_role("button", name="Next").first.click()
    expect(page.get_by_text("Showing 2 of 12")).to_be_visible()
    page.get_by_role("button", name="Next").last.click()
    names = page.get_by_role("table", name="Partitions").locator("td:first-child")
    expect(names).to_have_text([str(number) for number in range(50, 100)])
    page.get_by_role("searchbox", name="Partition prefix").fill("9999")
    expect(names).to_have_text(["9999"])


def test_the_routes_are_paged_and_follow_the_rights(secured, name):
    def listed(user="root", **query):
        page = api(secured, "GET", at("/v1/partition-groups", prefix=f"{name}/", **query), user=user)
        return [group["name"].removeprefix(f"{name}/") for group in page["groups"]], page["next"]

    def shown(group, user="root", status=200, **query):
        path = at("/v1/partition-group", name=f"{name}/{group}", **query)
        return api(secured, "GET", path, user=user, status=status)

    write(secured, f"{name}/a", EVERY_STATE, "root")
    write(secured, f"{name}/own/b", {"set": "no JSON", "workers/\ufffd": "[", "plans/x": "\n\n"}, "root")
    assert listed(limit=1) == (["a"], f"{name}/a")
    assert listed(after=f"{name}/a") == (["own/b"], None)
    first = shown("a", worker="b", limit=2)
    second = shown("a", worker="b", limit=2, after=first["next"])
    assert [partition["name"] for partition in first["partitions"] + second["partitions"]] == ["1", "2", "3"]
    assert (second["total"], second["next"]) == (3, None)
    shown("a", state="lost", status=400)
    shown("a", after="x", status=400)
    shown("none", status=404)
    # Only a part of `a` is readable.
    user = add_user(secured, name, keys=[("read", f"{name}/own/"), ("read", f"{name}/__quorate/partitions/a/owners/")])
    assert listed(user)[0] == ["own/b"]
    shown("own/b", user)
    shown("a", user, status=403)
    shown("none", user, status=403)


def test_the_work_of_one_request_is_bounded(server, name):
    write(server, f"{name}/a", {"set": {"count": 2**32 - 1}})
    write(server, f"{name}/b", {"plans/x": "\n" * 300_000})
    write(server, f"{name}/c", {"set": {}})
    page = api(server, "GET", at("/v1/partition-groups", prefix=f"{name}/"))
    assert [(group["partitions"], group["truncated"]) for group in page["groups"]] == [(16_384, False), (0, True)]
    assert page["next"] == f"{name}/b"


def test_only_the_leader_has_metrics_and_they_follow_puts_and_deletes(cluster, name):
    def reported():
        found = [{key: value for key, value in metrics(member).items() if name in key} for member in cluster]
        return [samples for samples in found if samples]

    write(cluster[0], name, EVERY_STATE)
    figures = {"partitions": 6, "workers": 2, "unowned_partitions": 2, "slow_handovers": 1}
    expected = {(f"group_{figure}", name): value for figure, value in figures.items()}
    expected |= {("worker_owned_partitions", name, worker): 3 * (worker == "a") for worker in ("a", "b", "gone")}
    until("the group is reported", lambda: reported() == [expected], max_pause=1)
    # A delete leaves the newest revision of the group's keys as it is, and an overwrite leaves their number.
    etcd(cluster[0], "kv/deleterange", key=f"__quorate/partitions/{name}/paused/5")
    expected["group_unowned_partitions", name] = 3
    until("the delete is reported", lambda: reported() == [expected], max_pause=1)
    write(cluster[0], name, {"workers/a": {"weight": 100}})
    expected["group_slow_handovers", name] = 0
    until("the put is reported", lambda: reported() == [expected], max_pause=1)


def test_metrics_name_only_readable_groups_and_are_bounded(servers, connect):
    server = servers.start("serve", *FAST)
    write(server, "own/a", EVERY_STATE)
    write(server, "other/b", {"set": {"count": 10}, 'workers/a"b\nc': {}})
    client = connect(server)
    for number in range(500):
        client.put(f"z/__quorate/partitions/{number:03}/set", '{"count":1}')
    user = add_user(secure(server), "reader", keys=[("read", "own/__quorate/partitions/")])

    def partitions(user=None):
        return {key[1]: value for key, value in metrics(server, user).items() if key[0] == "group_partitions"}

    until("500 groups are reported", lambda: len(partitions("root")) == 500, max_pause=1)
    until("the bound is reported", lambda: metrics(server)["metrics_incomplete",], max_pause=1)
    assert any(key[:2] == ("worker_owned_partitions", "other/b") for key in metrics(server, "root"))
    assert partitions(user) == {"own/a": 6, "": 10 + 498}
    assert {key[1] for key in metrics(server, user) if key[0] == "worker_owned_partitions"} == {"own/a"}
    assert partitions() == {"": 6 + 10 + 498}
    assert {label for key in metrics(server) for label in key[1:]} == {""}
