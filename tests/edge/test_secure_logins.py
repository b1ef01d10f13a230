"""What an edge node gets of the cluster's secrets, and the end of its clients' logins."""

import hashlib
import json
import re
import ssl

import grpc
import pytest
from edge_protocol import Stream, connect, enroll, field, fields
from edge_support import FLAGS, PASSWORD, addresses, as_root, edge, enable_auth, token
from issuer import Issuer, person, sign_in
from servers import QUORATE, TIMEOUT, fetch, run, until
from test_secure import Cluster, tls, user


def der(pem):
    return ssl.PEM_cert_to_DER_cert(re.search(r"-----BEGIN CERT.*?END CERTIFICATE-----", pem, re.DOTALL)[0])


def sized(content):
    return len(content).to_bytes(3, "big") + content


def test_an_edge_nodes_certificate_and_tickets_give_it_no_more(servers, tmp_path):
    cluster = Cluster(servers)
    cluster.run("user add shop", stdin=PASSWORD)
    cluster.run("role add shop")
    cluster.run("role grant-service shop discover db")
    cluster.run("user grant-role shop shop")

    def identify_peer(identity):
        call = connect(cluster, cluster.first.peer, identity).unary_unary("/quorate.v1.Peer/Identify")
        return call.future(b"", timeout=TIMEOUT).code()

    of_edges, of_members = cluster.run("token create --role edge"), cluster.run("token create")
    for token_, role in (of_edges, b"voter"), (of_members, b"edge"):
        with pytest.raises(grpc.RpcError, match="only for the role"):
            enroll(cluster, token_, role)
    own = enroll(cluster, of_edges)
    assert identify_peer(own) == grpc.StatusCode.UNAVAILABLE != identify_peer(enroll(cluster, of_members, b"voter"))

    channel = connect(cluster, cluster.first.client, own)
    stream, other = Stream(servers, channel, b"secret"), Stream(servers, channel, b"other")
    ticket = stream.identify(field(2, field(1, b"shop") + field(2, PASSWORD.encode())))
    anonymous = tls(cluster.root, identity=False)
    assert user(cluster.first, anonymous, token=f"ticket:.{stream.key}") == 503
    for text in ticket, f"{ticket}.{stream.key}", f"ticket:{ticket}.{stream.key}":
        assert user(cluster.first, anonymous, token=text) == 401

    # A ticket gives its user's rights only to the edge node that got it.
    assert cluster.first.http("/v1/services/db/instances/10.0.0.1:80", '{"ttl_ms": 600000}', method="PUT")[0] == 200
    follow = field(8, field(1, field(1, field(1, b"default") + field(2, b"db"))))
    for secret, is_shown in (b"secret", True), (b"thief", False):
        assert (b"10.0.0.1:80" in Stream(servers, channel, secret, ticket).registry(follow)) == is_shown

    # A certificate is proven only by what its holder has signed as a client of this edge node.
    web, challenge, foreign = cluster.issue("web"), stream.status.get(21, b""), other.status.get(21, b"")

    def prove(holder=web, *, signer=None, side=b"client", server=None, signed=challenge, sent=None, named=challenge):
        def transcript(challenge):
            certificates = b"\0" + sized(sized(der(server or own.decode())))
            return b"\x0d" + sized(fields(challenge).get(2, b"")) + b"\x0b" + sized(certificates)

        message = b" " * 64 + b"TLS 1.3, %s CertificateVerify\0" % side + hashlib.sha256(transcript(signed)).digest()
        (tmp_path / "signed").write_bytes(message)
        run("openssl", "dgst", "-sha256", "-sign", signer or holder, "-out", tmp_path / "out", tmp_path / "signed")
        proof = field(1, der(holder.read_text())) + b"\x10\x01\x18\x83\x08" + field(4, message)
        proof += field(5, (tmp_path / "out").read_bytes()) + field(6, transcript(sent or signed)) + field(7, named)
        return stream.identify(field(3, proof))

    assert prove(side=b"server") is None and prove(signer=cluster.root) is None
    assert prove(signed=b"") is None and prove(signed=foreign) is None and prove(signed=foreign, named=foreign) is None
    assert prove(signed=foreign, sent=challenge) is None
    assert prove(named=challenge + b"\x08\xff\xff\xff\xff\x7f") is None, "it has a later time"
    assert prove(server=web.read_text()) is None, "the client has connected to a service"
    ticket = prove()
    assert user(cluster.first, anonymous, token=f"{ticket}.{stream.key}") == "web"
    for text in ticket, f"{ticket}.x", f"{ticket}.{other.key}":
        assert user(cluster.first, anonymous, token=text) == 401
    # A stalled machine may let it expire before its proof.
    brief = until("it is proven", lambda: prove(cluster.issue("web", "brief", "1s")))
    until("it has expired", lambda: user(cluster.first, anonymous, token=f"{brief}.{stream.key}") == 401)
    cluster.run(f"token revoke {of_edges}")
    with pytest.raises(grpc.RpcError, match="was revoked"):
        list(stream.messages)
    until("the ticket has ended", lambda: user(cluster.first, anonymous, token=f"{ticket}.{stream.key}") == 401)


def test_an_edge_node_takes_only_its_share_of_a_member(servers):
    cluster = Cluster(servers, "--max-connections", "16")
    greedy, modest = (cluster.run("token create --role edge") for _ in range(2))
    channel = connect(cluster, cluster.first.client, enroll(cluster, greedy))
    first, *_, twin = (Stream(servers, channel, b"%d" % (number % 15)) for number in range(16))
    with pytest.raises(grpc.RpcError, match="too many edge nodes with this user or join token"):
        Stream(servers, channel, b"one more")
    Stream(servers, connect(cluster, cluster.first.client, enroll(cluster, modest)), b"modest")

    # An edge node stays connected when the newer of its two streams ends.
    twin.requests.put(None)
    with pytest.raises(grpc.RpcError, match="has left"):
        list(twin.messages)
    assert f"{first.id:x}" in cluster.first.http("/v1/cluster/edges")[1]

    def changes(name, instances):
        return field(2, field(2, field(1, field(1, b"default") + field(2, name)) + field(2, b"") * instances))

    # Each rejected instance would repeat the name, and each epoch be remembered.
    assert first.registry(changes(b"web", 10)) is not None
    assert first.registry(changes(b"w" * 10_000, 10)) is None and first.registry(changes(b"web", 70_000)) is None
    assert first.registry(changes(b"web", 10), epoch=2) is None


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

    channel = connect(cluster, cluster.first.client, cluster.root.read_bytes())
    stream, sent = Stream(servers, channel, b"secret").messages, b""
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
