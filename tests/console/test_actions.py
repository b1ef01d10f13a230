"""An operator acts on the page that shows the trouble."""

import json
import re
from datetime import datetime, timezone

from console_support import FAST, add_user, api, as_root, check_accessibility, screenshot
from key_support import at, audited, etcd, put, stored
from playwright.sync_api import expect
from policy_support import address, apply, button, confirm
from servers import QUORATE, ROOT, TIMEOUT
from test_document_pages import act, editor, publish, review


def test_a_queues_items_are_retried_and_removed_and_the_queue_is_paused(server, visit, connect, name):
    queue = connect(server).queue(name, max_deliveries=1)
    for value in "a.png", "b.png", "c.png", "d.png", b"\xff" * 100_000:
        queue.put(value)
        queue.claim(timeout=TIMEOUT).release(error="no such file")
    page = visit(server, at("/queues", name=name))
    dead = page.get_by_role("table", name="Dead letters")
    expect(dead).to_contain_text(re.compile(r"a.pngno such file.*(\\xff){30}…"))
    check_accessibility(page)
    screenshot(page, "queue-dead-letters")
    for verb, value in ("Retry", "a.png"), ("Remove", "b.png"):
        button(page, f"{verb} {value}").click()
        confirm(page, verb)
    assert (queue.status().ready, queue.status().dead) == (1, 3)
    act(page, "Retry all")
    act(page, "Pause")
    expect(page.get_by_text("Paused", exact=True)).to_be_visible()
    assert (queue.status().ready, api(server, "POST", "/v1/queue/claim", {"name": name})["item"]) == (4, None)
    page.get_by_role("navigation", name="Items").get_by_role("link", name="Ready").click()
    expect(page.get_by_role("table", name="Ready")).to_contain_text(re.compile("a.png.*c.png.*d.png"))
    act(page, "Resume")
    queue.claim(timeout=TIMEOUT).release(error="again")
    page.get_by_role("navigation", name="Items").get_by_role("link", name="Dead letters").click()
    expect(dead).to_contain_text("again")
    act(page, "Remove all")
    assert (queue.status().ready, queue.status().dead) == (3, 0)


def test_a_schedule_is_fired_for_now_and_for_a_past_time_and_deleted(server, servers, visit, name):
    times = servers.directory / "times"
    line = ["schedule", "run", name, "0 0 29 2 *", "--", "sh", "-c", "echo $QUORATE_SCHEDULE_TIME >> $0", times]
    replica = servers.spawn("replica", QUORATE, "--endpoints", server.url, *line)
    page = visit(server, at("/schedules", name=name), timezone_id="Europe/Berlin")
    succeeded = page.get_by_role("cell", name="succeeded")
    expect(button(page, "Fire")).to_be_enabled()
    expect(button(page, "Delete")).to_be_disabled()
    act(page, "Fire")
    expect(succeeded).to_have_count(1)

    def fire(time):
        button(page, "Fire").first.click()
        (dialog := page.get_by_role("dialog")).get_by_label("Scheduled time").fill(time)
        button(dialog, "Fire").click()
        return dialog

    fire("2024-02-29T01:00")
    expect(succeeded).to_have_count(2)
    assert times.read_text().splitlines()[1].startswith("2024-02-29T00:00:00")
    for time, refusal in ("2024-02-29T01:00", "runs no time twice"), ("2999-01-01T00:00", "between 1970 and now"):
        expect(fire(time)).to_contain_text(refusal)
        check_accessibility(page)
        screenshot(page, "schedule-fire")
        page.keyboard.press("Escape")
    forgotten = int(datetime(2020, 1, 1, tzinfo=timezone.utc).timestamp() * 1000)
    put(server, f"__quorate/once/{name}/horizon", json.dumps({"time": forgotten}))
    api(server, "POST", "/v1/job/fire", {"name": name, "scheduled_at_ms": forgotten}, status=409)
    api(server, "DELETE", at("/v1/job", name=name), status=409)

    replica.stop()
    expect(button(page, "Fire")).to_be_disabled()
    api(server, "POST", "/v1/job/fire", {"name": name}, status=409)
    act(page, "Delete")
    assert api(server, "GET", at("/v1/jobs", prefix=name))["jobs"] == []
    assert [record["action"].split()[0] for record in audited(server, name) if "(" not in record["action"]] == [
        "fire",
        "fire",
        "delete",
    ]


def test_a_policys_first_revision_is_undone_after_a_list_of_its_listeners(server, visit, traffic, name):
    traffic(server, name, "orders", caller="checkout")
    apply(server, name)
    page = visit(server, address("policies", name, tab="history"))
    button(page, "Undo").click()
    expect(page.get_by_role("list", name="Programs that listen")).to_contain_text(f"1 of {name}/checkout")
    screenshot(page, "policy-undo")
    confirm(page, "Roll back")
    api(server, "GET", f"/v1/policies/orders?namespace={name}", status=404)


def test_a_deletion_lists_its_listeners_and_the_members_that_it_could_not_ask(servers, visit, connect):
    first, second, _ = servers.cluster("serve", 3, *FAST)
    publish(first, "shop", "limit: 1\n")
    client = connect(first, namespace="shop")
    client.register("cart", "127.0.0.1:1", ttl=600)
    config = client.config("shop/app.yaml", document=True)
    second.kill()
    page = visit(first, at("/configuration", namespace="shop", document="app.yaml"))
    button(page, "Delete").click()
    dialog = page.get_by_role("dialog")
    expect(dialog.get_by_role("list", name="Programs that listen")).to_contain_text("1 of shop/cart on ")
    expect(dialog).to_contain_text(f"Those of these members are missing: {second.name}")
    screenshot(page, "document-deletion")
    config.close()


def test_a_deleted_key_is_found_in_its_folder_and_restored(server, visit, name):
    for key in "gone", "kept", "back", "sub/gone":
        put(server, f"{name}/{key}", key)
    for key in "gone", "back", "sub/gone":
        etcd(server, "kv/deleterange", key=f"{name}/{key}")
    put(server, f"{name}/back")
    page = visit(server, at("/keys", prefix=f"{name}/"))
    button(page, "Deleted").click()
    names = page.get_by_role("table", name="Deleted keys").get_by_role("link")
    expect(names).to_have_text([f"{name}/gone", f"{name}/sub/gone"])
    check_accessibility(page)
    screenshot(page, "keys-deleted")
    names.first.click()
    act(page, "Restore")
    assert stored(server, f"{name}/gone") == (b"gone", 0)


def test_deleted_keys_are_paged_and_follow_the_rights_and_the_compaction(secured, name):
    def listed(user, **query):
        page = api(secured, "GET", at("/v1/keys/deleted", prefix=f"{name}/", **query), user=user)
        return [entry["key"].removeprefix(f"{name}/") for entry in page["keys"]], page["next"]

    for key in "old", "other", "own/a", "own/b":
        put(secured, f"{name}/{key}", user="root")
        revision = etcd(secured, "kv/deleterange", "root", key=f"{name}/{key}")["header"]["revision"]
        if key == "old":
            as_root(secured, "compact", revision)
    keys, after = listed("root", limit=2)
    assert (keys, listed("root", after=after)) == (["other", "own/a"], (["own/b"], None))
    assert listed(add_user(secured, name, keys=[("read", f"{name}/own/")])) == (["own/a", "own/b"], None)


def test_messages_advise_no_flag(server, visit, name):
    publish(server, name, "limit: 1\n")
    page = visit(server, at("/configuration", namespace=name, document="app.yaml"))
    editor(page).fill("url: ${secret:password}\n")
    expect(page.get_by_role("list", name="Problems")).to_have_text(re.compile("password has no value; give one$"))
    editor(page).fill("limit: 2\n")
    dialog = review(page)
    button(dialog, "In steps").click()
    button(dialog, "Publish").click()
    expect(dialog.get_by_role("alert")).to_contain_text("has no listener")
    expect(dialog).not_to_contain_text("--")


def test_the_servers_messages_have_a_commands_flags_in_parentheses():
    """The console leaves those parentheses out. Only root can change a server's flags, wherever it is told so."""
    folders = "catalog/src", "documents/src", "governance/rollout/src", "node/src/quotas", "service/src/browse"
    files = [
        file
        for folder in folders
        for file in (ROOT / "server" / folder).rglob("*.rs")
        if "test" not in str(file.relative_to(ROOT))
    ]
    code = (re.sub(r"(?m)^ *//.*|#\[cfg\(test\)\]\nmod tests \{[\s\S]*", "", file.read_text()) for file in files)
    texts = [re.sub(r"\\\n *", "", text) for source in code for text in re.findall(r'"((?:[^"\\]|\\[\s\S])*)"', source)]
    plain = (re.sub(r" \([^()]*\)|(?:server's|cluster's|its) --", "", text) for text in texts)
    # Only the command line pushes directories.
    assert [text for text in plain if re.search(r"\S --[a-z{]", text)] == [
        "; --skip-busy pushes the other files",
    ]
