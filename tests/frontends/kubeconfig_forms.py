"""Kubeconfigs that kubectl accepts, each with the identity that the API server then sees.

test_kubeconfigs.py gives them to the sync, and tests/interop/test_kubectl.py to kubectl.
"""

import base64
import contextlib
import json
import socket
import socketserver
import threading
from urllib.parse import parse_qsl

import pytest
from kubernetes_mock import MockApi, accept

TOKEN = {"authorization": "Bearer t"}
CERTIFICATE = {"certificate": "client"}
PROXIED = TOKEN | {"proxy": "me:p@ss"}
CLUSTER = "server: '$URL', certificate-authority: $PKI/ca.crt"
CLIENT = "client-certificate: $PKI/client.crt, client-key: $PKI/client.key"
# Go never uses the environment's proxy for a loopback address. This address reaches the local host too.
REMOTE = "server: 'https://0.0.0.0:$PORT', certificate-authority: $PKI/ca.crt, tls-server-name: 127.0.0.1"
OIDC = (
    "auth-provider: {name: oidc, config: {idp-issuer-url: '$URL', client-id: app, client-secret: 's 1', "
    "idp-certificate-authority: $PKI/ca.crt, refresh-token: r1, id-token: %s}}"
)
PLUGIN = """#!/usr/bin/env python3
import json, os, sys
info = json.loads(os.environ["KUBERNETES_EXEC_INFO"])
if sys.argv[1] == "certificate":
    status = {"clientCertificateData": open("$PKI/client.crt").read(), "clientKeyData": open("$PKI/client.key").read()}
else:
    cluster = info["spec"]["cluster"]
    assert cluster["server"] == "$URL" and cluster["certificate-authority-data"] == "$CA_DATA"
    status = {"token": cluster["config"]["audiences"][0]}
print(json.dumps(info | {"status": status}))
"""


def b64(data):
    return base64.b64encode(data).decode()


def id_token(expiry):
    return f"e30.{b64(json.dumps({'exp': expiry}).encode()).rstrip('=')}.c2ln"


VALID, EXPIRED = id_token(4_000_000_000), id_token(1)


def text(user="token: t", cluster=CLUSTER, context="cluster: c, user: u", before=""):
    return (
        f"{before}current-context: x\ncontexts: [{{name: x, context: {{{context}}}}}]\n"
        f"clusters: [{{name: c, cluster: {{{cluster}}}}}]\nusers: [{{name: u, user: {{{user}}}}}]\n"
    )


def plugin(argument, command="./plugin"):
    version = "apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never"
    return f"exec: {{{version}, command: {command}, args: [{argument}], env: null, provideClusterInfo: true}}"


def proxied(scheme, cluster=CLUSTER):
    return text(cluster=f"{cluster}, proxy-url: '{scheme}://me:p%40ss@$PROXY'")


#: By name: the file, the identity, and optionally the environment.
FORMS = {
    "empty settings": (
        text(
            "token: t, username: '', password: '', as: '', as-groups: [], tokenFile: '', exec: null, "
            "auth-provider: null, client-certificate: '', client-key-data: ''",
            f"{CLUSTER}, proxy-url: '', certificate-authority-data: '', tls-server-name: ''",
        ),
        TOKEN,
    ),
    "merge keys": (text("<<: [*a, *b]", before="a: &a {token: t}\nb: &b {token: no-, as: ''}\n"), TOKEN),
    "repeated keys": (text("token: old, token: t", before="current-context: old\n"), TOKEN),
    "YAML 1.1 boolean": (text(cluster="server: '$URL', insecure-skip-tls-verify: yes"), TOKEN),
    "no scheme": (text(cluster="server: '127.0.0.1:$PORT'"), {}),
    "missing user": (text(cluster="server: 'http://127.0.0.1:$PORT'", context="cluster: c, user: gone"), {}),
    "missing token file": (text("token: t, tokenFile: gone"), TOKEN),
    "password": (text("username: me, password: pw"), {"authorization": f"Basic {b64(b'me:pw')}"}),
    "key without certificate": (text("token: t, client-key: $PKI/client.key"), TOKEN),
    "certificate and token": (text(f"token: t, {CLIENT}"), TOKEN | CERTIFICATE),
    "certificate before plugin": (text(f"{CLIENT}, {plugin('x', 'absent')}"), CERTIFICATE),
    "version 1 certificate": (
        text("client-certificate: $PKI/old.crt, client-key: $PKI/client.key"),
        {"certificate": "old"},
    ),
    "impersonation": (
        text("token: t, as: zoë, as-uid: '7', as-groups: [a, b], as-user-extra: {acme.com/team: [x]}"),
        TOKEN
        | {
            "impersonate-user": "zoë",
            "impersonate-uid": "7",
            "impersonate-group": "a,b",
            "impersonate-extra-acme.com%2fteam": "x",
        },
    ),
    "plugin's certificate": (text(plugin("certificate")), CERTIFICATE),
    "plugin's cluster": (
        text(
            plugin("cluster"),
            f"{CLUSTER}, extensions: [{{name: client.authentication.k8s.io/exec, extension: {{audiences: [t]}}}}]",
        ),
        TOKEN,
    ),
    "valid ID token": (text(OIDC % id_token(3_000_000_000)), {"authorization": f"Bearer {id_token(3_000_000_000)}"}),
    "expired ID token": (
        text(OIDC % EXPIRED, f"{CLUSTER}, disable-compression: yes"),
        {"authorization": f"Bearer {VALID}"},
    ),
    "HTTP proxy": (proxied("http"), PROXIED),
    "HTTPS proxy": (proxied("https"), PROXIED),
    "SOCKS proxy": (proxied("socks5"), PROXIED),
    "proxy for plain HTTP": (proxied("http", "server: 'http://127.0.0.1:$PORT'"), {"proxy": "me:p@ss"}),
    "HTTPS_PROXY": (text(cluster=REMOTE), PROXIED, {"https_proxy": "me:p%40ss@$PROXY", "NO_PROXY": "0.0.0.0:1"}),
    "NO_PROXY": (text(cluster=REMOTE), TOKEN, {"HTTPS_PROXY": "me:p%40ss@$PROXY", "no_proxy": "a, 0.0.0.0:$PORT"}),
    "loopback without proxy": (text(), TOKEN, {"HTTPS_PROXY": "me:p%40ss@$PROXY"}),
}
every_form = pytest.mark.parametrize("form", FORMS)


class Proxy(socketserver.ThreadingTCPServer):
    """An HTTP, HTTPS and SOCKS 5 proxy that requires a login, and connects only to the mock API server."""

    daemon_threads = True

    def __init__(self, api):
        super().__init__(("127.0.0.1", 0), None)
        self.api, self.login, self.address = api, None, f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def finish_request(self, request, _):
        with contextlib.suppress(OSError), accept(request, self.api.context) as client:
            reader, head = client.makefile("rb", buffering=0), b""
            first = reader.read(1)
            if first == b"\5":
                reader.read(reader.read(1)[0])
                client.sendall(b"\5\2")
                reader.read(1)
                self.login = ":".join(reader.read(reader.read(1)[0]).decode() for _ in range(2))
                client.sendall(b"\1\0")
                assert reader.read(10) == b"\5\1\0\1\x7f\0\0\1" + self.api.server_port.to_bytes(2, "big")
                client.sendall(b"\5\0\0\1" + bytes(6))
            else:
                head = first + b"".join(iter(reader.readline, b"\r\n")) + b"\r\n"
                assert f":{self.api.server_port}".encode() in head.split()[1]
                self.login = base64.b64decode(head.split(b"uthorization: Basic ")[1].split()[0]).decode()
                if head.startswith(b"CONNECT"):
                    client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
                    head = b""
            with socket.create_connection(self.api.server_address) as server:
                server.sendall(head)
                relay(client, server)


def relay(one, other):
    """In one thread, because a TLS socket cannot be shared."""
    for side in (one, other):
        side.settimeout(0.01)
    while True:
        for source, sink in ((one, other), (other, one)):
            with contextlib.suppress(TimeoutError):
                if not (data := source.recv(65536)):
                    return
                sink.sendall(data)


class Setup:
    """A form's files, with an API server that accepts anybody and is an OpenID issuer too, and a proxy."""

    def __init__(self, servers, pki, form):
        self.api = MockApi(pki)
        self.api.token, self.api.fault, self.refreshes = None, self.issue, []
        self.proxy = servers.enter_context(Proxy(self.api))
        servers.callback(self.proxy.shutdown)
        servers.callback(self.api.close)
        values = {
            "$URL": self.api.url,
            "$PORT": self.api.server_port,
            "$PROXY": self.proxy.address,
            "$PKI": pki,
            "$CA_DATA": b64((pki / "ca.crt").read_bytes()),
        }

        def filled(template):
            for name, value in values.items():
                template = template.replace(name, str(value))
            return template

        config, self.expected, *environment = FORMS[form]
        self.config = servers.directory / "kubeconfig"
        self.config.write_text(filled(config))
        (servers.directory / "plugin").write_text(filled(PLUGIN))
        (servers.directory / "plugin").chmod(0o755)
        self.env = {spell(f"{name}_proxy"): "" for name in ("http", "https", "no") for spell in (str.lower, str.upper)}
        self.env |= {name: filled(value) for name, value in dict(*environment).items()}

    def issue(self, kind, query):
        """Takes the client's credentials only in the body, and each refresh token only once."""
        if kind == "openid-configuration":
            return 200, {"token_endpoint": f"{self.api.url}/token"}
        if kind != "token":
            return None
        form = dict(parse_qsl(query["body"]))
        client = {"client_id": "app", "client_secret": "s 1"}
        if form != client | {"grant_type": "refresh_token", "refresh_token": f"r{len(self.refreshes) + 1}"}:
            return 400, {"error": "invalid_grant"}
        self.refreshes.append(form)
        return 200, {"access_token": "a", "id_token": VALID, "refresh_token": f"r{len(self.refreshes) + 1}"}

    def seen(self):
        return self.api.identity | ({"proxy": self.proxy.login} if self.proxy.login else {})
