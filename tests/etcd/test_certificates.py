"""A part of the certificate matrix against Quorate alone; `make interop-certificates` compares all of it with etcd."""

import json
import os
from pathlib import Path

import pytest
from certificate_matrix import (
    BOTH,
    CASES,
    HOST,
    TOO_WEAK,
    UNLIKE_ETCD,
    Trial,
    chain,
    context_of,
    quorate_connects,
    write,
)
from pki import HOUR, Pki, authority, name, names, pem, revocation_list
from servers import QUORATE, run

QUICK = [
    "version-1",
    "self-signed-ca",
    "key-P-521",
    "key-rsa-exponent-3",
    "ca-rsa1024",
    "ca-P-256-sha512",
    "forged-P-521",
    "forged-intermediate",
    "sha1-P-256",
    "serial-negative",
    "root-without-constraints",
    "directory-not-critical",
    "root-expired",
    "root-only-server-auth",
    "root-only-client-auth",
    "root-pathlen-0",
    "middle-is-leaf",
    "middle-only-client-auth",
    "unknown-critical",
    "unordered",
    "uri-permitted",
    "uri-outside",
    "policy-mapped",
    "policy-missing",
    "bare-P-256",
    "headers",
]


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    return Pki(tmp_path_factory.mktemp("pki"))


@pytest.fixture(scope="module")
def chains(pki):
    return {case: CASES[case][1](pki) for case in QUICK}


@pytest.fixture(scope="module")
def trial(module_servers, pki, chains):
    return Trial(module_servers, pki, "serve", chains.values())


@pytest.mark.parametrize("case", QUICK)
def test_the_verdict_is_etcds(trial, chains, case):
    accepted = tuple(side for side in BOTH if trial.accepts(side, chains[case], quorate_connects))
    assert accepted == (() if case in TOO_WEAK else UNLIKE_ETCD.get(case, CASES[case][0]))


def test_a_legacy_form_is_reported_and_can_be_forbidden(module_servers, tmp_path, trial, pki, chains):
    legacy = chains["version-1"]
    assert trial.accepts("client", legacy, quorate_connects)
    metrics = trial.checking.http("/metrics")[1]
    assert int(metrics.split('quorate_tls_legacy_certificates_total{form="version_1"}')[1].split()[0]) > 0
    cert, key, _ = write(tmp_path / "legacy", legacy)
    notes = trial.checking.quorate("doctor", "--tls-ca", trial.ca, "--tls-cert", cert, "--tls-key", key, check=False)
    assert "note [legacy_certificates]" in notes.stderr and "version_1" in notes.stderr

    strict = Trial(module_servers, pki, "serve", [legacy], "--strict-certificates")
    assert not strict.accepts("client", legacy, quorate_connects)
    strict.checking.until("the form is logged", lambda: "version_1" in strict.checking.output())


def test_a_self_signed_server_among_the_systems_cas_is_trusted(servers, chains, tmp_path):
    cert, key, ca = write(tmp_path / "tls", chains["self-signed-ca"])
    server = servers.member("serve", "--cert-file", cert, "--key-file", key, scheme="https").start().wait(quorum=False)
    assert server.quorate("put", "k", "v", "--request-timeout=60s", env={"SSL_CERT_FILE": str(ca)}).returncode == 0


def test_a_list_revokes_a_version_1_certificate_of_a_p521_ca(servers, pki, tmp_path):
    kept = chain(pki, ca_key="P-521")
    ca = kept.path[-1]
    revoked = pki.issue(ca, kept.path[0].key, version=1, serial=1 << 159)
    (tmp_path / "crl").write_bytes(revocation_list(ca, revoked))
    cert, key, ca_file = files = write(tmp_path / "kept", kept)
    flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca_file]
    server = servers.start("serve", *flags, "--client-crl-file", tmp_path / "crl", context=context_of(*files))
    for leaf, is_accepted in [(pki.issue(ca, revoked.key, version=1), True), (revoked, False)]:
        identity = write(tmp_path / "client", kept.edit(cert=leaf.pem()))[:2]
        assert quorate_connects(server, ca_file, identity) == is_accepted
    server.until("the reason is logged", lambda: "has been revoked" in server.output())


def test_files_in_any_encoding_and_a_watch_whose_certificate_is_revoked(servers, pki, tmp_path):
    built = chain(pki)
    ca, crl = built.path[-1], tmp_path / "crl"
    leaf = pki.issue(ca, built.path[0].key)
    context = context_of(*write(tmp_path / "plain", built))

    def save(file, text, encoding, newline):
        (tmp_path / "new").write_text(text, encoding=encoding, newline=newline)
        return (tmp_path / "new").replace(tmp_path / file)

    def revoke(one):
        save(crl, pem("X509 CRL", revocation_list(ca, one)), "utf-16", "\r\n")

    cert, key = save("cert", built.cert, "utf-16", "\r\n"), save("key", built.key, "utf-16", "\r")
    ca_file, own = save("ca", f"Zürich\n{built.ca}", "latin-1", "\n"), save("own", leaf.pem(), "utf-8-sig", "\n")
    revoke(pki.issue(ca, leaf.key))
    flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca_file, "--client-crl-file", crl]
    server = servers.start("serve", *flags, context=context)
    flags = ["--tls-ca", ca_file, "--tls-cert", own, "--tls-key", key]
    server.quorate("put", "k", "v", *flags)
    server.quorate("persistent", "add", "web", "10.0.0.1:80", *flags)
    commands = [["watch", "k", "--revision", "1"], ["instances", "web", "--watch"]]
    watches = [servers.spawn(one[0], QUORATE, *one, *flags, "--endpoints", server.url) for one in commands]
    watches[0].until("it has the key", lambda: "PUT" in watches[0].output())
    watches[1].until("it has the instance", lambda: "10.0.0.1" in watches[1].output())
    revoke(leaf)
    for watch in watches:
        watch.until("it reports the rejection", lambda watch=watch: "quorate: TLS handshake failed" in watch.output())


def test_a_slow_key_signs_on_threads_of_its_own(servers, pki, tmp_path):
    cert, key, _ = files = write(tmp_path / "tls", chain(pki, key="rsa2048"))
    server = servers.start("serve", "--cert-file", cert, "--key-file", key, context=context_of(*files))

    def wakeups():
        threads = [path.read_text() for path in Path(f"/proc/{server.process.pid}/task").glob("*/status")]
        return [text.partition("voluntary_ctxt_switches")[2] for text in threads if "tls-signer" in text]

    before = wakeups()
    assert server.http("/version")[0] == 200
    server.until("those threads have run", lambda: wakeups() != before)


@pytest.mark.parametrize("flag", ["--peer-cert-allowed-cn", "--peer-cert-allowed-hostname"])
def test_a_member_does_not_dial_one_whose_name_is_not_allowed(servers, pki, tmp_path, flag):
    base = chain(pki)
    members = [servers.member("quorate-etcd") for _ in range(3)]
    initial = ",".join(f"{member.name}=https://{member.peer}" for member in members)
    for member, host in zip(members, ["good.test", "good.test", "other.test"], strict=True):
        leaf = pki.issue(base.path[-1], base.path[0].key, names(HOST, f"DNS:{host}"), subject=name(host))
        cert, key, ca = write(tmp_path / f"{member.name}-tls", base.edit(cert=leaf.pem()))
        member.command = [part.replace(member.peer_url, f"https://{member.peer}") for part in member.command]
        member.command += ["--initial-cluster", initial, "--peer-cert-file", cert, "--peer-key-file", key]
        # The third would admit the others, so only they can prevent a connection to it.
        member.command += ["--peer-trusted-ca-file", ca, flag, f"good.test,{host}"]
        member.start()

    def has_rejected_it():
        lines = (members[0].output() + members[1].output()).splitlines()
        return any("the server's certificate" in line and flag in line for line in lines)

    members[0].until("the two have a quorum", lambda: members[0].http("/health")[0] == 200)
    members[0].until("they reject the third's certificate", has_rejected_it)
    members[2].until("it logs that", lambda: "does not accept this server's certificate" in members[2].output())


def test_doctor_reports_a_ca_that_is_not_valid_yet(servers, pki, tmp_path):
    built = chain(pki)
    early = pki.issue(None, pki.key("P-256"), authority(), since=10 * HOUR + 1800, until=11 * HOUR)
    cert, key, ca = files = write(tmp_path / "tls", built.edit(ca=built.ca + early.pem()))
    flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca]
    server = servers.start("serve", *flags, context=context_of(*files))
    done = server.quorate("doctor", "--output=json", "--tls-ca", ca, "--tls-cert", cert, "--tls-key", key, check=False)
    found = [one for one in json.loads(done.stdout) if "certificate_not_yet_valid" in one.values()]
    assert done.returncode != 0
    assert "client-ca certificate that becomes valid only in 10" in str(found)


def test_a_renewed_file_keeps_its_links_owner_and_mode(tmp_path):
    ca = ["--cert-file", tmp_path / "ca.pem", "--key-file", tmp_path / "ca-key.pem"]
    run(QUORATE, "cert", "create-ca", *ca)

    def issue(path, **options):
        authority = ["--ca-cert-file", ca[1], "--ca-key-file", ca[3]]
        return run(QUORATE, "cert", "root", *authority, "--out", path, **options)

    (tmp_path / "volume").mkdir()
    target, inner, outer = tmp_path / "volume/root.pem", tmp_path / "volume/current", tmp_path / "root.pem"
    inner.symlink_to("root.pem")
    outer.symlink_to("volume/current")
    issue(outer)
    assert target.stat().st_mode & 0o777 == 0o600
    owner = (1234, 5678) if os.geteuid() == 0 else (os.geteuid(), [os.getegid(), *os.getgroups()][-1])
    os.chown(target, *owner)
    target.chmod(0o640)
    old = target.read_text()
    issue(outer)
    new = target.stat()
    assert target.read_text() != old
    assert (outer.is_symlink(), inner.is_symlink()) == (True, True)
    assert (new.st_uid, new.st_gid, new.st_mode & 0o777) == (*owner, 0o640)
    assert sorted(os.listdir(target.parent)) == ["current", "root.pem"]

    (tmp_path / "loop").symlink_to("loop")
    assert "symbolic links" in issue(tmp_path / "loop", check=False).stderr


def test_a_saved_snapshot_keeps_the_link_and_mode_of_the_file_that_it_replaces(servers, tmp_path):
    target, link = tmp_path / "monday.db", tmp_path / "latest.db"
    target.touch(0o640)
    link.symlink_to(target.name)
    run(QUORATE, "snapshot", "save", link, "--endpoints", servers.member("serve").start().wait().client)
    assert (link.is_symlink(), target.stat().st_size > 0, target.stat().st_mode & 0o777) == (True, True, 0o640)


def test_a_chain_with_an_expired_ca_is_loaded_with_a_warning(servers, pki, tmp_path):
    cert, key, _ = write(tmp_path / "server", CASES["middle-expired"][1](pki))
    server = servers.member("serve", "--cert-file", cert, "--key-file", key).start()
    server.until("the CA is named", lambda: "a CA in the certificate's chain has expired" in server.output())
