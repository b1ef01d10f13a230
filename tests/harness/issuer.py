"""A small issuer of JWTs with OpenID Connect's code flow, and the steps of a login. Its faults can be chosen."""

import base64
import contextlib
import hashlib
import http.client
import http.server
import json
import os
import secrets
import shutil
import subprocess
import threading
import time
from urllib.parse import parse_qsl, quote_plus, urlencode, urlsplit

import pytest
from servers import QUORATE, TIMEOUT, run

CLIENT, SECRET, ROOT_PASSWORD = "quorate", "s3cret +/:", "correct horse"
REDIRECT = "http://127.0.0.1:1/callback"


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments, stdin=b""):
    if not shutil.which("openssl"):
        pytest.skip("Missing: openssl")
    return subprocess.run(["openssl", *arguments], input=stdin, capture_output=True, check=True).stdout


class Key:
    """A key for RS256, ES256 or EdDSA."""

    def __init__(self, directory, algorithm="RS256"):
        self.algorithm, self.id = algorithm, secrets.token_hex(4)
        self.file = directory / f"{self.id}.key"
        kind = {"RS256": "RSA", "ES256": "EC -pkeyopt ec_paramgen_curve:P-256", "EdDSA": "ED25519"}[algorithm]
        openssl("genpkey", "-out", self.file, "-algorithm", *kind.split())
        der = openssl("pkey", "-in", self.file, "-pubout", "-outform", "DER")
        self.jwk = {
            "RS256": {"kty": "RSA", "n": b64(der[-261:-5]), "e": "AQAB"},
            "ES256": {"kty": "EC", "crv": "P-256", "x": b64(der[-64:-32]), "y": b64(der[-32:])},
            "EdDSA": {"kty": "OKP", "crv": "Ed25519", "x": b64(der[-32:])},
        }[algorithm] | {"kid": self.id}

    def signature(self, message):
        if self.algorithm == "EdDSA":
            (file := self.file.with_suffix(".message")).write_bytes(message)
            return openssl("pkeyutl", "-sign", "-rawin", "-inkey", self.file, "-in", file)
        der = openssl("dgst", "-sha256", "-sign", self.file, stdin=message)
        if self.algorithm == "RS256":
            return der
        numbers = der[4 : 4 + der[3]], der[6 + der[3] :]
        return b"".join(int.from_bytes(number, "big").to_bytes(32, "big") for number in numbers)

    def sign(self, claims, **header):
        """A claim that is None is left out."""
        parts = {"alg": self.algorithm, "kid": self.id} | header, {k: v for k, v in claims.items() if v is not None}
        message = ".".join(b64(json.dumps(part).encode()) for part in parts)
        return f"{message}.{b64(self.signature(message.encode()))}"


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        url = urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        status, result = self.server.issuer.respond(url.path, dict(parse_qsl(body or url.query)), self.headers)
        content = json.dumps(result).encode()
        self.send_response(status)
        if status == 302:
            self.send_header("Location", result)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_GET


class Issuer:
    """Logs in, without asking, whoever `person` describes; None denies the login. The first of `keys` signs.

    UserInfo has the person's subject and the claims in `info`; None fails it. Each path in `hiccups` fails once.
    """

    def __init__(self, servers):
        self.directory, self.keys = servers.directory, [Key(servers.directory)]
        self.person, self.codes, self.is_down, self.key_fetches = person("ann", "dev"), {}, False, 0
        self.info, self.hiccups = {}, set()
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.issuer, self.url = self, f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        servers.callback(server.server_close)
        servers.callback(server.shutdown)
        (secret := self.directory / "client-secret").write_text(f"{SECRET}\r\n")
        self.flags = [
            *("--oidc-issuer", self.url, "--oidc-client-id", CLIENT, "--oidc-client-secret-file", secret),
            *("--service-account-issuer", self.url),
        ]

    def claims(self, **more):
        return {"iss": self.url, "aud": CLIENT, "exp": int(time.time()) + 3600} | more

    def account_token(self, account="prod:shop", key=None, **more):
        return (key or self.keys[0]).sign(self.claims(**{"sub": f"system:serviceaccount:{account}"} | more))

    def respond(self, path, fields, headers):
        if self.is_down or path in self.hiccups:
            self.hiccups.discard(path)
            return 503, {}
        if path == "/.well-known/openid-configuration":
            names = "authorization_endpoint", "token_endpoint", "userinfo_endpoint", "jwks_uri"
            return 200, {"issuer": self.url} | {name: f"{self.url}/{name}" for name in names}
        if path == "/jwks_uri":
            self.key_fetches += 1
            return 200, {"keys": [key.jwk for key in self.keys]}
        if path == "/userinfo_endpoint":
            subject = headers["Authorization"].removeprefix("Bearer for-")
            return (403, {"error": "insufficient_scope"}) if self.info is None else (200, {"sub": subject} | self.info)
        if path == "/authorization_endpoint":
            code = secrets.token_hex()
            self.codes[code] = fields, self.person
            result = {"code": code} if self.person else {"error": "access_denied"}
            return 302, f"{fields['redirect_uri']}?{urlencode(result | {'state': fields['state']})}"
        if headers["Authorization"] != "Basic " + base64.b64encode(f"{CLIENT}:{quote_plus(SECRET)}".encode()).decode():
            return 401, {"error": "invalid_client"}
        request, claims = self.codes.pop(fields["code"], ({}, None))
        challenge = b64(hashlib.sha256(fields["code_verifier"].encode()).digest())
        if (request.get("code_challenge"), request.get("redirect_uri")) != (challenge, fields["redirect_uri"]):
            return 400, {"error": "invalid_grant"}
        token = self.keys[0].sign(self.claims(nonce=request["nonce"]) | claims)
        return 200, {"id_token": token, "access_token": f"for-{claims['sub']}"}


def person(name, *groups, **more):
    return {"sub": f"id-{name}", "email": f"{name}@example.com", "groups": groups} | more


def redirect_of(url):
    """Where the issuer's page sends the browser."""
    parts = urlsplit(url)
    with contextlib.closing(http.client.HTTPConnection(parts.netloc, timeout=TIMEOUT)) as connection:
        connection.request("GET", f"{parts.path}?{parts.query}")
        return connection.getresponse().getheader("Location")


def grant_of(begun):
    """The body that finishes a login."""
    code = dict(parse_qsl(urlsplit(redirect_of(begun["url"])).query))["code"]
    return {"code": code, "verifier": begun["verifier"], "redirect_uri": REDIRECT}


def call(server, path, body=None, token=None, method=None):
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    status, text = server.http(path, body and json.dumps(body), method=method, headers=headers)
    return status, json.loads(text)


def sign_in(server, finish_at=None):
    """The status and the response of a whole login."""
    status, begun = call(server, "/v1/login/sso/begin", {"redirect_uri": REDIRECT})
    assert status == 200, begun
    return call(finish_at or server, "/v1/login/sso/finish", grant_of(begun))


def as_root(server, *arguments, **options):
    environment = os.environ | {"QUORATE_USER": "root", "QUORATE_PASSWORD": ROOT_PASSWORD}
    return server.quorate(*arguments, "--request-timeout", TIMEOUT, env=environment, **options)


def set_up(server):
    """Turns authentication on. The group dev gets the role dev, and the service account prod/shop the user shop."""
    run(QUORATE, "user", "add", "root", "--endpoints", server.url, "--request-timeout", TIMEOUT, stdin=ROOT_PASSWORD)
    for line in (
        "auth enable",
        "role add dev",
        "role grant-permission dev readwrite dev/ --prefix",
        "role grant-service dev register web",
        "sso map dev dev",
        "user add-service shop --no-password",
        "sso bind shop prod/shop",
    ):
        as_root(server, *line.split())
    return server
