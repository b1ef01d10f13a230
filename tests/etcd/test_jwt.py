"""ES512 tokens, checked against OpenSSL, and the encodings of the key files of `--auth-token`."""

import base64
import json
import re
import time

import pytest
from pki import HOUR, Pki, integer, openssl, seq
from servers import QUORATE, run


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def decode(text):
    return base64.urlsafe_b64decode(text + "==")


def sign(key, claims, method="ES512"):
    message = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": method}, claims))
    signature = openssl("dgst", "-sha512", "-sign", key.path, stdin=message.encode())
    numbers = re.findall(r"INTEGER +:(\w+)", openssl("asn1parse", "-inform", "DER", stdin=signature).decode())
    return f"{message}.{encode(b''.join(int(number, 16).to_bytes(66, 'big') for number in numbers))}"


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    return Pki(tmp_path_factory.mktemp("pki"))


def test_es512_with_keys_in_utf16(servers, pki, tmp_path):
    key, private, public = pki.key("P-521"), tmp_path / "private.pem", tmp_path / "public.pem"
    private.write_text(key.pem("ec"), encoding="utf-16", newline="\r\n")
    public.write_text(key.pem("pkey", "-pubout"), encoding="utf-16", newline="\r")
    option = f"jwt,sign-method=ES512,priv-key={private},pub-key={public}"
    server = servers.start("quorate-etcd", "--auth-token", option, "--bcrypt-cost", "4")

    def post(path, token=None, **fields):
        status, text = server.http(f"/v3/{path}", json.dumps(fields), headers={"Authorization": token} if token else {})
        return status, json.loads(text)

    post("auth/user/add", name="root", password="secret")
    post("auth/role/add", name="root")
    post("auth/user/grant", user="root", role="root")
    post("auth/enable")
    token = post("auth/authenticate", name="root", password="secret")[1]["token"]
    message, signature = token.rsplit(".", 1)
    numbers = [int.from_bytes(decode(signature)[at : at + 66], "big") for at in (0, 66)]
    (tmp_path / "signature").write_bytes(seq(*map(integer, numbers)))
    openssl("dgst", "-sha512", "-prverify", key.path, "-signature", tmp_path / "signature", stdin=message.encode())

    header, claims = (json.loads(decode(part)) for part in message.split("."))
    assert header["alg"] == "ES512"
    assert f"etcd_debugging_auth_revision {claims['revision']}\n" in server.http("/metrics")[1]
    for given, status in [
        (token, 200),
        (sign(key, claims), 200),
        (sign(key, claims, "ES384"), 401),
        (sign(pki.key("P-521", "other"), claims), 401),
        (sign(key, claims | {"exp": time.time() - HOUR}), 401),
        (sign(key, claims | {"exp": "never"}), 401),
        (sign(key, claims | {"nbf": time.time() + HOUR}), 401),
        (f"{message}.", 401),
    ]:
        assert post("kv/put", given, key="aw==")[0] == status, given


def test_es512_needs_a_p521_key_and_its_own_public_key(pki, tmp_path):
    other = tmp_path / "other.pem"
    other.write_text(pki.key("P-521", "other").pem("pkey", "-pubout"))
    for keys, cause in [
        (f"priv-key={pki.key('P-384').path}", "a P-521 key"),
        (f"priv-key={pki.key('P-521').path},pub-key={other}", "does not belong"),
        ("pub-key=/dev/zero", "larger than 16 MiB"),
    ]:
        flags = ["--data-dir", tmp_path / "data", "--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"]
        done = run(QUORATE, "serve", *flags, "--auth-token", f"jwt,sign-method=ES512,{keys}", check=False)
        assert (done.returncode, cause in done.stderr) == (2, True), done.stderr


def test_an_rsa_key_of_an_unusual_size_signs(servers, tmp_path):
    private = tmp_path / "private.pem"
    private.write_bytes(openssl("genrsa", "2176"))
    server = servers.start("serve", "--auth-token", f"jwt,sign-method=RS256,priv-key={private}", "--bcrypt-cost", "4")
    server.quorate("user", "add", "root", stdin="secret\n")
    server.quorate("auth", "enable")
    token = json.loads(server.http("/v3/auth/authenticate", '{"name": "root", "password": "secret"}')[1])["token"]
    message, signature = token.rsplit(".", 1)
    assert decode(signature) == openssl("dgst", "-sha256", "-sign", private, stdin=message.encode())
    assert server.http("/v3/auth/user/list", "{}", headers={"Authorization": token})[0] == 200
