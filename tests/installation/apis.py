"""Light clients of every API. The readers return the addresses that a caller would call."""

import contextlib
import functools
import http.client
import json
import os
import select
import socket
import ssl

import dns.message
import dns.rcode
from ads_client import ADS, EDS, encode, find
from hosts import OPERATOR
from model import Violation
from servers import TimedOut, until

CLIENT, PEER, PROBES, CONSUL, DNS, EUREKA, NACOS = 2379, 2380, 2381, 8500, 8600, 8761, 8848
REQUEST_SECONDS = 3
#: The time that guarantees.md gives an installation to heal.
HEALING_SECONDS = 60


class Failed(Exception):
    """A request without a result. `status` is that of its HTTP response, if it had one."""

    def __init__(self, why, status=None):
        super().__init__(why)
        self.status = status


def retry(rule, action, seconds=HEALING_SECONDS):
    """Repeats `action` while it raises `Failed`. The rule is broken if it still does after `seconds`."""
    try:
        return until(rule, lambda: [action()], seconds, ignoring=Failed, max_pause=1)[0]
    except TimedOut as error:
        raise Violation(rule, f"after {seconds} s: {error.__cause__}") from None


def expect(holds, why):
    if not holds:
        raise Failed(why)


@functools.cache
def tls_context(trusted, own, protocol, _modified):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(trusted)
    context.set_alpn_protocols([protocol])
    if own:
        context.load_cert_chain(own)
    return context


@contextlib.contextmanager
def failures(node, port):
    try:
        yield
    except (OSError, http.client.HTTPException) as error:
        raise Failed(f"{node.name}:{port}: {error!r}") from None


def connect(node, port, source=OPERATOR, protocol="http/1.1", certificate=True):
    """A client on the node's own host uses loopback. `certificate` is true for root's, or names a file."""
    host, credentials = "127.0.0.1" if source == node.host else node.host, node.cluster.credentials
    plain = node.hosts.socket(source)
    plain.settimeout(REQUEST_SECONDS)
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    plain.connect((host, port))
    if not credentials or port == PROBES:
        return plain
    own = credentials if certificate is True else certificate
    context = tls_context(credentials, own, protocol, os.stat(credentials).st_mtime_ns)
    return context.wrap_socket(plain, server_hostname=host)


def request(node, port, method, path, body=None, token=None, **options):
    """The body of a successful response, parsed if it is a JSON object or list."""
    headers = {"Accept": "application/json", "Content-Type": "application/json"}
    if token:
        headers["Authorization"] = token
    idle = node.idle[port, frozenset(options.items())]
    try:
        connection = idle.pop()
    except IndexError:
        connection = http.client.HTTPConnection(node.host, port)
    with failures(node, port):
        # An idle socket is readable if the server has closed it.
        if not connection.sock or select.select([connection.sock], [], [], 0)[0]:
            connection.sock = connect(node, port, **options)
        connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body, headers)
        response = connection.getresponse()
        text = response.read().decode()
    if response.status >= 300:
        raise Failed(f"{node.name} {method} {path}: {response.status} {text[:300]}", response.status)
    idle.append(connection)
    return json.loads(text) if text.startswith(("{", "[{", "[]")) else text


def status_of(*arguments, **options):
    try:
        request(*arguments, **options)
        return 200
    except Failed as error:
        return error.status


def unless_absent(*arguments, **options):
    try:
        return request(*arguments, **options)
    except Failed as error:
        if error.status != 404:
            raise


@contextlib.contextmanager
def grpc_call(node, path, source=OPERATOR):
    """Gives a function that sends a message and returns the next response. Both must fit into one frame.

    It frames HTTP/2 itself, because grpcio cannot use another host's socket.
    """
    data, headers, reset, settings, ping, go_away = 0, 1, 3, 4, 6, 7

    def send(kind, flags, stream, payload=b""):
        connected.sendall(len(payload).to_bytes(3, "big") + bytes([kind, flags, 0, 0, 0, stream]) + payload)

    def exchange(fields, is_last=True):
        message = encode(fields)
        send(data, is_last, 1, len(message).to_bytes(5, "big") + message)
        while len(head := frames.read(9)) == 9:
            payload, kind, is_final = frames.read(int.from_bytes(head[:3], "big")), head[3], head[4] & 1
            if kind in (go_away, reset) or kind in (data, headers) and is_final:
                break
            if kind in (settings, ping) and not is_final:
                send(kind, 1, 0, payload if kind == ping else b"")
            if kind == data and payload:
                return payload[5:]
        raise Failed(f"{node.name} has ended {path} without a response")

    fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": node.host}
    fields |= {"content-type": "application/grpc", "te": "trailers"}
    with failures(node, CLIENT), connect(node, CLIENT, source, "h2") as connected, connected.makefile("rb") as frames:
        connected.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        send(settings, 0, 0)
        send(headers, 4, 1, "".join(f"\0{chr(len(k))}{k}{chr(len(v))}{v}" for k, v in fields.items()).encode())
        yield exchange


def put_key(node, api, value):
    if api == "consul":
        return request(node, CONSUL, "PUT", "/v1/kv/number", value)
    with grpc_call(node, "/etcdserverpb.KV/Put") as exchange:
        return exchange({1: "key", 2: value})


def get_key(node, api):
    if api == "consul":
        return unless_absent(node, CONSUL, "GET", "/v1/kv/number?raw&consistent")
    with grpc_call(node, "/etcdserverpb.KV/Range") as exchange:
        return next((value.decode() for value in find(exchange({1: "key"}), 2, 5)), None)


def read_http(node, service):
    view = request(node, CLIENT, "GET", f"/v1/services/{service}")
    expect(view["complete"], f"{node.name} marks its view of {service} as incomplete")
    return {one["address"] for one in view["instances"] if one["status"] == "up"}


def read_prometheus(node, service):
    groups = request(node, CLIENT, "GET", f"/v1/prometheus/targets?service={service}")
    return {group["targets"][0] for group in groups}


def read_consul(node, service):
    entries = request(node, CONSUL, "GET", f"/v1/health/service/{service}?passing")
    # As in Consul, a service without an address has its node's.
    return {f"{one['Service']['Address'] or one['Node']['Address']}:{one['Service']['Port']}" for one in entries}


def read_nacos(node, service):
    hosts = request(node, NACOS, "GET", f"/nacos/v1/ns/instance/list?serviceName={service}")["hosts"]
    return {"{ip}:{port}".format(**one) for one in hosts if one["healthy"] and one["enabled"]}


def read_eureka(node, service):
    found = unless_absent(node, EUREKA, "GET", f"/eureka/apps/{service.upper()}")
    instances = found["application"]["instance"] if found else []
    return {f"{one['ipAddr']}:{one['port']['$']}" for one in instances if one["status"] == "UP"}


def read_dns(node, service, source=OPERATOR, timeout=REQUEST_SECONDS):
    query = dns.message.make_query(f"{service}.service.quorate", "SRV", payload=1232)
    with failures(node, DNS), node.hosts.socket(source, socket.SOCK_DGRAM) as udp:
        udp.settimeout(timeout)
        udp.connect((node.host, DNS))
        udp.send(query.to_wire())
        response = dns.message.from_wire(udp.recv(1232))
    expect(response.rcode() in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN), f"{response.rcode().name} {response.options}")
    records = [record for records in response.answer for record in records]
    return {f"{socket.inet_ntoa(bytes.fromhex(one.target[0].decode()))}:{one.port}" for one in records}


def follow_xds(node, service, source=OPERATOR):
    """Yields each assignment of endpoints."""
    nonce = ""
    with grpc_call(node, ADS + "StreamAggregatedResources", source) as exchange:
        while True:
            response = exchange({2: {1: "check"}, 3: f"default/{service}", 4: EDS, 5: nonce}, is_last=False)
            nonce = find(response, 5)[0].decode()
            yield best_endpoints(find(response, 2, 2, 2))


def best_endpoints(localities):
    """The healthy endpoints of the first priority that has any."""
    priorities = {}
    for locality in localities:
        for endpoint in find(locality, 2):
            if sum(find(endpoint, 2)) <= 1:
                (host,), (port,) = find(endpoint, 1, 1, 1, 2), find(endpoint, 1, 1, 1, 3)
                priorities.setdefault(sum(find(locality, 5)), set()).add(f"{host.decode()}:{port}")
    return priorities[min(priorities)] if priorities else set()


def read_xds(node, service):
    with contextlib.closing(follow_xds(node, service)) as assignments:
        return next(assignments)


EDGE_READERS = {"http": read_http, "dns": read_dns, "xds": read_xds, "consul": read_consul}
MEMBER_READERS = EDGE_READERS | {"nacos": read_nacos, "eureka": read_eureka}
