"""The Locks page: holders, waiters, and taking a lock from its holder."""

import os
import re
import socket

from console_support import HOSTILE, add_user, check_accessibility, screenshot
from key_support import at, audited, contend, put, stored
from playwright.sync_api import expect
from servers import TIMEOUT


def test_a_holder_is_released_with_its_effect_stated(cluster, visit, connect, name):
    server = cluster[0]
    guard = connect(server).try_lock(f"{name}/nightly", ttl=600)
    lease, token = contend(server, f"{name}/nightly", "10.0.0.7:8080")
    put(server, f"{name}/worker", lease=lease)
    contend(server, f"{name}/{HOSTILE}", HOSTILE)
    put(server, f"{name}/stuck/older")
    contend(server, f"{name}/stuck")
    page = visit(cluster[1], at("/locks", prefix=name))
    expect(page.get_by_role("row", name="nightly")).to_contain_text("of 10 min")
    expect(page.get_by_role("row", name="nightly")).to_contain_text(re.compile("lease [0-9a-f]{16}"))
    expect(page.get_by_role("row", name="nightly")).to_contain_text(socket.gethostname())
    expect(page.get_by_role("row", name="gnp.exe")).to_contain_text("unknown")
    expect(page.get_by_role("row", name="stuck")).to_contain_text("Blocked")
    expect(page.get_by_role("row", name="gnp.exe")).to_contain_text("Held")
    check_accessibility(page)
    screenshot(page, "locks")

    page.get_by_role("link", name="nightly").click()
    expect(page.get_by_role("row", name="Holder")).to_contain_text(str(guard.token))
    expect(page.get_by_role("row", name="Holder")).to_contain_text(re.compile(rf"for .*\d s.*PID {os.getpid()}"))
    screenshot(page, "lock")
    page.get_by_role("button", name="Release").click()
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text(f"The waiter with token {token} is next")
    dialog.get_by_role("button", name="Revoke the lease").click()
    assert guard.lost.wait(TIMEOUT)
    expect(page.get_by_role("row", name="Holder")).to_contain_text("10.0.0.7:8080")

    page.get_by_role("button", name="Release").click()
    expect(dialog).to_contain_text("deletes its 2 keys")
    expect(dialog).to_contain_text(f"{name}/worker")
    dialog.get_by_label("Reason").fill("it hangs")
    check_accessibility(page)
    screenshot(page, "lock-release")
    dialog.get_by_role("button", name="Revoke the lease").click()
    expect(page.get_by_text("Nobody holds this lock")).to_be_visible()
    assert not stored(server, f"{name}/worker")
    assert audited(server, f"revoke lease {lease:016x}")[0]["why"] == "it hangs"


def test_a_reader_sees_only_their_locks_and_cannot_release_them(secured, visit, name):
    user = add_user(secured, name, keys=[("read", f"{name}/shared/")])
    for folder in ("shared", "secret"):
        contend(secured, f"{name}/{folder}/job", user="root")
    page = visit(secured, "/locks", user=user)
    expect(page.get_by_role("table").get_by_role("link")).to_have_text([f"{name}/shared/job"])
    expect(page.get_by_role("row", name="shared/job")).to_contain_text("user root")
    page.get_by_role("link", name="shared/job").click()
    expect(page.get_by_role("button", name="Release")).to_be_disabled()


def test_a_semaphore_shows_its_holders_and_its_limit(cluster, visit, name):
    for _ in range(3):
        contend(cluster[0], f"{name}/exports/permits=2")
    page = visit(cluster[0], at("/locks", prefix=name))
    expect(page.get_by_role("row", name="exports")).to_contain_text("Held by 2")
    page.get_by_role("link", name="exports").click()
    expect(page.get_by_text("Held by 2, with 1 waiter")).to_be_visible()
    expect(page.get_by_role("row", name="Waiter")).to_contain_text("1 of 2 permits")
