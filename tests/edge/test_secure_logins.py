"""What an edge node gets of the cluster's secrets, and the end of its clients' logins."""

import base64
import hashlib
import itertools
import json
import queue
import re
import ssl

import grpc
import pytest
from edge_support import FLAGS, PASSWORD, addresses, as_root, edge, enable_auth, token
from issuer import Issuer, person, sign_in
from servers import QUORATE, TIMEOUT, fetch, run, until
from test_secure import Cluster, tls, user


def field(number, content):
    """A protobuf field of less than 16 KiB."""
    return bytes([number << 3 | 2, len(content) & 0x7F | 0x80, len(content) >> 7]) + content


def fields(message):
    """The fields of a protobuf message that have a length; the last of each number."""
    found, rest = {}, iter(message)

    def varint(byte):
        return byte if byte < 0x80 else byte & 0x7F | varint(next(rest)) << 7

    for byte in rest:
        tag = varint(byte)
        value = 8 if tag & 7 == 1 else varint(next(rest))
        if tag & 7:
            found[tag >> 3] = bytes(itertools.islice(rest, value))
    return found


def connect(cluster, address, identity=None):
    trust = grpc.ssl_channel_credentials((cluster.first.data / "tls/ca.pem").read_bytes(), identity, identity)
    return cluster.servers.enter_context(grpc.secure_channel(address, trust))


def attach(cluster, identity):
    """An edge node's stream: the queue of its requests, and its responses."""
    requests = queue.SimpleQueue()
    requests.put(field(3, field(1, b"secret")))
    cluster.servers.callback(requests.put, None)
    call = connect(cluster, cluster.first.client, identity).stream_stream("/quorate.v1.Edges/Attach")
    return requests, call(iter(requests.get, None), timeout=TIMEOUT)


def test_an_edge_nodes_certificate_and_tickets_give_it_no_more(servers, tmp_path):
    cluster = Cluster(servers)
    cluster.run("user add shop", stdin=PASSWORD)
    key, csr = tmp_path / "key", tmp_path / "csr"
    new_key = "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key
    run("openssl", "req", "-new", *new_key, "-subj", "/CN=root", "-outform", "DER", "-out", csr)

    def enroll(token, role):
        token_id, data = token.split("-", 3)[2:]
        parts = token_id.encode(), base64.urlsafe_b64decode(data[:24])[:16], role, csr.read_bytes()
        request = b"".join(field(number, part) for number, part in enumerate(parts, 1)) + b"\x38\x7f"
        call = connect(cluster, cluster.first.client).unary_unary("/quorate.v1.Certificates/Enroll")
        return key.read_bytes() + ssl.DER_cert_to_PEM_cert(fields(call(request, timeout=TIMEOUT))[1]).encode()

    def identify_peer(identity):
        call = connect(cluster, cluster.first.peer, identity).unary_unary("/quorate.v1.Peer/Identify")
        return call.future(b"", timeout=TIMEOUT).code()

    of_edges, of_members = cluster.run("token create --role edge"), cluster.run("token create")
    for token_, role in (of_edges, b"voter"), (of_members, b"edge"):
        with pytest.raises(grpc.RpcError, match="only for the role"):
            enroll(token_, role)
    own = enroll(of_edges, b"edge")
    assert identify_peer(own) == grpc.StatusCode.UNAVAILABLE != identify_peer(enroll(of_members, b"voter"))

    requests, responses = attach(cluster, own)

    def identify(credentials):
        requests.put(field(1, b"\x08\x01" + field(3, credentials)))
        return fields(next(fields(one)[2] for one in responses if 2 in fields(one))).get(3)

    ticket = fields(identify(field(2, field(1, b"shop") + field(2, PASSWORD.encode()))))[6].decode()
    edge_key = base64.urlsafe_b64encode(hashlib.sha256(b"ticket:secret").digest()).decode().rstrip("=")
    anonymous = tls(cluster.root, identity=False)
    assert user(cluster.first, anonymous, token=f"ticket:.{edge_key}") == 503
    for text in ticket, f"{ticket}.{edge_key}", f"ticket:{ticket}.{edge_key}":
        assert user(cluster.first, anonymous, token=text) == 401

    # A certificate is proven only by what its holder has signed as a client.
    def prove(side, holder, signer=None):
        text = re.search(r"-----BEGIN CERT.*?END CERTIFICATE-----", holder.read_text(), re.DOTALL)[0]
        (signed := tmp_path / "signed").write_bytes(b" " * 64 + b"TLS 1.3, %s CertificateVerify\0" % side + bytes(32))
        run("openssl", "dgst", "-sha256", "-sign", signer or holder, "-out", tmp_path / "signature", signed)
        proof = field(1, ssl.PEM_cert_to_DER_cert(text)) + b"\x10\x01\x18\x83\x08" + field(4, signed.read_bytes())
        identity = identify(field(3, proof + field(5, (tmp_path / "signature").read_bytes())))
        return identity and fields(identity)[6].decode()

    web = cluster.issue("web")
    assert prove(b"server", web) is None and prove(b"client", web, key) is None
    ticket = prove(b"client", web)
    assert user(cluster.first, anonymous, token=f"{ticket}.{edge_key}") == "web"
    assert user(cluster.first, anonymous, token=ticket) == user(cluster.first, anonymous, token=f"{ticket}.x") == 401
    # A stalled machine may let it expire before its proof.
    brief = until("it is proven", lambda: prove(b"client", cluster.issue("web", "brief", "1s")))
    until("it has expired", lambda: user(cluster.first, anonymous, token=f"{brief}.{edge_key}") == 401)
    cluster.run(f"token revoke {of_edges}")
    with pytest.raises(grpc.RpcError, match="was revoked"):
        list(responses)
    until("the ticket has ended", lambda: user(cluster.first, anonymous, token=f"{ticket}.{edge_key}") == 401)


def test_the_stream_has_no_secret(servers, tmp_path):
    consul = servers.address()
    cluster = Cluster(servers, "--listen-consul", consul)
    cluster.run("user add shop", stdin=PASSWORD)
    cluster.run("token create --role edge")
    check = {"HTTP": f"http://{servers.address()}", "Interval": "1h", "Header": {"X-Key": ["probe-secret"]}}
    service = {"Name": "probed", "Address": "127.0.0.1", "Port": 1, "Check": check}
    url = f"https://{consul}/v1/agent/service/register"
    assert fetch(url, json.dumps(service), "PUT", context=cluster.first.context)[0] == 200
    cluster.run(f"snapshot save {tmp_path / 'snapshot'}")
    stored = (tmp_path / "snapshot").read_bytes()

    stream, sent = attach(cluster, cluster.root.read_bytes())[1], b""
    while b"auth/settings" not in sent:
        sent += next(stream)
    assert b"auth/user/shop" in sent and b"probed" in sent
    token_key = re.search(rb"auth/settings.{0,16}?\x20(.{32})", stored, re.DOTALL)[1]
    ca_key = re.search(rb"\x02\x01\x01\x04\x20(.{32})", stored, re.DOTALL)[1]
    password_hash = re.search(rb"\$2.\$04\$.{53}", stored)[0]
    for secret in token_key, ca_key, password_hash, b"probe-secret", b"cluster/token/":
        assert secret not in sent
    assert b"probe-secret" in stored


def test_a_new_password_and_the_end_of_a_session_end_streams(servers, tmp_path):
    issuer = Issuer(servers)
    jwt = f"jwt,sign-method=RS256,priv-key={issuer.keys[0].file}"
    member = servers.start("serve", *FLAGS, *issuer.flags, "--oidc-session-ttl", "3s", "--auth-token", jwt)
    node = edge(servers, member, *enable_auth(member, tmp_path, reader="discover web"))
    as_root(member, "sso map dev reader")
    issuer.person = person("ann", "dev")

    def watch(name, secret):
        assert addresses(node, "web", secret) == set()
        command = QUORATE, "instances", "web", "--watch", "--endpoints", node.url
        return servers.spawn(name, *command, env={"QUORATE_TOKEN": secret})

    secrets = {"jwt": token(node, "reader"), "session": sign_in(member)[1]["token"]}
    assert secrets["jwt"].startswith("eyJ")
    watches = {name: watch(name, secret) for name, secret in secrets.items()}
    assert watches["session"].process.wait(TIMEOUT) != 0
    assert addresses(node, "web", secrets["session"]) is None and watches["jwt"].process.poll() is None
    as_root(member, "user passwd reader", stdin="another\n")
    until("the token is rejected", lambda: addresses(node, "web", secrets["jwt"]) is None)
    assert watches["jwt"].process.wait(TIMEOUT) != 0
