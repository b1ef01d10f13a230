"""Certificates, chains, keys and files, each with etcd 3.7's verdict; and servers that try them in both directions."""

import dataclasses
import re
import ssl
from pathlib import Path

from pki import (
    ANY_POLICY,
    ANY_USAGE,
    CLIENT_AUTH,
    HOUR,
    SERVER_AUTH,
    Certificate,
    authority,
    constraints,
    der,
    extension,
    integer,
    key_usage,
    name,
    names,
    oid,
    openssl,
    pem,
    policies,
    seq,
    usages,
)
from servers import QUORATE, TIMEOUT, run

#: The sides on which etcd accepts a certificate.
BOTH, CLIENT, SERVER, NEITHER = ("client", "server"), ("client",), ("server",), ()
HOST, CA = "IP:127.0.0.1", authority()
#: etcd accepts these, and Quorate does not.
TOO_WEAK = {"key-rsa1024", "ca-rsa1024"}
#: The sides on which Quorate accepts a certificate, where those are not etcd's.
UNLIKE_ETCD = {
    "uri-with-empty-label": BOTH,
    "malformed-subject": BOTH,
    "serial-negative": BOTH,
    "root-without-constraints": BOTH,
    "root-without-cert-sign": BOTH,
    "root-unknown-critical": BOTH,
    "directory-not-critical": NEITHER,
}
#: etcd and etcdctl cannot parse these leaves, and so cannot present them.
UNREADABLE_BY_ETCD = {"uri-with-empty-label", "malformed-subject", "serial-negative"}


@dataclasses.dataclass
class Chain:
    """The texts of three files, and the certificates from the leaf to the root."""

    cert: str
    key: str
    ca: str
    path: list[Certificate]

    def edit(self, **changes):
        return dataclasses.replace(self, **changes)


def chain(pki, *middle, root=(CA,), leaf=(), hosts=(HOST,), key="P-256", ca_key="P-256", at=None, **fields):
    """`middle` has the extensions of each intermediate, from the top. `at` has fields by depth, with 0 for the root."""
    path = []
    for depth, extensions in enumerate([root, *middle]):
        own = pki.key(ca_key, f"ca {depth}")
        path.insert(0, pki.issue(path[0] if path else None, own, *extensions, **(at or {}).get(depth, {})))
    path.insert(0, pki.issue(path[0], pki.key(key), *([names(*hosts)] if hosts else []), *leaf, **fields))
    return of(path)


def of(path, sent=None, trusted=None):
    texts = ["".join(one.pem() for one in some) for some in (sent or path[:-1], trusted or path[-1:])]
    return Chain(texts[0], path[0].key.pem(), texts[1], path)


def case(sides, *middle, then=None, **options):
    """`then` changes the chain, given that and the Pki."""

    def build(pki):
        built = chain(pki, *middle, **options)
        return then(built, pki) if then else built

    return sides, build


def self_signed(sides, *extensions, trusted=True, **fields):
    def build(pki):
        own = pki.issue(None, pki.key("P-521"), names(HOST), *extensions, **fields)
        return of([own], [own], [own] if trusted else chain(pki).path[-1:])

    return sides, build


def constrained(sides, *hosts, **lists):
    return case(sides, [CA, constraints(**lists)], hosts=(HOST, *hosts))


def forged(built, pki):
    """The leaf names its issuer, but another key has signed it."""
    impostor = dataclasses.replace(built.path[1], key=pki.key(built.path[1].key.kind, "impostor"))
    return of([pki.issue(impostor, built.path[0].key, names(HOST)), *built.path[1:]])


def forged_intermediate(built, pki):
    leaf, middle, root = built.path
    impostor = dataclasses.replace(root, key=pki.key("P-256", "impostor"))
    return of([leaf, pki.issue(impostor, middle.key, CA, subject=middle.subject), root])


def renewed_root(built, pki):
    """The file has an expired root, one with another key, and last the right one, all of one name."""
    root = built.path[-1]
    old = pki.issue(None, root.key, CA, subject=root.subject, since=-2 * HOUR, until=-HOUR)
    return of(built.path, trusted=[old, pki.issue(None, pki.key("P-384"), CA, subject=root.subject), root])


def cross_signed(built, pki):
    """An expired CA and a valid one have both signed the intermediate."""
    leaf, middle, root = built.path
    old = pki.issue(None, pki.key("P-384"), CA, since=-2 * HOUR, until=-HOUR)
    return of(built.path, [leaf, pki.issue(old, middle.key, CA, subject=middle.subject), middle], [old, root])


def loop(built, pki):
    leaf, lower, upper, _ = built.path
    return of(built.path, [leaf, lower, pki.issue(lower, upper.key, CA, subject=upper.subject)])


def key_as(*command, label=None):
    def change(built, _):
        text = built.path[0].key.pem(*command)
        return built.edit(key=text.replace(" PRIVATE KEY", f" {label} PRIVATE KEY") if label else text)

    return change


def texts(change):
    return lambda built, _: built.edit(cert=change(built.cert), key=change(built.key), ca=change(built.ca))


def explicit(skip):
    return extension(36, seq(integer(skip, 0x80)), critical=True)


def mapping(source, target):
    return extension(33, seq(seq(oid(source), oid(target))), critical=True)


A, B = "1.2.3.1", "1.2.3.2"
NO_MAPPING, NO_ANY = extension(36, seq(integer(0, 0x80), integer(0, 0x81))), extension(54, integer(0), critical=True)
UNKNOWN, EXPIRED = extension("1.2.3.4", seq(), critical=True), {"since": -2 * HOUR, "until": -HOUR}
EARLY = {"since": HOUR, "until": 2 * HOUR}
DAMAGED = "-----BEGIN CERTIFICATE-----\nnot base64!\n-----END CERTIFICATE-----\n"

CASES = {
    "plain": case(BOTH, leaf=[usages(SERVER_AUTH, CLIENT_AUTH), key_usage(0x80), extension(19, seq())]),
    # Keys and signatures
    **{f"key-{key}": case(BOTH, key=key) for key in ("P-384", "P-521", "ed25519", "rsa1024", "rsa2048", "rsa2560")},
    "key-rsa4096": case(BOTH, key="rsa4096"),
    "key-rsa4608": case(BOTH, key="rsa4608"),
    "key-rsa8192": case(BOTH, key="rsa8192:primes:5"),
    "key-rsa-exponent-3": case(BOTH, key="rsa2048:pubexp:3"),
    "key-rsa-3-primes": case(BOTH, key="rsa2048:primes:3"),
    "key-rsa8256": case(NEITHER, key="rsa8256:primes:5"),
    **{f"key-{key}": case(NEITHER, key=key) for key in ("P-224", "secp256k1", "ed448")},
    **{
        f"ca-{key}-{digest}": case(BOTH, ca_key=key, digest=digest)
        for key in ("P-224", "P-256", "P-384", "P-521", "rsa2048")
        for digest in ("sha256", "sha384", "sha512")
    },
    **{f"ca-pss-{n}": case(BOTH, ca_key="rsa2048", digest=f"sha{n}", salt=n // 8) for n in (256, 384, 512)},
    "ca-pss-other-salt": case(NEITHER, ca_key="rsa2048", salt=20),
    **{f"ca-{key}": case(BOTH, ca_key=key) for key in ("ed25519", "rsa1024")},
    "ca-rsa8256": case(BOTH, ca_key="rsa8256:primes:5"),
    "ca-ed448": case(NEITHER, ca_key="ed448"),
    **{f"sha1-{key}": case(NEITHER, ca_key=key, digest="sha1") for key in ("P-256", "rsa2048")},
    "sha224": case(NEITHER, digest="sha224"),
    "sha1-intermediate": case(NEITHER, [CA], at={1: {"digest": "sha1"}}),
    "sha1-root": case(BOTH, at={0: {"digest": "sha1"}}),
    **{
        f"forged-{key}": case(NEITHER, ca_key=key, then=forged)
        for key in ("P-224", "P-256", "P-521", "ed25519", "rsa2048")
    },
    "forged-intermediate": case(NEITHER, [CA], then=forged_intermediate),
    # Leaves
    "version-1": case(CLIENT, version=1),
    "version-2": case(CLIENT, version=2),
    "no-extensions": case(CLIENT, hosts=()),
    "other-host": case(CLIENT, hosts=["IP:127.0.0.2", "DNS:127.0.0.1"], subject=name("127.0.0.1")),
    "mapped-address": case(BOTH, hosts=["IP:::ffff:127.0.0.1"]),
    "odd-names": case(BOTH, hosts=[HOST, "DNS:a..b", "DNS:x*y", "URI:urn:a:b", "email:nobody", "DN:x"]),
    "uri-with-empty-label": case(NEITHER, hosts=[HOST, "URI:spiffe://a..b/c"]),
    "empty-subject": case(BOTH, hosts=(), leaf=[names(HOST, critical=True)], subject=seq()),
    "bmp-subject": case(BOTH, subject=name("zoë", 0x1E, "utf-16-be")),
    "t61-subject": case(BOTH, subject=name("zoë", 0x14, "latin-1")),
    "malformed-subject": case(NEITHER, subject=name("zoë", 0x0C, "latin-1")),
    "leaf-is-ca": case(BOTH, leaf=[CA, key_usage(0x06)]),
    "self-signed": self_signed(BOTH),
    "self-signed-ca": self_signed(BOTH, CA),
    "self-signed-expired": self_signed(NEITHER, CA, **EXPIRED),
    "self-signed-untrusted": self_signed(NEITHER, CA, trusted=False),
    "pinned-leaf": case(BOTH, then=lambda built, _: built.edit(ca=built.cert)),
    "serial-0": case(BOTH, serial=0),
    "serial-long": case(BOTH, serial=1 << 255),
    "serial-negative": case(NEITHER, serial=-5),
    "expired": case(NEITHER, **EXPIRED),
    "not-yet-valid": case(NEITHER, **EARLY),
    "year-1-to-9999": case(BOTH, since="00010101000000Z", until="99991231235959Z"),
    "short-and-zoned-times": case(BOTH, since="9901010000Z", until="490101000000+0100"),
    "only-server-auth": case(SERVER, leaf=[usages(SERVER_AUTH)]),
    "only-client-auth": case(CLIENT, leaf=[usages(CLIENT_AUTH)]),
    "any-usage": case(BOTH, leaf=[usages(ANY_USAGE)]),
    "unknown-usage": case(NEITHER, leaf=[usages("1.2.3.4")]),
    "unknown-extension": case(BOTH, leaf=[extension("1.2.3.4", seq())]),
    "unknown-critical": case(NEITHER, leaf=[UNKNOWN]),
    "critical-key-id": case(NEITHER, leaf=[extension(14, der(4, b"id"), critical=True)]),
    "repeated-extension": case(NEITHER, leaf=[names(HOST)]),
    # CAs
    "root-version-1": case(BOTH, at={0: {"version": 1}}),
    "root-expired": case(NEITHER, at={0: EXPIRED}),
    "root-not-yet-valid": case(NEITHER, at={0: EARLY}),
    "root-is-leaf": case(NEITHER, root=[extension(19, seq())]),
    "root-without-constraints": case(NEITHER, root=[key_usage(0x06)]),
    "root-without-cert-sign": case(NEITHER, root=[CA, key_usage(0x82)]),
    "root-unknown-critical": case(NEITHER, root=[CA, UNKNOWN]),
    "root-only-server-auth": case(SERVER, root=[CA, usages(SERVER_AUTH)]),
    "root-only-client-auth": case(CLIENT, root=[CA, usages(CLIENT_AUTH)]),
    "root-pathlen-0": case(NEITHER, [CA], root=[authority(0)]),
    "root-pathlen-1": case(BOTH, [authority(0)], root=[authority(1)]),
    "root-renewed": case(BOTH, then=renewed_root),
    "middle-expired": case(NEITHER, [CA], at={1: EXPIRED}),
    "middle-version-1": case(NEITHER, [CA], at={1: {"version": 1}}),
    "middle-is-leaf": case(NEITHER, [extension(19, seq())]),
    "middle-without-cert-sign": case(NEITHER, [CA, key_usage(0x80)]),
    "middle-unknown-critical": case(NEITHER, [CA, UNKNOWN]),
    "middle-any-usage": case(BOTH, [CA, usages(ANY_USAGE)]),
    "middle-only-client-auth": case(CLIENT, [CA, usages(CLIENT_AUTH)]),
    "middle-pathlen-0": case(NEITHER, [authority(0)], [CA]),
    "middle-missing": case(NEITHER, [CA], then=lambda built, _: of(built.path, built.path[:1])),
    "middle-trusted": case(BOTH, [CA], then=lambda built, _: of(built.path[:2])),
    "ten-intermediates": case(BOTH, *[[CA]] * 10),
    "unordered": case(BOTH, [CA], [CA], then=lambda b, _: of(b.path, [b.path[i] for i in (0, 3, 2, 0, 1, 2)])),
    "cross-signed": case(BOTH, [CA], then=cross_signed),
    "loop": case(NEITHER, [CA], [CA], then=loop),
    # Name constraints
    "uri-permitted": constrained(BOTH, "URI:spiffe://me@A.corp.test:1/shop", permitted=["URI:corp.test"]),
    "uri-outside": constrained(NEITHER, "URI:spiffe://corp.test@evil.test/corp.test", permitted=["URI:corp.test"]),
    "uri-excluded": constrained(NEITHER, "URI:spiffe://corp.test/shop", excluded=["URI:corp.test"]),
    "uri-without-host": constrained(NEITHER, "URI:urn:shop", excluded=["URI:corp.test"]),
    "uri-with-address": constrained(NEITHER, "URI:https://10.0.0.1/", excluded=["URI:corp.test"]),
    "email-permitted": constrained(BOTH, "email:a@x.corp.test", permitted=["email:.corp.test"]),
    "email-exact": constrained(BOTH, "email:a@CORP.test", permitted=["email:a@corp.test"]),
    "email-other-user": constrained(NEITHER, "email:b@corp.test", permitted=["email:a@corp.test"]),
    "email-quoted-excluded": constrained(NEITHER, 'email:"a"@corp.test', excluded=["email:a@corp.test"]),
    "dns-permitted": constrained(BOTH, "DNS:corp.test", "DNS:*.CORP.test", permitted=["DNS:corp.test"]),
    "dns-part-of-label": constrained(NEITHER, "DNS:evilcorp.test", permitted=["DNS:corp.test"]),
    "dns-only-subdomains": constrained(NEITHER, "DNS:corp.test", permitted=["DNS:.corp.test"]),
    "dns-wildcard-excluded": constrained(NEITHER, "DNS:*.corp.test", excluded=["DNS:db.corp.test"]),
    "dns-trailing-dot": constrained(NEITHER, "DNS:db.corp.test.", excluded=["DNS:corp.test"]),
    "dns-all-excluded": constrained(NEITHER, "DNS:corp.test", excluded=["DNS:"]),
    "ip-permitted": constrained(BOTH, permitted=["IP:126.0.0.0/7"]),
    "ip-outside": constrained(NEITHER, permitted=["IP:10.0.0.0/8", "IP:::/0"]),
    "ip-excluded": constrained(NEITHER, excluded=["IP:127.0.0.0/8"]),
    "directory-critical": constrained(NEITHER, permitted=["DN:x"]),
    "directory-not-critical": constrained(BOTH, permitted=["DN:x"], critical=False),
    "root-constrains": case(NEITHER, [CA], root=[CA, constraints(["IP:10.0.0.0/8"])]),
    "middle-is-constrained": case(NEITHER, [CA, names("DNS:a.test")], root=[CA, constraints(["DNS:b.test"])]),
    # Policies
    "policies-critical": case(BOTH, [CA, policies(A)], leaf=[policies(B)]),
    "policy-required": case(BOTH, [CA, policies(A), explicit(0)], leaf=[policies(A, B)]),
    "policy-missing": case(NEITHER, [CA, policies(A), explicit(0)], leaf=[policies(B)]),
    "policy-required-now": case(NEITHER, [CA, explicit(2)], [CA]),
    "policy-required-later": case(BOTH, [CA, explicit(3)], [CA]),
    "policy-required-by-leaf": case(NEITHER, leaf=[explicit(0)]),
    "policy-any": case(BOTH, [CA, policies(A), explicit(0)], leaf=[policies(ANY_POLICY)]),
    "policy-any-inhibited": case(NEITHER, [CA, policies(A), explicit(0), NO_ANY], leaf=[policies(ANY_POLICY)]),
    "policy-mapped": case(BOTH, [CA, policies(A), mapping(A, B), explicit(0)], leaf=[policies(B)]),
    "policy-mapped-away": case(NEITHER, [CA, policies(A), mapping(A, B), explicit(0)], leaf=[policies(A)]),
    "policy-mapped-to-any": case(NEITHER, [CA, policies(A), mapping(A, ANY_POLICY)]),
    "policy-mapping-inhibited": case(
        NEITHER, [CA, policies(A), NO_MAPPING], [CA, policies(A), mapping(A, B)], leaf=[policies(B)]
    ),
    # Files
    **{f"sec1-{key}": case(BOTH, key=key, then=key_as("ec")) for key in ("P-256", "P-384", "P-521")},
    **{f"bare-{key}": case(BOTH, key=key, then=key_as("ec", "-no_public")) for key in ("P-256", "P-384", "P-521")},
    "compressed-public-key": case(BOTH, then=key_as("ec", "-conv_form", "compressed")),
    "pkcs1": case(BOTH, key="rsa2048", then=key_as("rsa", "-traditional")),
    "wrong-key-label": case(BOTH, then=key_as("pkey", label="RSA")),
    "unknown-key-label": case(BOTH, key="ed25519", then=key_as("pkey", label="ED25519")),
    "encrypted-key": case(NEITHER, then=key_as("pkey", "-aes128", "-passout", "pass:secret")),
    **{
        f"other-key-{key}": case(NEITHER, key=key, then=lambda b, pki: b.edit(key=pki.key(b.path[0].key.kind, 2).pem()))
        for key in ("P-256", "P-521", "ed25519", "rsa2048")
    },
    "parameters-first": case(
        BOTH, then=lambda b, _: b.edit(key=openssl("ecparam", "-name", "prime256v1").decode() + b.key)
    ),
    "one-file": case(BOTH, then=lambda b, _: b.edit(cert=b.key + b.cert, key=b.cert + b.key)),
    "old-ca-label": case(BOTH, then=lambda b, _: b.edit(ca=pem("X509 CERTIFICATE", b.path[-1].der))),
    "crlf-and-blanks": case(BOTH, then=texts(lambda text: text.replace("\n", " \t\r\n"))),
    "text-around": case(BOTH, then=texts(lambda text: f"Bag Attributes\n-----BEGIN here\n{text}the end\n")),
    "headers": case(BOTH, then=texts(lambda text: text.replace("-----\n", "-----\nComment: ours\n\n", 1))),
    "damaged-block": case(BOTH, then=texts(lambda text: DAMAGED + text)),
}


def write(directory, built):
    """Writes the certificate, key and CA files, and returns their paths."""
    directory.mkdir(exist_ok=True)
    paths = [directory / f"{part}.pem" for part in ("cert", "key", "ca")]
    for path, text in zip(paths, (built.cert, built.key, built.ca), strict=True):
        path.with_suffix(".new").write_bytes(text.encode())
        path.with_suffix(".new").replace(path)
    return paths


def context_of(cert, key, ca):
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(cert, key)
    return context


def quorate_connects(server, ca, identity):
    """Whether the command line, and so the SDK's core, gets a response."""
    flags = ["--tls-cert", identity[0], "--tls-key", identity[1]] if identity else []
    command = [QUORATE, "put", "k", "v", "--endpoints", server.url, "--request-timeout", TIMEOUT]
    done = run(*command, "--tls-ca", ca, *flags, check=False, timeout=2 * TIMEOUT)
    assert done.returncode == 0 or re.search("TLS: |(certificate|key) file", done.stderr), done.stderr
    print(done.stderr, end="")
    return done.returncode == 0


class Trial:
    """Two servers of one kind. One trusts the CAs of all `chains`, and the other serves with each chain in turn."""

    def __init__(self, servers, pki, kind, chains, *flags):
        self.directory = Path(f"{pki.directory}/trial-{servers.count}")
        self.directory.mkdir()
        plain = chain(pki)
        cert, key, self.ca = write(self.directory / "plain", plain)
        context = context_of(cert, key, self.ca)
        bundle = self.directory / "bundle.pem"
        bundle.write_bytes("".join(one.ca for one in [plain, *chains]).encode())
        checks = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", bundle]
        self.checking = servers.start(kind, *checks, *flags, context=context)
        cert, key, _ = write(self.directory / "server", plain)
        self.serving = servers.start(kind, "--cert-file", cert, "--key-file", key, *flags, context=context)

    def accepts(self, side, built, connects):
        """Both servers read their own certificate again for each connection."""
        cert, key, ca = write(self.directory / side, built)
        return connects(self.checking, self.ca, (cert, key)) if side == "client" else connects(self.serving, ca, None)
