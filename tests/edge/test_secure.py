"""Edge nodes in a cluster that runs with --secure, and clients that have certificates."""

import contextlib
import http.client
import json
import socket
import ssl

import dns.message
import dns.query
import pytest
import quorate
from certificate_matrix import HOST, chain, context_of, write
from edge_support import FLAGS, Edge, addresses, enable_auth, expect
from pki import Pki, name, names, pem, revocation_list
from servers import QUORATE, TIMEOUT, fetch, until


def tls(credentials, *, identity=True, version=ssl.TLSVersion.TLSv1_3):
    context = ssl.create_default_context(cafile=credentials)
    context.maximum_version = version
    if identity:
        context.load_cert_chain(credentials)
    return context


class Cluster:
    def __init__(self, servers, *flags):
        self.servers, self.first = servers, servers.member("serve", "--secure", *FLAGS, *flags, scheme="https").start()
        self.root = self.first.data / "root.pem"
        self.first.wait(quorum=False).wait(tls(self.root))

    def run(self, command, **options):
        flags = "--credentials", self.root, "--request-timeout", TIMEOUT
        return self.first.quorate(*command.split(), *flags, **options).stdout.strip()

    def issue(self, service, name=None, ttl="1h"):
        path = self.servers.directory / f"{name or service}.pem"
        self.run(f"cert issue --service {service} --out {path} --ttl {ttl}")
        return path

    def edge(self, token, *flags):
        node = Edge(self.servers, token, *flags, scheme="https").start()
        node.context = tls(self.root)
        return node


def failure(program):
    return program.process.wait(TIMEOUT), program.output()


def user(node, context, **headers):
    status, text = node.http("/v1/me", context=context, headers=headers)
    return json.loads(text)["user"] if status == 200 else status


def certificate(node):
    host, port = node.client.split(":")
    with node.context.wrap_socket(socket.create_connection((host, port)), server_hostname=host) as connection:
        return connection.getpeercert()


def test_clients_keep_their_certificates_rights_until_they_or_the_token_are_revoked(servers):
    cluster = Cluster(servers)
    token = cluster.run("token create --role edge")
    node = cluster.edge(token).wait()
    assert token not in node.output() and fetch(f"http://{node.client}/readyz")[0] != 200
    assert f"spiffe://quorate/edge/{token.split('-')[2]}" in str(certificate(node)["subjectAltName"])

    web, second = cluster.issue("web"), cluster.issue("web", "second")
    assert user(node, tls(web)) == user(node, tls(second, version=ssl.TLSVersion.TLSv1_2)) == "web"
    # A request without credentials does not run as the edge node's user.
    cluster.run("role grant-permission quorate-edge readwrite k")
    anonymous = tls(web, identity=False)
    assert user(node, anonymous) == user(node, anonymous, token="ticket:.x") == 401
    assert "user name is empty" in node.http("/v3/kv/range", '{"key": "aw=="}', context=anonymous)[1]
    assert "CommonName" in node.http("/v3/kv/range", '{"key": "aw=="}')[1]

    with quorate.Client(node.client, credentials=web) as client:
        held = [client.register("web", "10.0.0.1:80")]
        expect(cluster.first, "web", "10.0.0.1:80")
        with pytest.raises(quorate.PermissionDeniedError):
            client.put("k", "v")
        # Another certificate of the same user takes nothing away from this one.
        cluster.run(f"cert revoke --file {second}")
        until("it is rejected", lambda: node.http("/v1/services/web", context=tls(second))[0] == 401)
        assert user(node, tls(second)) == 401
        held.append(client.register("web", "10.0.0.2:80"))
        expect(cluster.first, "web", "10.0.0.1:80", "10.0.0.2:80")
        # The next upstream knows the user only from its ticket.
        cluster.first.kill()
        cluster.first.start().wait()
        expect(cluster.first, "web", "10.0.0.1:80", "10.0.0.2:80")
        until("forwarding works again", lambda: user(node, tls(web)) == "web")
        command = QUORATE, "instances", "web", "--watch", "--endpoints", node.url, "--credentials", web
        watch = servers.spawn("watch", *command)
        watch.until("it has the instances", lambda: "10.0.0.2:80" in watch.output())
        cluster.run("cert revoke --for-user web")
        until("its stream ends", lambda: "was revoked" in watch.output())

    cluster.run(f"token revoke {token}")
    until("it stops serving", lambda: addresses(node, "web") is None and node.http("/readyz")[0] == 503)
    status, output = failure(cluster.edge(token))
    assert status == 1 and "it was revoked" in output and "--role edge" in output

    token = cluster.run("token create --role edge")
    cluster.run("user delete quorate-edge")
    cluster.run("token create --role edge")
    assert failure(cluster.edge(token))[0] == 1


def test_a_rejected_certificate_gets_no_empty_list_and_its_connection_ends(servers):
    ports = servers.address(), servers.address()
    cluster = Cluster(servers, "--listen-consul", ports[0])
    node = cluster.edge(cluster.run("token create --role edge"), "--listen-consul", ports[1]).wait()
    web = cluster.issue("web")
    cluster.run(f"cert revoke --file {web}")
    for port in ports:
        until("it is refused", lambda port=port: fetch(f"https://{port}/v1/catalog/nodes", context=tls(web))[0] == 403)

    def rotate(step):
        until(f"the CA's {step} succeeds", lambda: cluster.run(f"cert ca {step}"), ignoring=AssertionError)

    rotate("add")
    old = node.context = tls(cluster.issue("cart"))
    issuer = certificate(node)["issuer"]
    rotate("switch")
    until("the edge node has the new CA's certificate", lambda: certificate(node)["issuer"] != issuer)
    # The members first see this connection's certificate after its CA is dropped.
    connection = http.client.HTTPSConnection(ports[1], context=old, timeout=10)
    connection.send(b"GET /v1/catalog/nodes HTTP/1.1\r\nHost: localhost\r\n")
    rotate("drop")
    until("the member rejects it", lambda: user(cluster.first, old) != "cart")
    connection.send(b"\r\n")
    assert connection.sock.makefile().read().startswith("HTTP/1.1 403")


def test_a_token_admits_only_its_role_and_no_foreign_names(servers):
    cluster = Cluster(servers, "--tls-san", "192.0.2.1")
    token = cluster.run("token create --role edge")
    for flags, code, text in [
        ((cluster.run("token create"),), 2, "is for members"),
        ((token, "--cert-lifetime", "8d"), 2, "from 3s to 7d"),
        ((token, "--tls-san", "*.example.com"), 1, "a wildcard"),
        ((token, "--tls-san", "Member.Quorate.Internal."), 1, "reserved"),
        ((token, "--tls-san", "192.0.2.1"), 1, "a member's host"),
    ]:
        status, output = failure(cluster.edge(*flags))
        assert (status, text in output) == (code, True), output
    status, output = failure(servers.member("serve", "--join", token).start())
    assert status == 2 and "is for edge nodes" in output

    # It enrolls without a quorum.
    second = servers.member("serve", "--join", cluster.run("token create"), scheme="https").start().wait(quorum=False)
    until("it votes", lambda: "learner" not in cluster.run("member list").split("\n", 1)[1].lower())
    second.kill()
    expect(cluster.edge(token).wait(), "web")


def test_it_waits_for_a_member_renews_and_follows_a_new_ca(servers, tmp_path):
    cluster = Cluster(servers)
    (file := tmp_path / "token").write_text(cluster.run("token create --role edge"))
    cluster.first.stop()
    lasting = cluster.edge(None, "--join-token-file", file)
    lasting.until("it waits", lambda: "still trying" in lasting.output())
    cluster.first.start().wait()
    lasting.wait()
    brief = cluster.edge(file.read_text(), "--cert-lifetime", "3s", "--tls-san", "edge.example.com").wait()
    first = until("it has a certificate", lambda: certificate(brief), ignoring=OSError)
    assert ("DNS", "edge.example.com") in first["subjectAltName"]
    until("it has another", lambda: certificate(brief)["serialNumber"] != first["serialNumber"], ignoring=OSError)

    for step in "add", "switch", "drop":
        until(f"the CA's {step} succeeds", lambda step=step: cluster.run(f"cert ca {step}"), ignoring=AssertionError)
    until("root trusts only the new CA", lambda: cluster.root.read_text().count("BEGIN CERTIFICATE") == 2)
    for node in lasting, brief:
        until("it has the new CA", lambda node=node: user(node, tls(cluster.root)) == "root")
    # The token names a CA that is two generations old.
    for step in "add", "switch":
        until(f"the CA's {step} succeeds", lambda step=step: cluster.run(f"cert ca {step}"), ignoring=AssertionError)
    lasting.kill()
    lasting.start().wait()


def test_a_member_judges_a_clients_certificate_by_its_own_files(servers, tmp_path):
    pki = Pki(tmp_path)
    built, crl = chain(pki, subject=name("root")), tmp_path / "crl"
    ca, key = built.path[-1], built.path[0].key
    cert_file, key_file, ca_file = files = write(tmp_path / "root", built)
    leaves = {user: pki.issue(ca, key, subject=name(user)) for user in ("edge", "shop", "other")}
    own = {user: write(tmp_path / user, built.edit(cert=leaf.pem())) for user, leaf in leaves.items()}
    crl.write_text(pem("X509 CRL", revocation_list(ca, leaves["other"])))
    flags = "--cert-file", cert_file, "--key-file", key_file, "--trusted-ca-file", ca_file, "--client-cert-auth"
    member = servers.start("serve", *FLAGS, *flags, "--client-crl-file", crl, context=context_of(*files))
    plain = member.quorate
    member.quorate = lambda *command, **options: plain(
        *command, "--tls-ca", ca_file, "--tls-cert", cert_file, "--tls-key", key_file, **options
    )
    join = "--join-ca-file", ca_file, "--join-cert-file", own["edge"][0], "--join-key-file", key_file
    marked = pki.issue(ca, key, names(HOST, "URI:spiffe://quorate/edge/hosts"), subject=name("edge"))
    marked = write(tmp_path / "marked", built.edit(cert=marked.pem()))[0]
    node = Edge(servers, member, flags[0], marked, *flags[2:], *join, "--listen-dns", "127.0.0.1:0", scheme="https")
    node.start().wait()

    # A handshake from before authentication proves nothing, so the client must connect again.
    shop = context_of(*own["shop"])
    host, port = node.client.split(":")
    with shop.wrap_socket(socket.create_connection((host, port), TIMEOUT), server_hostname=host) as early:

        def is_open():
            with contextlib.suppress(OSError):
                early.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
                return early.recv(4096)
            return False

        assert is_open()
        enable_auth(member, tmp_path, shop="register,discover web", other="discover web")
        until("the connection is closed", lambda: not is_open())
    member.quorate("role", "grant-service", "quorate-edge", "discover", "web")
    until("the edge node knows the user", lambda: user(node, shop) == "shop")
    assert node.http("/v1/services/web", context=context_of(*own["other"]))[0] == 401
    # The certificate of any other server proves no client, even with an edge node's credentials.
    unmarked = Edge(servers, member, *flags, *join, scheme="https").start().wait()
    assert user(unmarked, shop) == 401
    with quorate.Client(node.client, tls_ca=ca_file, tls_cert=own["shop"][0], tls_key=key_file) as client:
        _held = client.register("web", "10.0.0.1:80")
        expect(member, "web", "10.0.0.1:80")
        query, port = dns.message.make_query("web.service.quorate", "A"), int(node.ready()["dns"][0].split(":")[1])
        until("DNS acts as the certificate's user", lambda: dns.query.udp(query, host, TIMEOUT, port).answer)
        (tmp_path / "new").write_text(pem("X509 CRL", revocation_list(ca, leaves["shop"])))
        (tmp_path / "new").replace(crl)
        until("the member rejects the ticket", lambda: user(node, shop) == 401)
