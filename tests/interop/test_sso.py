"""Logins through oidc-provider and Dex, with a real kube-apiserver's tokens, and in a cluster without a quorum."""

import contextlib
import itertools
import json
import os
import re
import socket
import socketserver
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate
from browser import launch
from issuer import SECRET, Issuer, as_root, call, person, set_up, sign_in
from playwright.sync_api import expect, sync_playwright
from servers import QUORATE, ROOT, TIMEOUT, TOOLS, fetch, until
from test_kube_apiserver import ApiServer, tls  # noqa: F401


@pytest.fixture
def page():
    with sync_playwright() as playwright, contextlib.closing(launch(playwright)) as browser:
        context = browser.new_context(ignore_https_errors=True)
        context.set_default_timeout(TIMEOUT * 1000)
        yield context.new_page()


def balance(servers, members):
    """Returns the URL of a load balancer that sends each request to the next member."""
    addresses = itertools.cycle(member.client.split(":") for member in members)

    class Relay(socketserver.StreamRequestHandler):
        def handle(self):
            head = b"".join(itertools.takewhile(bytes.strip, self.rfile)).replace(b"keep-alive", b"close")
            length = re.search(rb"content-length: (\d+)", head, re.IGNORECASE)
            with contextlib.suppress(OSError), socket.create_connection(tuple(next(addresses)), TIMEOUT) as member:
                member.sendall(head + b"\r\n" + self.rfile.read(int(length[1]) if length else 0))
                while head and (data := member.recv(65536)):
                    self.wfile.write(data)

    balancer = servers.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay))
    balancer.daemon_threads = True
    threading.Thread(target=balancer.serve_forever, daemon=True).start()
    servers.callback(balancer.shutdown)
    return f"http://127.0.0.1:{balancer.server_address[1]}"


@pytest.mark.usefixtures("tls")
@pytest.mark.parametrize("is_public", [False, True], ids=["secret", "public"])
def test_the_console_and_the_command_line_log_in(servers, page, monkeypatch, is_public):
    issuer, callback = f"https://{servers.address()}", servers.address()
    (servers.directory / "secret").write_text(SECRET)
    flags = ["--oidc-issuer", issuer, "--oidc-client-id", "quorate", "--oidc-ca-file", "ca.crt"]
    members = servers.cluster("serve", 3, *flags, *([] if is_public else ["--oidc-client-secret-file", "secret"]))
    set_up(members[0])
    console = balance(servers, members)
    client = {"client_id": "quorate", "redirect_uris": [f"{console}/ui/callback", f"http://{callback}/callback"]}
    client |= {"token_endpoint_auth_method": "none"} if is_public else {"client_secret": SECRET}
    script, module = ROOT / "tests/interop/oidc_provider.mjs", TOOLS / "oidc-provider/node_modules/oidc-provider"
    provider = servers.spawn("provider", "node", script, module / "lib/index.js", issuer, json.dumps([client]))
    provider.until("it listens", lambda: "listening" in provider.output())

    page.goto(f"{console}/ui/access")
    page.get_by_role("button", name="Use single sign-on").click()
    page.locator("[name=login]").fill("ann")
    page.locator("[name=password]").fill("any")
    page.get_by_role("button", name="Sign-in").click()
    page.get_by_role("button", name="Continue").click()
    expect(page.get_by_role("main").get_by_text("sso:ann@example.com")).to_be_visible(timeout=TIMEOUT * 1000)

    monkeypatch.setenv("XDG_STATE_HOME", str(servers.directory))
    endpoints = ",".join(member.client for member in members)
    flags = "--no-browser", "--callback-port", callback.split(":")[1], "--endpoints", endpoints
    login = servers.spawn("login", QUORATE, "login", *flags)
    page.goto(login.until("it prints the address", lambda: re.search(r"^(http.*)\n", login.output(), re.M))[1])
    assert login.process.wait(TIMEOUT) == 0
    members[2].quorate("put", "dev/a", "1")
    members[0].quorate("logout")
    assert members[2].quorate("put", "dev/a", "2", check=False).returncode != 0


def test_the_command_line_logs_in_through_dex(servers, monkeypatch):
    issuer, callback = f"http://{servers.address()}/dex", servers.address()
    (secret := servers.directory / "secret").write_text(SECRET)
    dex = servers.spawn("dex", TOOLS / "dex/dex", issuer, TOOLS / "dex/web", SECRET, f"http://{callback}/callback")
    dex.until("it has keys", lambda: fetch(f"{issuer}/keys")[0] == 200)
    flags = "--oidc-issuer", issuer, "--oidc-client-id", "quorate", "--oidc-client-secret-file", secret
    server = set_up(servers.start("serve", *flags))
    as_root(server, "sso", "map", "authors", "dev")
    monkeypatch.setenv("XDG_STATE_HOME", str(servers.directory))

    def log_in(name):
        flags = "--no-browser", "--callback-port", callback.split(":")[1], "--endpoints", server.client
        login = servers.spawn(name, QUORATE, "login", *flags)
        fetch(login.until("it prints the address", lambda: re.search(r"^(http.*)\n", login.output(), re.M))[1])
        return login.process.wait(TIMEOUT)

    assert log_in("login") == 0
    assert "User: sso:kilgore@kilgore.trout" in server.quorate("auth", "whoami").stdout
    server.quorate("put", "dev/a", "1")
    secret.write_text("wrong")
    assert log_in("rejected") != 0
    assert "sso_login_failed" in as_root(server, "doctor", check=False).stdout


def test_a_workload_logs_in_with_its_service_account(servers, tls):  # noqa: F811
    flags = ["--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=ca.crt", "--client-cert-auth"]
    api = ApiServer(servers, servers.cluster("quorate-etcd", 1, *flags, context=tls), tls, "--authorization-mode=RBAC")
    # As in a real cluster, the issuer has a discovery document. The first one signs.
    command = api.program.command
    api.program.kill()
    command.insert(command.index("--service-account-issuer=test"), f"--service-account-issuer={api.url}")
    api.program.start()
    api.wait()

    def token(account, *audiences):
        accounts = "/api/v1/namespaces/prod/serviceaccounts"
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": "prod"}})
        api.call("POST", accounts, {"metadata": {"name": account}})
        status, response = api.call("POST", f"{accounts}/{account}/token", {"spec": {"audiences": audiences}})
        assert status == 201, response
        return response["status"]["token"]

    (servers.directory / "own-token").write_text(token("quorate"))
    flags = ["--service-account-issuer", api.url, "--service-account-ca-file", "ca.crt", "--auth-token-ttl", "2s"]
    server = set_up(servers.start("serve", *flags, "--service-account-token-file", "own-token"))

    def log_in(password):
        return call(server, "/v1/login", {"user": "shop", "password": password})[1]

    (file := servers.directory / "token").write_text(token("shop", "quorate"))
    with quorate.Client([server.client], user="shop", password_file=file, request_timeout=TIMEOUT) as client:
        client.register("shop", "127.0.0.1:1")
        assert "not for the audience" in log_in(token("shop"))["message"]
        assert "not bound" in log_in(token("cart", "quorate"))["message"]

        file.write_text(token("shop", "quorate"))
        api.program.kill()
        first = log_in(file.read_text())["token"]
        until("a token has expired", lambda: call(server, "/v1/me", token=first)[0] == 401)
        services = server.quorate("services", "--user", "shop", "--password-file", file)
        assert "shop" in services.stdout
        assert len(client.discover("shop").instances) == 1
    server.kill()
    server.start().wait()
    assert "token" in log_in(file.read_text())


def test_any_member_finishes_a_login_and_only_a_change_needs_a_quorum(servers):
    issuer = Issuer(servers)
    one, two, three = servers.cluster("serve", 3, *issuer.flags)
    set_up(one)
    issuer.person = person("ann", "dev")
    with ThreadPoolExecutor(3) as pool:
        logins = list(pool.map(lambda finish_at: sign_in(one, finish_at), (one, two, three)))
    for _, login in logins:
        three.quorate("put", "dev/a", "1", env=os.environ | {"QUORATE_TOKEN": login["token"]})

    assert "issuer_" not in as_root(one, "doctor", check=False).stdout
    three.stop()
    three.command += ["--oidc-groups-claim", "roles"]
    three.start().wait()
    differ = f"issuer_settings_differ.*groups on {one.name}, {two.name}; .*roles on {three.name}"
    assert re.search(differ, as_root(one, "doctor", check=False).stdout)

    two.kill()
    three.kill()
    one.stop()
    one.start().wait(quorum=False)
    assert call(one, "/v1/me", token=sign_in(one)[1]["token"])[1]["roles"] == ["dev"]
    with quorate.Client([one.client], user="shop", password=issuer.account_token(), request_timeout=TIMEOUT) as client:
        client.register("shop", "127.0.0.1:1")
    issuer.person = person("ann")
    status, response = sign_in(one)
    assert (status, "needs a quorum" in response["message"]) == (503, True)
