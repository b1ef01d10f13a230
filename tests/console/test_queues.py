"""The Queues page, and the route that finds queues."""

import base64

from console_support import add_user, api, check_accessibility, screenshot
from key_support import at, etcd
from playwright.sync_api import expect
from servers import TIMEOUT


def test_queues_have_the_counts_of_the_sdk(server, visit, connect, name):
    client = connect(server)
    queue = client.queue(f"{name}/images/resize", max_deliveries=1, ttl=600)
    for number in range(5):
        queue.put(f"{number}.png")
    queue.claim(timeout=TIMEOUT).release()
    client.queue(f"{name}/deploys", priority=True, opens_at_size=3).put("web", priority=7)
    with queue.claim(timeout=TIMEOUT):
        status = queue.status()
        assert (status.ready, status.claimed, status.dead) == (3, 1, 1)
        page = visit(server, at("/queues", prefix=name))
        expect(page.get_by_role("row", name="resize").get_by_role("cell")).to_contain_text(["resize", *"3110"])
        expect(page.get_by_role("row", name="deploys").get_by_role("cell")).to_contain_text(["deploys", *"1000"])
        screenshot(page, "queues")
        page.get_by_role("link", name="resize").click()
        expect(page.get_by_role("region", name="Settings")).to_contain_text("at most 1")
        check_accessibility(page)
        screenshot(page, "queue")
    page.get_by_role("table", name="Dead letters").get_by_role("link").click()
    expect(page.get_by_text("0.png")).to_be_visible()
    page.goto(at("/ui/queues", name=f"{name}/deploys"))
    expect(page.get_by_role("region", name="Settings")).to_contain_text("at 3 items")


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
