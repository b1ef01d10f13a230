"""The Queues page, and the route that finds queues."""

import base64

from console_support import HOSTILE, add_user, api, as_root, check_accessibility, screenshot
from key_support import at, etcd
from playwright.sync_api import expect
from servers import TIMEOUT


def test_queues_have_the_counts_of_the_sdk(server, visit, connect, name):
    client = connect(server)
    queue = client.queue(f"{name}/images/resize", max_deliveries=1, ttl=600)
    for number in range(5):
        queue.put(f"{number}.png")
    queue.claim(timeout=TIMEOUT).release(error=HOSTILE)
    for _ in range(2):
        queue.put("later.png", delay=3600)
    client.queue(f"{name}/deploys", priority=True, opens_at_size=3).put("web", priority=7)
    with queue.claim(timeout=TIMEOUT):
        status = queue.status()
        assert (status.ready, status.claimed, status.delayed, status.dead) == (3, 1, 2, 1)
        page = visit(server, at("/queues", prefix=name))
        expect(page.get_by_role("row", name="resize").get_by_role("cell")).to_contain_text(["resize", *"31210"])
        expect(page.get_by_role("row", name="deploys").get_by_role("cell")).to_contain_text(["deploys", *"10000"])
        screenshot(page, "queues")
        page.get_by_role("link", name="resize").click()
        expect(page.get_by_role("region", name="Settings")).to_contain_text("at most 1")
        expect(page.get_by_role("table", name="Dead letters")).to_contain_text("<img src=x onerror=alert(1)>")
        check_accessibility(page)
        screenshot(page, "queue")
    page.get_by_role("table", name="Dead letters").get_by_role("button", name="Show").click()
    expect(page.get_by_role("dialog")).to_contain_text("0.png")
    page.goto(at("/ui/queues", name=f"{name}/deploys"))
    expect(page.get_by_role("region", name="Settings")).to_contain_text("at 3 items")


def test_dead_letters_are_paged_and_follow_the_rights(secured, name):
    records = ['{"deliveries":2}\nold', '{"deliveries":3,"error":"a\\nb","deaths":1,"new":[]}\nline\nline', "no header"]
    for number, record in enumerate(records):
        as_root(secured, "put", f"{name}/__quorate/queue/q/dead/{number}", record)
    path = at("/v1/queue/dead-letters", name=f"{name}/q", limit=2)
    first = api(secured, "GET", path, user="root")
    second = api(secured, "GET", f"{path}&after={first['next']}", user="root")
    letters = [
        (one["deliveries"], one["last_error"], one["size"]) for one in first["dead_letters"] + second["dead_letters"]
    ]
    assert (letters, first["total"], second["next"]) == ([(2, None, 3), (3, "a\nb", 9), (0, None, 9)], 3, None)
    api(secured, "GET", path, user=add_user(secured, name, keys=[("read", f"{name}/q/")]), status=403)


def test_the_search_is_paged_and_bounded_and_follows_the_rights(secured, connect, name):
    def found(user="root", **query):
        page = api(secured, "GET", at("/v1/queues", **{"prefix": f"{name}/"} | query), user=user)
        return [one["name"].removeprefix(f"{name}/") for one in page["queues"]], page["next"], page["incomplete"]

    client = connect(secured, "root")
    for queue in ("a", "a/nested", "own/b", "wide/z/c"):
        client.queue(f"{name}/{queue}").put("item")
    assert found(limit=2) == (["a", "a/nested"], f"{name}/a/nested", False)
    assert found(after=f"{name}/a/nested") == (["own/b", "wide/z/c"], None, False)
    # The state of `a` is readable, but not its items.
    user = add_user(secured, name, keys=[("read", f"{name}/own/"), ("read", f"{name}/__quorate/")])
    assert found(user)[0] == ["own/b"]

    for batch in range(2):
        keys = (base64.b64encode(f"{name}/wide/{batch}-{number}".encode()).decode() for number in range(100))
        etcd(secured, "kv/txn", "root", success=[{"request_put": {"key": key}} for key in keys])
    assert found() == (["a", "a/nested", "own/b"], None, True)
    assert found(prefix=f"{name}/wide/z") == (["wide/z/c"], None, False)
