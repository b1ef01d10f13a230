"""The Call graph page, and the route that selects its edges."""

import contextlib
import re

import quorate
from console_support import add_user, api, check_accessibility, screenshot
from playwright.sync_api import expect
from policy_support import address, apply, button
from servers import until


def edge(page, caller, service):
    return page.get_by_role("table", name="Edges").get_by_role("row", name=re.compile(f"{caller} .*{service} "))


def test_the_graph_leads_from_all_services_to_one_and_its_neighbours(server, visit, traffic, connect, name):
    traffic(server, name, "orders", caller="web")
    traffic(server, name, "payments", caller="orders", error_rate=0.2)
    traffic(server, name, "bank", caller="payments")
    for caller, service in [("orders", "orders"), ("payments", "orders"), (None, "orders")]:
        connect(server, namespace=name, caller=caller).discover(service)
    path = f"/v1/inventory/edges?namespace={name}"
    until("all edges are reported", lambda: len(api(server, "GET", path)["edges"]) == 6)
    page = visit(server, f"/graph?namespace={name}")
    diagram = page.get_by_role("region", name="Diagram")
    expect(edge(page, "payments", "bank")).to_be_visible()
    expect(diagram).to_contain_text(re.compile(r"\d% unsuccessful"))
    screenshot(page, "graph-all")

    diagram.get_by_role("link", name="orders").press("Enter")
    expect(page.get_by_role("heading", level=1)).to_have_text(f"{name}/orders")
    expect(edge(page, r"\(unnamed\)", "orders")).to_be_visible()
    expect(edge(page, "payments", "bank")).to_have_count(0)
    expand = button(diagram, f"Neighbours of {name}/payments")
    expand.press("Enter")
    expect(diagram.get_by_role("link", name="bank")).to_be_visible()
    expect(expand).to_be_focused()
    check_accessibility(page)
    screenshot(page, "graph")

    phone = visit(server, page.url.split("/ui", 1)[1], phone=True)
    expect(edge(phone, "payments", "bank")).to_be_visible()
    expect(phone.get_by_role("region", name="Diagram").get_by_role("link", name="payments")).to_be_in_viewport(ratio=1)
    assert phone.evaluate("document.documentElement.scrollWidth <= innerWidth")
    page.go_back()
    expect(diagram.get_by_role("link", name="bank")).to_have_count(0)


def test_refusals_are_on_the_edges_and_problems_on_the_services(server, visit, connect, name):
    apply(
        server,
        name,
        "service: orders\ncallers: {verified: false, deny: [crawler]}\nalerts: {min_healthy: 1, for: 0s}\n",
    )
    client = connect(server, namespace=name)
    client.discover("orders")

    def is_reported():
        with contextlib.suppress(quorate.QuorateError), client.admit("orders", caller=f"{name}/crawler"):
            pass
        edges = api(server, "GET", f"/v1/inventory/edges?namespace={name}&service=orders&window=1m")["edges"]
        return edges and edges[0]["refused"]

    until("the refused caller is the first edge", is_reported)
    page = visit(server, address("graph", name))
    expect(edge(page, "crawler", "orders")).to_contain_text("denied")
    expect(page.get_by_role("region", name="Diagram")).to_contain_text("refused")
    expect(page.get_by_role("region", name="Diagram").get_by_role("link", name="orders")).to_contain_text(" problem")
    expect(edge(page, "crawler", "orders")).to_contain_text("No instance is registered")
    check_accessibility(page)
    screenshot(page, "graph-alert")


def test_of_many_neighbours_the_notable_are_drawn_and_the_others_are_found(server, visit, traffic, connect, name):
    hub = connect(server, namespace=name, caller="hub")
    for number in range(1100):
        hub.discover(f"s{number:04}")
    traffic(server, name, "z-busy", caller="hub")
    traffic(server, name, "z-failing", caller="hub", error_rate=0.3)
    traffic(server, name, "hub", caller="web")

    def notable():
        found = api(server, "GET", f"/v1/inventory/edges?namespace={name}&service=hub&limit=2&window=1m")
        return [one["service"].split("/")[1] for one in found["edges"]], found["omitted"]

    until("both pages are ranked", lambda: notable() == (["hub", "z-failing", "z-busy"], 1100))
    page = visit(server, address("graph", name, "hub"))
    expect(page.get_by_text("1,092 others")).to_be_visible()
    links = page.get_by_role("region", name="Diagram").get_by_role("link")
    expect(links).to_have_count(12)
    screenshot(page, "graph-many")
    page.get_by_role("searchbox").fill("S1099")
    expect(links).to_contain_text(["hub", "s1099"])
    page.get_by_role("searchbox").fill("hub")
    expect(page.get_by_text("No service matches")).to_be_visible()


def test_a_user_sees_only_calls_to_services_that_it_may_discover(secured, visit, traffic, name):
    traffic(secured, name, "orders", caller="web", user="root")
    traffic(secured, name, "secret", caller="orders", user="root")
    path = f"/v1/inventory/edges?namespace={name}&service=orders"
    until("root sees both edges", lambda: len(api(secured, "GET", path, user="root")["edges"]) == 2)
    user = add_user(secured, name, services=[("discover", name, "orders")])
    page = visit(secured, address("graph", name, expand=f"{name}/web,{name}/secret"), user=user)
    expect(edge(page, "web", "orders")).to_be_visible()
    expect(page.get_by_role("main")).not_to_contain_text("secret")
    api(secured, "GET", path.replace("orders", "secret"), user=user, status=403)


def test_a_call_that_a_plain_limit_rejects_shows_once_as_overloaded(server, visit, connect, name):
    apply(server, name, "service: orders\nlimits: [{name: few, rate: 1/h, burst: 3}]\n")
    client = connect(server, namespace=name, caller="web")
    client.register("orders", "10.0.0.1:1")
    client.discover("orders")
    for _ in range(4):
        try:
            client.admit("orders", caller=f"{name}/web").release()
            client.pick("orders").report(quorate.Outcome.OK)
        except quorate.ResourceExhaustedError:
            client.pick("orders").report(quorate.Outcome.OVERLOADED)
    path = f"/v1/inventory/edges?namespace={name}&window=1m"
    until("it is reported", lambda: [(e["calls"], e["limited"]) for e in api(server, "GET", path)["edges"]] == [(4, 1)])
    for where, label in [(address("graph", name), "Edges"), (address("services", name, tab="traffic"), "Callers")]:
        table = visit(server, where).get_by_role("table", name=label)
        expect(table).to_contain_text(re.compile("Overloaded.*25%"))
        expect(table).not_to_contain_text("Refused")
