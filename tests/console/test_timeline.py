"""The changes of documents in a service's timeline."""

from console_support import HOSTILE, add_user, api, check_accessibility, screenshot
from key_support import at
from playwright.sync_api import expect
from servers import until
from services_support import Registry


def publish(server, namespace, document, content, user=None, plan=None, inherits=None, **query):
    path = at(f"/v1/configs/{document}", namespace=namespace, **query)
    api(server, "PUT", path, {"content": content, "plan": plan, "inherits": inherits}, user)


def start_shop(server, namespace, client, user=None):
    """The service `shop` reads app.yaml, which inherits base.yaml. Nothing of it reads other.yaml."""
    publish(server, namespace, "base.yaml", "a: 1", user, why=HOSTILE)
    publish(server, namespace, "other.yaml", "a: 1", user)
    publish(server, namespace, "app.yaml", "b: 1", user, inherits=["base.yaml"])
    client.register("shop", "127.0.0.1:1", ttl=600)
    return client.config(f"{namespace}/app.yaml", document=True, json=True)


def changes(server, namespace, user=None):
    events = Registry(server, namespace, user).timeline("shop")["documents"]
    return [(event["document"], event["event"], event["version"]) for event in events]


FIRST = [("app.yaml", "published", 1), ("base.yaml", "published", 1)]


def test_every_member_lists_the_changes_of_the_documents_and_their_parents(cluster, connect, name):
    server = cluster[0]
    until("documents are supported", lambda: server.quorate("config", "list", check=False).returncode == 0)
    with start_shop(server, name, connect(server, namespace=name)):
        until("the listener is known", lambda: changes(server, name) == FIRST)
        publish(server, name, "base.yaml", "a: 2", plan={"hold": "1h"})
        server.quorate("config", "abort", "base.yaml", "--namespace", name)
        publish(server, name, "app.yaml", "b: 2", draft="true")
        expected = [("base.yaml", "aborted", 2), ("base.yaml", "release_started", 2), *FIRST]
        for member in cluster:
            until("the release is listed", lambda member=member: changes(member, name) == expected)
    # A program that a version has ended no longer listens.
    assert changes(server, name) == expected


def test_a_user_sees_only_the_documents_that_it_may_read(secured, connect, name):
    with start_shop(secured, name, connect(secured, "root", namespace=name), "root"):
        until("the listener is known", lambda: changes(secured, name, "root") == FIRST)
        for document, expected in ("app.yaml", FIRST[:1]), ("base.yaml", []):
            rights = [("discover", name, "shop"), ("read-config", name, document)]
            assert changes(secured, name, add_user(secured, f"{name}-{document}", rights)) == expected


def test_the_page_has_them_among_the_events_of_instances(server, connect, visit, name):
    with start_shop(server, name, connect(server, namespace=name)):
        publish(server, name, "app.yaml", "b: 2", why="a higher limit")
        page = visit(server, f"/services?namespace={name}&service=shop&tab=timeline")
        rows = page.get_by_role("table", name="Timeline").locator("tbody tr")
        expect(rows).to_contain_text(["a higher limit", "Registered", "app.yaml", f"inherited by {name}/app.yaml"])
        check_accessibility(page)
        screenshot(page, "timeline-documents")
        rows.first.get_by_role("link", name="app.yaml").click()
        expect(page.get_by_role("navigation", name="Document")).to_be_visible()
