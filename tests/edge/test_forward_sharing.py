"""Watches and lease renewals that the clients of an edge node share."""

import queue
import re
import warnings

import grpc
import pytest
from edge_support import FLAGS, PASSWORD, as_root, edge, enable_auth, token
from servers import TIMEOUT, until

with warnings.catch_warnings():
    # etcd3's generated code is older than the protobuf library.
    warnings.simplefilter("ignore", DeprecationWarning)
    from etcd3 import etcdrpc as rpc

PROGRESS = b"\x1a\x00"


def channel(server):
    options = {"enable_http_proxy": 0, "use_local_subchannel_pool": 1, "http2.bdp_probe": 0}
    options["max_receive_message_length"] = -1
    return grpc.insecure_channel(server.client, [(f"grpc.{name}", value) for name, value in options.items()])


class Stream:
    """A stream on a connection of its own."""

    def __init__(self, server, path, response, token=None):
        self.channel, self.requests = channel(server), queue.Queue()
        call = self.channel.stream_stream(f"/etcdserverpb.{path}", response_deserializer=response.FromString)
        metadata = [("token", token)] if token else []
        self.responses = call(iter(self.requests.get, None), timeout=TIMEOUT, metadata=metadata)

    def send(self, request):
        self.requests.put(request if isinstance(request, bytes) else request.SerializeToString())
        return self

    def next(self):
        return next(self.responses)

    def create(self, key=b"k", **fields):
        return self.send(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=key, **fields))).next()

    def revisions(self, last):
        seen = []
        while last not in seen:
            seen += [event.kv.mod_revision for event in self.next().events]
        return seen

    def close(self):
        self.requests.put(None)
        self.channel.close()


@pytest.fixture
def streams(servers):
    def opened(server, path="Watch/Watch", response=rpc.WatchResponse, token=None):
        stream = Stream(server, path, response, token)
        servers.callback(stream.close)
        return stream

    return opened


def metric(member, name):
    return sum(float(value) for value in re.findall(rf"^{name}\S* (\S+)$", member.http("/metrics")[1], re.M))


def test_equal_watches_are_one_at_the_member_and_miss_nothing(servers, streams):
    member = servers.start("serve", *FLAGS)
    node = edge(servers, member)
    keys = rpc.KVStub(servers.enter_context(channel(node)))

    def put(value=b"", key=b"k", **options):
        return keys.Put(rpc.PutRequest(key=key, value=value), TIMEOUT, **options).header.revision

    def watchers():
        return metric(member, "etcd_debugging_mvcc_watcher_total")

    clients = []
    for _ in range(5):
        revision = put(compression=grpc.Compression.Gzip)
        created = (stream := streams(node)).create()
        assert (created.created, created.watch_id, created.header.revision) == (True, 0, revision)
        clients.append((stream, revision))
    assert watchers() == 1
    last = put()
    for stream, revision in clients:
        assert stream.revisions(last) == list(range(revision + 1, last + 1))
    cancelling, detaching, slow, *others = (stream for stream, _ in clients)

    quiet = put(key=b"other")
    progress = cancelling.send(PROGRESS).next()
    assert (progress.watch_id, progress.header.revision) == (-1, quiet)
    assert cancelling.send(rpc.WatchRequest(cancel_request=rpc.WatchCancelRequest(watch_id=0))).next().canceled
    assert cancelling.create(b"other").watch_id == 1

    # Its first watch goes on from the current revision, and not from its last event, which is compacted.
    keys.Compact(rpc.CompactionRequest(revision=put(key=b"third")), TIMEOUT)
    assert detaching.create(b"other", start_revision=quiet).watch_id == 1
    assert detaching.next().compact_revision == quiet + 1
    assert detaching.create(b"other").watch_id == 2
    for stream in others:
        stream.close()

    # More than the edge node and the transport buffer for a client that does not read.
    written = []
    for _ in range(24):
        written.append(put(b"x" * 500_000))
        assert detaching.revisions(written[-1]) == written[-1:]
    until("the slow client has left the shared watch", lambda: watchers() == 3)
    written.append(put())
    assert slow.revisions(written[-1]) == written


def test_sharing_keeps_users_and_clients_apart(servers, streams, tmp_path):
    member = servers.start("serve", *FLAGS)
    node = edge(servers, member, *enable_auth(member, tmp_path, app="discover web"))
    root = ("--user", f"root:{PASSWORD}")
    member.etcdctl(*root, "role", "grant-permission", "app", "readwrite", "k")
    own, foreign = (member.etcdctl(*root, "lease", "grant", "600").stdout.split()[1] for _ in range(2))
    member.etcdctl(*root, "put", "secret", "", "--lease", foreign)
    app = token(node, "app")

    def renew(stream, lease):
        return stream.send(rpc.LeaseKeepAliveRequest(ID=int(lease, 16))).next().TTL

    renewers = [streams(node, "Lease/LeaseKeepAlive", rpc.LeaseKeepAliveResponse, app) for _ in range(4)]
    assert [renew(stream, own) for stream in renewers] == [600] * 4
    assert metric(member, 'grpc_server_started_total{[^}]*"LeaseKeepAlive"') == 1
    with pytest.raises(grpc.RpcError, match="permission denied"):
        renew(renewers.pop(), foreign)
    assert [renew(renewers[0], own), renew(renewers[1], "7")] == [600, 0]

    assert not streams(node, token=token(node, "root")).create(b"secret").canceled
    assert "permission denied" in streams(node, token=app).create(b"secret").cancel_reason
    assert streams(node).create(b"secret").canceled
    watching = [streams(node, token=app) for _ in range(2)]
    assert not any(stream.create().canceled for stream in watching)
    member.etcdctl(*root, "role", "revoke-permission", "app", "k")
    assert all("permission denied" in stream.next().cancel_reason for stream in watching)
    as_root(member, "user delete app")
    for stream in (*watching, *renewers):
        with pytest.raises(grpc.RpcError) as ended:
            stream.next()
        assert ended.value.code() != grpc.StatusCode.DEADLINE_EXCEEDED
