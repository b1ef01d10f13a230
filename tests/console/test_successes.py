"""Services whose calls do not succeed, beside healthy ones: in the API, on the command line and in the browser."""

import contextlib
import itertools
import json
import re
import threading

import pytest
import quorate
import quorate.wsgi
from console_support import FAST, api, check_accessibility, screenshot
from playwright.sync_api import expect
from policy_support import DOCUMENT, address, apply
from quorate._http import of_status
from servers import until
from services_support import Registry

# Each service's responses, which repeat.
SICK = {"locked": [401], "busy": [503], "throttled": [429], "misrouted": [404]}
HEALTHY = {"cache": [200, 404, 404], "blocklist": [200] + [404] * 119, "limited": [429] + [200] * 30}
# Only its middleware reports its calls.
UNSEEN = "unseen"


def respond(pick, status, is_marked=False):
    pick._finish(of_status(status, "0" if status in (429, 503) else None, is_marked), 0.001, "")


def unauthorized(environ, start_response):
    start_response("401 X", [])
    return []


@contextlib.contextmanager
def repeating(step):
    stop = threading.Event()

    def run():
        while not stop.wait(0.05):
            step()

    (thread := threading.Thread(target=run)).start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@pytest.fixture(scope="module")
def shop(module_servers):
    server = module_servers.start("serve", *FAST)
    statuses = {name: itertools.cycle(cycle) for name, cycle in (SICK | HEALTHY).items()}
    ticks = itertools.count()
    policy = {"service": "guarded", "callers": {"verified": False, "deny": ["web"]}}
    server.quorate("policy", "apply", "-", stdin=json.dumps(policy))
    with quorate.Client(server.client, caller="web") as client:
        for name in *statuses, "quiet", "guarded", UNSEEN:
            client.register(name, "127.0.0.1:1", ttl=600)
            client.discover(name)
        app = quorate.wsgi.Middleware(unauthorized, client, UNSEEN)

        def call():
            if next(ticks) % 10 == 0:
                respond(client.pick("quiet"), 401)
            for _ in range(10):
                for name, cycle in statuses.items():
                    respond(client.pick(name), next(cycle))
                # A proxy has dropped the header that marks the refusal.
                try:
                    client.admit("guarded", caller="default/web").release()
                except quorate.PermissionDeniedError:
                    respond(client.pick("guarded"), 403)
                with contextlib.closing(app({"REQUEST_METHOD": "GET", "PATH_INFO": "/"}, lambda *_: None)) as body:
                    list(body)

        with repeating(call):
            yield server


def test_only_the_services_without_successes_have_that_problem(shop):
    registry, sick = Registry(shop, "default"), {*SICK, UNSEEN}

    def problems():
        return {one["name"]: one.get("traffic", {}).get("problem") for one in registry.services()["services"]}

    expected = dict.fromkeys(sick, "unsuccessful") | dict.fromkeys([*HEALTHY, "quiet"]) | {"guarded": "refused"}
    until("the problems are known", lambda: problems() == expected)
    for name in "locked", UNSEEN:
        (instance,) = registry.instances(name)["instances"]
        assert (instance["traffic"]["success_ratio"], instance["traffic"]["problem"]) == (0, "unsuccessful")
    assert {one["name"] for one in api(shop, "GET", "/v1/top")["unsuccessful"]} == sick

    assert set(re.findall(r"default +(\S+) .*0% of the calls succeed", shop.quorate("services").stdout)) == sick
    assert set(re.findall(r"service default/(\w+)", shop.quorate("doctor", check=False).stdout)) == {*sick, "guarded"}
    top = shop.quorate("top", "locked").stdout
    assert re.search(r"RATE +ERRORS .* FALLBACKS +UNSUCCESSFUL\ndefault/locked +\S+ +0% .* 100%$", top.strip())
    assert "0% errors, 100% unsuccessful" in shop.quorate("graph", "locked").stdout


def test_the_pages_show_the_share(shop, visit):
    page = visit(shop)
    expect(page.get_by_role("heading", name=re.compile(r"default.\w+: 0% of the calls succeed"))).to_be_visible()
    expect(page.get_by_role("table", name="Problems")).to_contain_text("locked")
    screenshot(page, "unsuccessful-overview")
    page.goto("/ui/services")
    expect(page.get_by_role("row", name="default/cache")).to_contain_text(re.compile(r"Healthy.*6\d[\d.]*%"))
    expect(page.get_by_role("row", name="default/locked")).to_contain_text(
        re.compile("failing0% of the calls succeed.*100%")
    )
    screenshot(page, "unsuccessful-services")
    page.get_by_role("link", name="default/locked").click()
    expect(page.get_by_role("link", name=re.compile("^Unsuccessful"))).to_contain_text(re.compile("100%.* × 401"))
    expect(page.get_by_role("row", name="127.0.0.1:1")).to_contain_text(re.compile("do not succeed.*100%"))
    check_accessibility(page)
    screenshot(page, "unsuccessful-service")
    page.get_by_role("link", name="Traffic", exact=True).click()
    expect(page.get_by_role("figure", name="Unsuccessful calls")).to_contain_text("Unsuccessful 100%")
    screenshot(page, "unsuccessful-traffic")
    page.goto("/ui/graph")
    expect(page.get_by_text("100% unsuccessful").first).to_be_visible()
    screenshot(page, "unsuccessful-graph")


def test_a_canary_that_responds_with_401_shows_them(server, visit, connect, name):
    client = connect(server, namespace=name, caller="web")
    for version in "12":
        client.register("orders", f"127.0.0.1:{version}", version=version, ttl=600)
    until("both versions are up", lambda: len(client.discover("orders").instances) == 2)
    apply(server, name, DOCUMENT + "rollout: {route: main, subset: canary, steps: [20, 100], hold: 1h}\n")
    api(server, "POST", f"/v1/rollouts/orders/start?namespace={name}", {})

    def is_rolled_back():
        for _ in range(100):
            pick = client.pick("orders")
            respond(pick, 401 if pick.instance.version == "2" else 200)
        return api(server, "GET", f"/v1/rollouts/orders?namespace={name}")["state"] == "rolled_back"

    until("the canary is rolled back", is_rolled_back)
    status = server.quorate("rollout", "status", "orders", "--namespace", name).stdout
    assert re.search(r"FAILURES +SLOW +UNSUCCESSFUL\ncanary +\d+ +0 +0 +[1-9]", status)
    page = visit(server, address("rollouts", name))
    cells = page.get_by_role("table", name="Canary against baseline").get_by_role("row", name="Unsuccessful")
    expect(cells.get_by_role("cell")).to_have_text(["Unsuccessful", re.compile("^100% "), "0% (0)"])
    screenshot(page, "unsuccessful-rollout")


def test_a_release_whose_version_responds_with_401_shows_them(server, visit, connect, name):
    path = f"/v1/configs/app.yaml?namespace={name}"
    api(server, "PUT", path, {"content": "status: 200"})
    configs = {}
    for number in range(1, 5):
        client = connect(server, namespace=name)
        client.register("orders", f"127.0.0.1:{number}", ttl=600)
        configs[f"127.0.0.1:{number}"] = client.config(f"{name}/app.yaml", document=True, json=True)
    caller = connect(server, namespace=name, caller="web")
    until("all are up", lambda: len(caller.discover("orders").instances) == 4)

    def call():
        for _ in range(20):
            pick = caller.pick("orders")
            respond(pick, configs[pick.instance.address]["status"])

    with repeating(call):
        until("all listen", lambda: api(server, "GET", f"/v1/configs/app.yaml/status?namespace={name}")["total"] == 4)
        api(server, "PUT", path, {"content": "status: 401", "plan": {"steps": [25], "hold": "1h"}})
        until("it is rolled back", lambda: not api(server, "GET", path)["document"]["releasing"])
    page = visit(server, f"/configuration?namespace={name}&document=app.yaml&tab=release")
    cells = page.get_by_role("table", name="Canary against baseline").get_by_role("row", name="Unsuccessful")
    expect(cells.get_by_role("cell")).to_have_text(["Unsuccessful", re.compile("^[1-9]"), "0% (0)"])
    screenshot(page, "unsuccessful-release")
