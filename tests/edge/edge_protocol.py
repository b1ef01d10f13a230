"""Plays an edge node on the wire, to send what a real one does not."""

import base64
import hashlib
import itertools
import queue
import ssl

import grpc
from servers import TIMEOUT, run


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def field(number, content):
    """A protobuf field: bytes, or a fixed64."""
    if isinstance(content, int):
        return varint(number << 3 | 1) + content.to_bytes(8, "little")
    return varint(number << 3 | 2) + varint(len(content)) + content


def fields(message):
    """The fields of a protobuf message, without the varints; the last of each number."""
    found, rest = {}, iter(message)

    def read(byte):
        return byte if byte < 0x80 else byte & 0x7F | read(next(rest)) << 7

    for byte in rest:
        tag = read(byte)
        value = 8 if tag & 7 == 1 else read(next(rest))
        if tag & 7:
            found[tag >> 3] = bytes(itertools.islice(rest, value))
    return found


def connect(cluster, address, identity=None):
    """A channel to a secure cluster."""
    trust = grpc.ssl_channel_credentials((cluster.first.data / "tls/ca.pem").read_bytes(), identity, identity)
    return cluster.servers.enter_context(grpc.secure_channel(address, trust))


def enroll(cluster, token, role=b"edge"):
    """A key and its certificate, as PEM."""
    key, csr = cluster.servers.directory / "key", cluster.servers.directory / "csr"
    new_key = "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key
    run("openssl", "req", "-new", *new_key, "-subj", "/CN=root", "-outform", "DER", "-out", csr)
    token_id, data = token.split("-", 3)[2:]
    parts = token_id.encode(), base64.urlsafe_b64decode(data[:24])[:16], role, csr.read_bytes()
    request = b"".join(field(number, part) for number, part in enumerate(parts, 1)) + b"\x38\x7f"
    call = connect(cluster, cluster.first.client).unary_unary("/quorate.v1.Certificates/Enroll")
    return key.read_bytes() + ssl.DER_cert_to_PEM_cert(fields(call(request, timeout=TIMEOUT))[1]).encode()


class Stream:
    """An edge node's stream, after the member's first status."""

    def __init__(self, servers, channel, secret, *tickets, token=None):
        self.id = int.from_bytes(hashlib.sha256(secret).digest()[:8], "big")
        self.key = base64.urlsafe_b64encode(hashlib.sha256(b"ticket:" + secret).digest()).decode().rstrip("=")
        self.requests = queue.SimpleQueue()
        self.requests.put(field(3, field(1, secret) + b"".join(field(3, one.encode()) for one in tickets)))
        servers.callback(self.requests.put, None)
        call, metadata = channel.stream_stream("/quorate.v1.Edges/Attach"), [("token", token)] if token else []
        self.messages = call(iter(self.requests.get, None), timeout=TIMEOUT, metadata=metadata)
        self.status = fields(fields(next(self.messages))[10])
        self.member = int.from_bytes(self.status[2], "little")

    def send(self, body):
        self.requests.put(field(1, body))

    def response(self):
        """The fields of the next one."""
        return fields(next(fields(one)[2] for one in self.messages if 2 in fields(one)))

    def identify(self, credentials):
        """The ticket, or `None`."""
        self.send(field(3, credentials))
        identity = self.response().get(3)
        return identity and fields(identity)[6].decode()

    def send_registry(self, member, body, epoch=1):
        self.send(field(2, field(2, member) + field(3, field(1, epoch) + body)))

    def registry(self, body, **options):
        """The upstream's own response, or `None`."""
        self.send_registry(self.member, body, **options)
        return self.response().get(2)
