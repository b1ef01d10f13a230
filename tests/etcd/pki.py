"""Writes X.509 certificates field by field, also ones that no library would. OpenSSL makes the keys and signatures."""

import base64
import ipaddress
import itertools
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

HOUR = 3600
SERVER_AUTH, CLIENT_AUTH, ANY_USAGE = "1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2", "2.5.29.37.0"
ANY_POLICY = "2.5.29.32.0"
NULL, TRUE = b"\x05\x00", b"\x01\x01\xff"


def openssl(*arguments, stdin=b""):
    return subprocess.run(["openssl", *map(str, arguments)], input=stdin, capture_output=True, check=True).stdout


def der(tag, *parts):
    body = b"".join(parts)
    size = len(body).to_bytes(max(1, (len(body).bit_length() + 7) // 8), "big")
    return bytes([tag]) + (size if len(body) < 128 else bytes([0x80 + len(size)]) + size) + body


def seq(*parts):
    return der(0x30, *parts)


def integer(value, tag=2):
    return der(tag, value.to_bytes(value.bit_length() // 8 + 1, "big", signed=True))


def oid(text):
    first, second, *rest = map(int, text.split("."))
    body = b""
    for arc in (40 * first + second, *rest):
        shifts = range((max(1, arc.bit_length()) - 1) // 7 * 7, -1, -7)
        body += bytes(arc >> shift & 127 | (128 if shift else 0) for shift in shifts)
    return der(6, body)


def pem(label, body):
    return f"-----BEGIN {label}-----\n{base64.encodebytes(body).decode()}-----END {label}-----\n"


def extension(identifier, value, critical=False):
    """A number stands for the identifier 2.5.29.NUMBER."""
    identifier = f"2.5.29.{identifier}" if isinstance(identifier, int) else identifier
    return seq(oid(identifier), TRUE * critical, der(4, value))


def general_name(text):
    kind, value = text.split(":", 1)
    if kind == "IP" and "/" in value:
        network = ipaddress.ip_network(value)
        return der(0x87, network.network_address.packed, network.netmask.packed)
    if kind == "IP":
        return der(0x87, ipaddress.ip_address(value).packed)
    if kind == "DN":
        return der(0xA4, name(value))
    return der({"email": 0x81, "DNS": 0x82, "URI": 0x86}[kind], value.encode())


def name(common_name, tag=0x0C, encoding="utf-8"):
    return seq(der(0x31, seq(oid("2.5.4.3"), der(tag, common_name.encode(encoding)))))


def names(*texts, critical=False):
    return extension(17, seq(*map(general_name, texts)), critical)


def authority(pathlen=None):
    return extension(19, seq(TRUE, b"" if pathlen is None else integer(pathlen)), critical=True)


def usages(*identifiers):
    return extension(37, seq(*map(oid, identifiers)))


def key_usage(bits):
    return extension(15, der(3, bytes([0, bits])), critical=True)


def constraints(permitted=(), excluded=(), critical=True):
    lists = [(0xA0, permitted), (0xA1, excluded)]
    subtrees = [der(tag, *(seq(general_name(text)) for text in texts)) for tag, texts in lists if texts]
    return extension(30, seq(*subtrees), critical)


def policies(*identifiers):
    return extension(32, seq(*(seq(oid(one)) for one in identifiers)), critical=True)


def moment(value):
    """Seconds from now, or the text of a UTCTime or GeneralizedTime."""
    text = value if isinstance(value, str) else time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + value))
    return der(0x18 if len(text) == 15 else 0x17, text.encode())


@dataclass
class Key:
    kind: str
    path: Path
    public: bytes

    def pem(self, *command):
        return openssl(*command, "-in", self.path).decode() if command else self.path.read_text()

    def algorithm(self, digest, salt):
        size = digest.removeprefix("sha")
        if self.kind.startswith("ed"):
            return seq(oid({"ed25519": "1.3.101.112", "ed448": "1.3.101.113"}[self.kind]))
        if not self.kind.startswith("rsa"):
            suffix = {"1": "1", "224": "3.1", "256": "3.2", "384": "3.3", "512": "3.4"}[size]
            return seq(oid(f"1.2.840.10045.4.{suffix}"))
        if salt is None:
            return seq(oid("1.2.840.113549.1.1." + {"1": "5", "256": "11", "384": "12", "512": "13"}[size]), NULL)
        hashed = seq(oid(f"2.16.840.1.101.3.4.2.{int(size) // 128 - 1}"), NULL)
        mask = seq(oid("1.2.840.113549.1.1.8"), hashed)
        return seq(oid("1.2.840.113549.1.1.10"), seq(der(0xA0, hashed), der(0xA1, mask), der(0xA2, integer(salt))))

    def sign(self, message, digest, salt):
        file = self.path.with_suffix(".message")
        file.write_bytes(message)
        options = [] if self.kind.startswith("ed") else ["-digest", digest]
        if salt is not None:
            options += ["-pkeyopt", "rsa_padding_mode:pss", "-pkeyopt", f"rsa_pss_saltlen:{salt}"]
        signature = openssl("pkeyutl", "-sign", "-rawin", "-inkey", self.path, "-in", file, *options)
        return der(3, b"\0", signature)


@dataclass
class Certificate:
    subject: bytes
    key: Key
    serial: int
    der: bytes

    def pem(self):
        return pem("CERTIFICATE", self.der)


class Pki:
    def __init__(self, directory):
        self.directory, self.keys, self.serials = directory, {}, itertools.count(1000)

    def key(self, kind, holder=""):
        """`kind` is a curve, or rsaBITS[:OPTION]. A holder reuses its keys, since some take long to make."""
        if (kind, holder) not in self.keys:
            if kind.startswith("rsa"):
                bits, *more = kind[3:].split(":", 1)
                algorithm, options = "RSA", [f"rsa_keygen_bits:{bits}", *(f"rsa_keygen_{one}" for one in more)]
            else:
                algorithm, options = (kind, []) if kind.startswith("ed") else ("EC", [f"ec_paramgen_curve:{kind}"])
            path = self.directory / f"key-{len(self.keys)}.pem"
            options = [part for option in options for part in ("-pkeyopt", option)]
            openssl("genpkey", "-algorithm", algorithm, *options, "-out", path)
            self.keys[kind, holder] = Key(kind, path, openssl("pkey", "-in", path, "-pubout", "-outform", "DER"))
        return self.keys[kind, holder]

    def issue(self, issuer, key, *extensions, **fields):
        """A certificate that is self-signed if `issuer` is None. By default, its name is unique."""
        number = next(self.serials)
        defaults = {"subject": name(f"holder {number}"), "serial": number, "version": 3}
        defaults |= {"since": -HOUR, "until": 24 * HOUR, "digest": "sha256", "salt": None}
        subject, serial, version, since, until, digest, salt = (defaults | fields).values()
        signer = issuer.key if issuer else key
        algorithm = signer.algorithm(digest, salt)
        signed = seq(
            der(0xA0, integer(version - 1)) if version > 1 else b"",
            integer(serial),
            algorithm,
            issuer.subject if issuer else subject,
            seq(moment(since), moment(until)),
            subject,
            key.public,
            der(0xA3, seq(*extensions)) if extensions and version == 3 else b"",
        )
        return Certificate(subject, key, serial, seq(signed, algorithm, signer.sign(signed, digest, salt)))


def revocation_list(issuer, *revoked):
    """In DER."""
    algorithm = issuer.key.algorithm("sha256", None)
    entries = seq(*(seq(integer(one.serial), moment(-HOUR)) for one in revoked))
    signed = seq(integer(1), algorithm, issuer.subject, moment(-HOUR), moment(HOUR), entries)
    return seq(signed, algorithm, issuer.key.sign(signed, "sha256", None))
