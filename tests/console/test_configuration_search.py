"""The Configuration page's search inside documents."""

from console_support import HOSTILE, add_user, api, check_accessibility, screenshot
from key_support import at
from playwright.sync_api import expect
from policy_support import button


def test_a_search_shows_the_matching_lines_as_text_and_pages(secured, visit, name):
    def put(document, content, namespace=name, draft="false", **fields):
        path = at(f"/v1/configs/{document}", namespace=namespace, draft=draft)
        api(secured, "PUT", path, {"content": content, "format": "text"} | fields, "root")

    put("app.yaml", "db:\n  url: pg://app:${secret:p}@db1.internal/shop\n", secrets={"p": "hunter2"})
    put("app.yaml", "db:\n  url: pg://db2.internal/shop\n  replica: DB1.internal\n", draft="true")
    put("hostile", f"😀 {HOSTILE} db1.internal {'x' * 500}")
    put("hosts", "db1.internal\n" * 21)
    put("cipher-a", "db1.internal")
    put("hidden", "db1.internal", namespace=f"{name}-other")
    documents = {f"queue-{n:02}.yaml": {"content": "host: mq1"} for n in range(21)}
    api(secured, "POST", at("/v1/configs", namespace=name), {"documents": documents}, "root")

    page = visit(secured, "/configuration", user=add_user(secured, name, [("read-config", name, "*")]))
    field, found = page.get_by_label("Search documents"), page.get_by_role("list", name="Matching documents")
    button(page, "Contents").click()
    expect(page.get_by_text("Search inside documents")).to_be_visible()
    field.fill("db1.internal")
    expect(found.get_by_role("listitem")).to_have_count(3)
    expect(found.locator("mark")).to_have_text(["db1.internal", "DB1.internal"] + ["db1.internal"] * 21)
    for text in "pg://app:${secret:p}@db1", "draft", "<img src=x", r"\u{202e}gnp", "The first 20 of 21 matching lines":
        expect(found).to_contain_text(text)
    expect(page.get_by_text("Encrypted documents were not searched: 1.")).to_be_visible()
    expect(page.get_by_text("Only the documents that your roles may read")).to_be_visible()
    check_accessibility(page)
    screenshot(page, "document-search")
    page.get_by_label("Match case").click()
    expect(found).not_to_contain_text("draft")

    field.fill("hunter2")
    expect(page.get_by_text("No document has this text")).to_be_visible()
    field.fill("mq1")
    expect(page.get_by_text("This result is incomplete")).to_be_visible()
    screenshot(page, "document-search-incomplete")
    button(page, "Next").click()
    expect(found.get_by_role("listitem")).to_have_count(1)
    expect(page.get_by_text("This result is incomplete")).to_be_hidden()
    found.get_by_role("link", name="Version 1").click()
    expect(page.get_by_role("region", name="Version 1")).to_contain_text("mq1")
