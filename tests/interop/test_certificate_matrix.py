"""Every case of the certificate matrix, on both sides of a connection, between both servers and both clients."""

import functools
import subprocess

import pytest
from certificate_matrix import (
    BOTH,
    CASES,
    HOST,
    TOO_WEAK,
    UNLIKE_ETCD,
    UNREADABLE_BY_ETCD,
    Trial,
    chain,
    context_of,
    of,
    quorate_connects,
    write,
)
from pki import Pki, names, revocation_list
from servers import ETCDCTL, TIMEOUT

KINDS = ("etcd", "quorate-etcd")
#: Keys sign differently in TLS 1.2.
TLS12_CASES = [case for case in CASES if case.startswith("key-") and case != "key-P-224"] + ["version-1"]


def etcdctl_connects(server, ca, identity):
    """etcdctl tries again until its timeout, so this ends it at the first failure in gRPC's log."""
    flags = ["--cert", identity[0], "--key", identity[1]] if identity else []
    timeouts = [f"--{name}-timeout={TIMEOUT}s" for name in ("dial", "command")]
    command = [ETCDCTL, "--debug", "--endpoints", server.url, *timeouts, "--cacert", ca, *flags, "get", "k"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        for line in process.stderr:
            if "failed to connect to" in line or line.startswith("Error:"):
                print(line, end="")
                process.kill()
                assert "deadline" not in line
                return False
    assert process.returncode == 0
    return True


CLIENTS = {"etcdctl": etcdctl_connects, "quorate": quorate_connects}


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    return Pki(tmp_path_factory.mktemp("pki"))


@pytest.fixture(scope="module")
def chains(pki):
    return {case: build(pki) for case, (_, build) in CASES.items()}


@pytest.fixture(scope="module")
def trial(module_servers, pki, chains):
    @functools.cache
    def start(kind, version):
        return Trial(module_servers, pki, kind, chains.values(), "--tls-max-version", version)

    return start


@pytest.mark.parametrize(
    ("case", "version"), [(case, "TLS1.3") for case in CASES] + [(case, "TLS1.2") for case in TLS12_CASES]
)
def test_the_verdict_is_etcds(trial, chains, case, version):
    expected, found = {}, {}
    for side in BOTH:
        for kind in KINDS:
            for client, connects in CLIENTS.items():
                verifier, holder = (kind, client) if side == "client" else (client, kind)
                is_too_weak = case in TOO_WEAK and "quorate" in verifier + holder * case.startswith("key-")
                sides = CASES[case][0]
                if "quorate" in verifier and ("quorate" in holder or case not in UNREADABLE_BY_ETCD):
                    sides = UNLIKE_ETCD.get(case, sides)
                expected[side, kind, client] = side in sides and not is_too_weak
                found[side, kind, client] = trial(kind, version).accepts(side, chains[case], connects)
    assert found == expected


@pytest.mark.parametrize("kind", KINDS)
def test_allowed_host_names_and_revocation(servers, pki, tmp_path, kind):
    own = chain(pki, hosts=[HOST, "DNS:web.apps.test"])
    cert, key, _ = files = write(tmp_path / "server", own)
    clients = [
        (chain(pki, hosts=[f"DNS:{host}"]), is_allowed)
        for host, is_allowed in [
            ("WEB.apps.test", True),
            ("*.apps.test", True),
            ("*.test", False),
            ("w*.apps.test", False),
            ("web.*.test", False),
            ("web.apps.test.", False),
        ]
    ]
    lists = []
    for ca_key in ("P-521", "ed25519", "rsa2048"):
        kept = chain(pki, ca_key=ca_key, hosts=["DNS:web.apps.test"])
        revoked = pki.issue(kept.path[-1], kept.path[0].key, names("DNS:web.apps.test"))
        lists.append((revocation_list(kept.path[-1], revoked), kept, of([revoked, kept.path[-1]])))
    bundle, crl = tmp_path / "bundle.pem", tmp_path / "crl"
    bundle.write_text(own.ca + "".join(built.ca for built, _ in clients) + "".join(kept.ca for _, kept, _ in lists))
    crl.write_bytes(lists[0][0])
    flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", bundle, "--client-crl-file", crl]
    server = servers.start(kind, *flags, "--client-cert-allowed-hostname", "web.apps.test", context=context_of(*files))

    def accepts(built):
        return etcdctl_connects(server, files[2], write(tmp_path / "client", built)[:2])

    assert [accepts(built) for built, _ in clients] == [is_allowed for _, is_allowed in clients]
    for content, kept, revoked in lists:
        crl.write_bytes(content)
        assert (accepts(kept), accepts(revoked)) == (True, False)
