"""How the server delivers the console's files, and GET /v1/me."""

import gzip
import http.client
import re

import pytest
from browser import DIST, POLICY
from console_support import add_user, api

BROWSER = {"User-Agent": "Mozilla/5.0", "Accept": "text/html,application/xhtml+xml;q=0.9,*/*;q=0.8"}
embedded = pytest.mark.skipif(bool(DIST), reason="the bundle comes from QUORATE_CONSOLE_DIST")


def get(server, path, headers=None, method="GET"):
    """A response as it was sent: no redirect is followed, and the path is not normalized."""
    connection = http.client.HTTPConnection(server.client)
    connection.request(method, path, headers=headers or {})
    response = connection.getresponse()
    response.body = response.read()
    connection.close()
    return response


def test_only_a_browser_is_redirected_from_the_root(server):
    for path in ("/", "/ui"):
        response = get(server, path, BROWSER)
        assert (response.status, response.headers["Location"]) == (307, "/ui/")
    java = {"User-Agent": "Java/21", "Accept": "text/html, image/gif, image/jpeg, */*; q=0.2"}
    for method, headers in [("GET", {}), ("GET", java), ("GET", {"User-Agent": "Mozilla/5.0"}), ("POST", BROWSER)]:
        response = get(server, "/", headers, method)
        assert response.status == 404 and b"/v1/openapi.json lists the routes" in response.body


@embedded
def test_every_address_gets_the_page_without_a_login(secured):
    page = get(secured, "/ui/")
    assert page.headers["Content-Security-Policy"] == POLICY and "unsafe" not in POLICY
    assert (page.headers["Cache-Control"], page.headers["X-Content-Type-Options"]) == ("no-cache", "nosniff")
    for path in ("/ui/services?service=a/b", "/ui/a/b.js", "/ui/../../etc/passwd", "/ui/%ff"):
        assert get(secured, path).body == page.body
    assert get(secured, "/ui/assets/chunk-OLD.js").status == 404
    assert get(secured, "/ui/", method="POST").status == 405


@embedded
def test_assets_are_compressed_and_cached(server):
    kinds = {"js": "text/javascript", "css": "text/css", "svg": "image/svg+xml"}
    assets = re.findall(r'"(/ui/assets/[^"]+\.(\w+))"', get(server, "/ui/").body.decode())
    assert {extension for _, extension in assets} == set(kinds)
    for path, extension in assets:
        plain = get(server, path, {"Accept-Encoding": "gzip;q=0, identity"})
        packed = get(server, path, {"Accept-Encoding": "br, gzip"})
        assert (plain.headers["Content-Encoding"], packed.headers["Content-Encoding"]) == (None, "gzip")
        assert gzip.decompress(packed.body) == plain.body
        assert plain.headers.get_content_type() == kinds[extension] and "immutable" in plain.headers["Cache-Control"]
        head = get(server, path, method="HEAD")
        assert (head.status, head.headers["Content-Length"]) == (200, str(len(plain.body)))
        assert get(server, path, {"If-None-Match": f'"other", {plain.headers["ETag"]}'}).status == 304
        assert get(server, path, {"If-None-Match": '"other"'}).status == 200


@embedded
@pytest.mark.parametrize(
    "path, last_part",
    [("/", "h1"), ("/services?{}&tab=traffic", ".uplot"), ("/policies?{}", ".cm-editor")],
    ids=["overview", "charts", "editor"],
)
def test_the_first_load_is_at_most_300_kb(server, visit, traffic, name, path, last_part):
    traffic(server, name, "orders")
    api(server, "POST", "/v1/policies", {"service": f"{name}/orders"})
    page = visit(server, path.format(f"namespace={name}&service=orders"))
    page.locator(last_part).first.wait_for()
    files = page.evaluate(
        "performance.getEntries().filter((entry) => entry.name.includes('/ui/')).map((e) => e.toJSON())"
    )
    size = sum(file["encodedBodySize"] for file in files)
    print(f"{size} bytes")
    assert 50_000 < size <= 300_000


def test_an_unknown_host_name_is_rejected(server):
    for path in ("/ui/", "/v1/me"):
        response = get(server, path, {"Host": "rebound.test"})
        assert response.status == 421 and b"--host-whitelist" in response.body


def test_the_console_can_be_turned_off(servers):
    server = servers.start("serve", "--enable-console=false")
    assert "--enable-console" in api(server, "GET", "/ui/", status=404)["message"]
    assert get(server, "/", BROWSER).status == 404


def test_dots_can_be_names_in_a_path(server, name):
    for segment in ("%FF.", "%FF..", "$.."):
        api(server, "PUT", f"/v1/services/web/instances/{segment}?namespace={name}", {"address": "127.0.0.1:1"})
    instances = api(server, "GET", f"/v1/services/web?namespace={name}")["instances"]
    assert {instance["id"] for instance in instances} == {".", "..", "$.."}


def test_me_lists_the_rights_of_a_user(server, secured, name):
    anybody = api(server, "GET", "/v1/me")
    assert (anybody["auth_enabled"], anybody["user"], anybody["login"], anybody["root"]) == (False, None, "none", True)
    assert (anybody["server"]["name"], anybody["server"]["has_leader"]) == (server.name, True)

    api(secured, "GET", "/v1/me", status=401)
    assert api(secured, "GET", "/v1/me", user="root")["root"]
    add_user(secured, name, services=[("operate", "*", "shop-*")], keys=[("read", "a")])
    me = api(secured, "GET", "/v1/me", user=name)
    assert (me["user"], me["login"], me["root"], me["roles"]) == (name, "token", False, [name])
    assert me["keys"] == [{"read": True, "write": False, "key_base64": "YQ==", "range_end_base64": "Yg=="}]
    (right,) = me["services"]
    assert (right["namespace"], right["name"], right["prefix"], right["operate"]) == ("*", "shop-", True, True)
