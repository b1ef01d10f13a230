"""`doctor` and the alerts announce credentials that expire, and servers that would not start again."""

import json

from certificate_matrix import chain, context_of, write
from edge_support import FLAGS, edge
from pki import HOUR, Pki, pem, revocation_list
from regions_support import link, region
from servers import until
from test_secure import Cluster

FAST = ("--traffic-interval", "100ms")
#: The validity of a certificate in the last weeks of its year.
AGED = {"since": -340 * 24 * HOUR, "until": 25 * 24 * HOUR}


def problems(member, code, *flags):
    found = json.loads(member.quorate("doctor", "--output=json", *flags, check=False).stdout)
    return "\n".join(one["problem"] for one in found if one["code"] == code)


def test_a_join_token_in_use_is_announced_until_it_is_extended(servers):
    cluster = Cluster(servers, *FAST)
    token, unused = (cluster.run("token create --role edge --ttl 10m") for _ in range(2))
    cluster.edge(token).wait()
    used, unused = (one.split("-")[2] for one in (token, unused))
    found = until("doctor warns", lambda: problems(cluster.first, "edge_token_expiring", "--credentials", cluster.root))
    assert used in found and unused not in found
    until("the alert fires", lambda: used in cluster.run("alerts", check=False))
    cluster.run(f"token extend {used}")
    assert "expir" not in cluster.run("doctor")


def test_files_of_members_and_edge_nodes_are_announced_until_they_are_replaced(servers, tmp_path):
    pki, crl, secrets = Pki(tmp_path), tmp_path / "crl", tmp_path / "secrets"
    built = chain(pki)
    cert, key, ca = write(tmp_path / "member", built)
    old = pki.issue(built.path[-1], built.path[0].key, **AGED)
    aged, edge_key, _ = write(tmp_path / "edge", built.edit(cert=old.pem()))
    crl.write_text(pem("X509 CRL", revocation_list(built.path[-1], pki.issue(built.path[-1], old.key))))
    secrets.write_text("ab" * 32)
    flags = "--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca, "--client-crl-file", crl
    context = context_of(cert, key, ca)
    member = servers.start("serve", *FLAGS, *FAST, *flags, "--secrets-key-file", secrets, context=context)
    node = edge(servers, member, "--join-ca-file", ca, "--join-cert-file", aged, "--join-key-file", edge_key)
    tls = "--tls-ca", ca, "--tls-cert", aged, "--tls-key", key

    def alerts():
        return member.quorate("alerts", *tls, check=False).stdout

    removed = {path: path.read_text() for path in (crl, secrets, edge_key)}
    for path in removed:
        path.unlink()
    until("each is named", lambda: all(str(path) in problems(member, "restart_would_fail", *tls) for path in removed))
    until("both alerts fire", lambda: "CredentialExpiring" in alerts() and "RestartWouldFail" in alerts())
    expiring = problems(member, "certificate_expiring", *tls)
    assert f"edge node {node.name}" in expiring and "this command's" in expiring and str(cert) not in expiring

    for path, text in (removed | {aged: built.cert}).items():
        path.write_text(text)
    until("both resolve", lambda: "CredentialExpiring" not in alerts() and "RestartWouldFail" not in alerts())


def test_the_client_certificate_of_a_link_is_announced(servers, tmp_path):
    [eu], [us] = region(servers, "eu"), region(servers, "us")
    built, identity = chain(Pki(tmp_path), **AGED), tmp_path / "identity.pem"
    identity.write_text(built.cert + built.key)
    token = link(eu, "export", "us", "*/*").stdout
    link(us, "import", "-", "--no-wait", "--client-identity", identity, stdin=token)
    assert "the client certificate of the link from eu expires" in problems(us, "certificate_expiring")
