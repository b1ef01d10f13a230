"""etcd's gRPC behaviour beyond the key-value rules: streams of ranges, compression, size limits and maintenance."""

import contextlib
import json
import random
import threading
import warnings

import grpc
import pytest
import quorate
from servers import TIMEOUT, until

with warnings.catch_warnings():
    # Its generated code is old.
    warnings.simplefilter("ignore", DeprecationWarning)
    from etcd3.etcdrpc import rpc_pb2 as pb
    from etcd3.etcdrpc import rpc_pb2_grpc as stubs

ALL = {"key": b"\0", "range_end": b"\0"}


def connect(servers, server, **options):
    options = [("grpc.enable_http_proxy", 0), *((f"grpc.{name}", value) for name, value in options.items())]
    return servers.enter_context(grpc.insecure_channel(server.client, options))


@contextlib.contextmanager
def fails(code, text):
    with pytest.raises(grpc.RpcError) as raised:
        yield
    assert (raised.value.code().name, text in raised.value.details()) == (code, True), raised.value


def put(key, value=b"", **fields):
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, **fields))


def range_stream(channel, **fields):
    """This client predates RangeStream, whose response has the same shape as a ResponseOp with a range."""
    call = channel.unary_stream(
        "/etcdserverpb.KV/RangeStream", pb.RangeRequest.SerializeToString, pb.ResponseOp.FromString
    )
    return (response.response_range for response in call(pb.RangeRequest(**fields), timeout=TIMEOUT))


def merged(chunks):
    whole = pb.RangeResponse()
    for chunk in chunks:
        whole.MergeFrom(chunk)
    return whole


def status(server):
    return json.loads(server.etcdctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]


def test_the_chunks_of_a_range_stream_merge_into_the_range(servers):
    channel = connect(servers, servers.start("serve", "--max-txn-ops", 1000))
    kv = stubs.KVStub(channel)
    for batch in range(3):
        kv.Txn(pb.TxnRequest(success=[put(b"k%04d" % (n * 3 + batch), b"v") for n in range(700)]))
    for fields in [
        ALL,
        {"key": b"k0001"},
        {"key": b"missing"},
        {"key": b"k0100", "range_end": b"k2000", "keys_only": True},
        ALL | {"revision": 3},
        ALL | {"count_only": True},
        ALL | {"sort_target": pb.RangeRequest.MOD},
        *(ALL | {"limit": limit} for limit in (-1, 1, 1024, 1025, 2099, 2100, 2101)),
    ]:
        chunks = list(range_stream(channel, **fields))
        assert merged(chunks) == kv.Range(pb.RangeRequest(**fields)), fields
        assert not any(chunk.HasField("header") or chunk.more or chunk.count for chunk in chunks[:-1])
    assert len(list(range_stream(channel, **ALL))) > 1
    for fields, code, text in [
        ({}, "INVALID_ARGUMENT", "key is not provided"),
        (ALL | {"revision": 99}, "OUT_OF_RANGE", "future revision"),
        (ALL | {"sort_order": pb.RangeRequest.DESCEND}, "UNIMPLEMENTED", "custom sort orders"),
        (ALL | {"min_mod_revision": 2}, "UNIMPLEMENTED", "revision filters"),
    ]:
        with fails(code, text):
            list(range_stream(channel, **fields))


def test_a_range_stream_is_larger_than_any_response_and_stays_at_its_revision(servers):
    server = servers.start("serve", "--max-answer-size", "2MiB")
    # A fixed window, so that the server cannot send everything before the delete.
    channel = connect(servers, server, **{"http2.bdp_probe": 0})
    kv = stubs.KVStub(channel)
    for number in range(12):
        revision = kv.Put(pb.PutRequest(key=b"k%02d" % number, value=bytes(1_000_000))).header.revision
    with fails("INVALID_ARGUMENT", "response is too large"):
        kv.Range(pb.RangeRequest(**ALL))
    chunks = range_stream(channel, **ALL)
    first = next(chunks)
    server.etcdctl("del", "--prefix", "k")
    whole = merged([first, *chunks])
    assert (len(whole.kvs), whole.count, whole.header.revision) == (12, 12, revision)


@pytest.mark.parametrize("kind", ["serve", "etcd"])
def test_large_metadata_and_messages(servers, kind):
    channel = connect(servers, servers.start(kind))
    kv = stubs.KVStub(channel)
    kv.Put(pb.PutRequest(key=b"a"), metadata=[("baggage", "x" * 20_000)])
    too_large = "grpc: received message larger than max (3000008 vs. 2097152)"
    with fails("RESOURCE_EXHAUSTED", too_large):
        kv.Put(pb.PutRequest(key=b"a", value=bytes(3_000_000)))
    watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=bytes(3_000_000)))
    with fails("RESOURCE_EXHAUSTED", "larger than max"):
        list(stubs.WatchStub(channel).Watch(iter([watch]), timeout=TIMEOUT))


def test_the_sdk_still_reports_a_large_message_as_an_invalid_argument(servers):
    with quorate.Client(servers.start("serve").client) as client, pytest.raises(quorate.InvalidArgumentError):
        client.put("a", bytes(3_000_000))


def test_gzip_requests_are_bounded_after_decompression(servers):
    channel = connect(servers, servers.start("serve"))
    kv, gzip = stubs.KVStub(channel), {"compression": grpc.Compression.Gzip, "timeout": TIMEOUT}
    key, value = b"k" * 1000, b"compressible" * 10_000
    kv.Put(pb.PutRequest(key=key, value=value), **gzip)
    assert kv.Range(pb.RangeRequest(key=key), **gzip).kvs[0].value == value
    watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=key))
    assert next(stubs.WatchStub(channel).Watch(iter([watch]), **gzip)).created
    assert channel.unary_unary("/grpc.health.v1.Health/Check")(b"", **gzip)
    with fails("RESOURCE_EXHAUSTED", "2097152"):
        kv.Put(pb.PutRequest(key=b"a", value=bytes(20_000_000)), **gzip)


def test_open_gzip_requests_share_a_bound(servers):
    channel = connect(servers, servers.start("serve"))
    gzip = {"compression": grpc.Compression.Gzip, "timeout": TIMEOUT}
    # It stays over 2 KiB when compressed, so it counts as a whole message of 2 MiB.
    key = random.Random(1).randbytes(3000) + bytes(3000)
    watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=key))
    done = threading.Event()
    servers.callback(done.set)

    def requests():
        yield watch
        done.wait()

    streams = []
    with fails("RESOURCE_EXHAUSTED", "too many compressed requests"):
        while len(streams) < 300:
            streams.append(stubs.WatchStub(channel).Watch(requests(), **gzip))
            assert next(streams[-1]).created
    assert len(streams) == 257
    stubs.KVStub(channel).Put(pb.PutRequest(key=key), timeout=TIMEOUT)
    streams[0].cancel()
    until("a place is free", lambda: not stubs.KVStub(channel).Put.future(pb.PutRequest(key=key), **gzip).exception())


def test_a_transaction_clears_the_keys_and_writes_new_ones_as_in_etcd(servers):
    def history(server):
        channel = connect(servers, server)
        kv = stubs.KVStub(channel)
        watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(start_revision=1, prev_kv=True, **ALL))
        live = stubs.WatchStub(channel).Watch(iter([watch]), timeout=TIMEOUT)
        assert next(live).created
        kv.Txn(pb.TxnRequest(success=[put(b"a", b"1"), put(b"b", b"1")]))
        kv.Txn(pb.TxnRequest(success=[clear, put(b"a", b"2")]))
        kv.Txn(pb.TxnRequest(success=[put(b"c", b"3"), clear, put(b"b", b"3")]))
        events = [], []
        for seen, responses in zip(
            events, [live, stubs.WatchStub(channel).Watch(iter([watch]), timeout=TIMEOUT)], strict=True
        ):
            while len(seen) < 9:
                seen += next(responses).events
        states = [list(kv.Range(pb.RangeRequest(revision=at, **ALL)).kvs) for at in (2, 3, 4)]
        kv.Compact(pb.CompactionRequest(revision=4, physical=True))
        server.kill()
        kv = stubs.KVStub(connect(servers, server.start().wait(), use_local_subchannel_pool=1))
        return kv, (events, states, list(kv.Range(pb.RangeRequest(**ALL)).kvs))

    clear = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(**ALL))
    kv, ours = history(servers.start("serve"))
    assert ours == history(servers.start("etcd"))[1]
    with fails("INVALID_ARGUMENT", "duplicate key"):
        kv.Txn(pb.TxnRequest(success=[clear, put(b"b", ignore_value=True)]))


def test_a_hash_outlives_the_compaction_of_its_revision(servers):
    server = servers.start("serve")
    for value in "123":
        server.etcdctl("put", "a", value)

    def hashed(revision):
        output = server.etcdctl("endpoint", "hashkv", "--rev", revision, "-w", "json").stdout
        result = json.loads(output)[0]["HashKV"]
        return result["hash"], result["compact_revision"]

    before = hashed(4)
    server.etcdctl("compact", "4")
    assert hashed(0)[1] == 4
    assert hashed(4) == before


def test_the_difference_of_the_sizes_is_what_defragmentation_frees(servers):
    server = servers.start("serve")
    kv = stubs.KVStub(connect(servers, server))

    def ratio():
        sizes = status(server)
        return sizes["dbSizeInUse"] / sizes["dbSize"]

    assert ratio() == 1
    for _ in range(20):
        revision = kv.Put(pb.PutRequest(key=b"a", value=bytes(1_000_000))).header.revision
    assert ratio() == 1
    kv.Compact(pb.CompactionRequest(revision=revision, physical=True))
    assert ratio() < 0.1
    server.etcdctl("defrag")
    assert ratio() == 1


def test_a_disarmed_alarm_returns_with_the_next_write(servers):
    server = servers.start("serve", "--quota", 100_000)

    def alarms():
        return server.etcdctl("alarm", "list").stdout

    server.etcdctl("put", "a", "x" * 100_000)
    until("the alarm is raised", alarms)
    assert "NOSPACE" in server.etcdctl("alarm", "disarm").stdout
    server.etcdctl("lease", "grant", "2")
    until("the alarm task has run again", lambda: "found 0" in server.etcdctl("lease", "list").stdout)
    assert not alarms()
    server.etcdctl("put", "b", "x")
    until("the alarm returns", alarms)
