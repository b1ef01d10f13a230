"""A minimal ADS and LRS client. It has Envoy's field numbers, and shares no definitions with the server."""

import queue
import threading

import grpc
from servers import TIMEOUT

ADS = "/envoy.service.discovery.v3.AggregatedDiscoveryService/"
LRS = "/envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats"
CDS = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
EDS = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"
LDS = "type.googleapis.com/envoy.config.listener.v3.Listener"
RDS = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration"
SDS = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(fields):
    """A message from {number: value}. A value is an int, a str, such a dict, or a list of them."""
    encoded = b""
    for number, values in fields.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                encoded += varint(number << 3) + varint(value)
            else:
                body = encode(value) if isinstance(value, dict) else value.encode()
                encoded += varint(number << 3 | 2) + varint(len(body)) + body
    return encoded


def read_varint(data):
    length = next(index for index, byte in enumerate(data) if byte < 128) + 1
    return sum((byte & 127) << 7 * index for index, byte in enumerate(data[:length])), data[length:]


def find(data, number, *deeper):
    """All values at a path of field numbers."""
    found = []
    while data:
        tag, data = read_varint(data)
        value, data = read_varint(data)
        if tag & 7 == 2:
            value, data = data[:value], data[value:]
        if tag >> 3 == number:
            found += find(value, *deeper) if deeper else [value]
    return found


def node(name, **metadata):
    entries = [{1: f"quorate.{key}", 2: {3: value}} for key, value in metadata.items()]
    return {1: name, 3: {1: entries}}


class Stream:
    """A bidirectional stream on a connection of its own, which `stack` closes."""

    def __init__(self, stack, server, method, headers=(), tls=None):
        options = [("grpc.use_local_subchannel_pool", 1)]
        channel = (
            grpc.secure_channel(server.client, tls, options) if tls else grpc.insecure_channel(server.client, options)
        )
        stack.enter_context(channel)
        self.requests, self.responses = queue.Queue(), queue.Queue()
        stack.callback(self.requests.put, None)
        self.call = channel.stream_stream(method)(iter(self.requests.get, None), metadata=headers, wait_for_ready=True)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        try:
            for response in self.call:
                self.responses.put(response)
        except grpc.RpcError as error:
            self.responses.put(error)

    def send(self, fields):
        self.requests.put(encode(fields))

    def receive(self):
        response = self.responses.get(timeout=TIMEOUT)
        if isinstance(response, grpc.RpcError):
            raise response
        return response


class Ads(Stream):
    """Subscribes to one type of resource, in either protocol."""

    def __init__(self, stack, server, node, type_url, names=(), delta=False, **options):
        method = ADS + ("Delta" if delta else "Stream") + "AggregatedResources"
        super().__init__(stack, server, method, **options)
        self.type_url, self.names, self.delta, self.resources = type_url, list(names), delta, {}
        self.send({1: node, 2: type_url, 3: self.names} if delta else {2: node, 3: self.names, 4: type_url})

    def next(self, error=None):
        """Accepts the next response, or rejects it with `error`. Returns the resources that the client then has."""
        response = self.receive()
        nonce, errors = find(response, 5)[0].decode(), [{2: error}] if error else []
        if self.delta:
            self.send({2: self.type_url, 6: nonce, 7: errors})
        else:
            self.send({3: self.names, 4: self.type_url, 5: nonce, 6: errors})
        if not error:
            if self.type_url in (CDS, LDS) and not self.delta:
                self.resources.clear()
            for name in find(response, 6):
                self.resources.pop(name.decode(), None)
            bodies = find(response, 2, 2, 2) if self.delta else find(response, 2, 2)
            self.resources |= {find(body, 1)[0].decode(): body for body in bodies}
        return self.resources

    def ports(self):
        """Accepts the next endpoints, and returns the ports of each cluster."""
        return {name: sorted(find(body, 2, 2, 1, 1, 1, 3)) for name, body in self.next().items()}
