"""The error for an oversized request, for each kind of client and service."""

import grpc
import pytest
import quorate
from servers import TIMEOUT

ADVICE = "send less in one request"


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", "--max-request-size", "100000")


def rejection(server, path, size, **options):
    settings = [("grpc.enable_http_proxy", 0)]
    with grpc.insecure_channel(server.client, settings) as channel, pytest.raises(grpc.RpcError) as raised:
        list(channel.stream_stream(path)(iter([bytes(size)]), timeout=TIMEOUT, **options))
    return raised.value


@pytest.mark.parametrize(
    "path",
    [
        "/quorate.v1.Registry/Session",
        "/quorate.v1.Calls/Exchange",
        "/quorate.v1.Policies/ApplyPolicy",
        "/grpc.health.v1.Health/Check",
        "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
    ],
)
def test_our_services_name_the_limit_and_the_next_step(server, path):
    error = rejection(server, path, 5_000_000)
    assert error.code().name == "RESOURCE_EXHAUSTED"
    assert "(5000000 bytes; the limit is " in error.details()
    assert ADVICE in error.details()
    assert ("quorate-code", "resource_exhausted") in error.trailing_metadata()


@pytest.mark.parametrize("path", ["/etcdserverpb.KV/Put", "/etcdserverpb.Watch/Watch", "/v3lockpb.Lock/Lock"])
def test_etcds_services_keep_etcds_errors(server, path):
    errors = [rejection(server, path, 700_000), rejection(server, path, 700_000, compression=grpc.Compression.Gzip)]
    assert [(error.code().name, error.details()) for error in errors] == [
        ("RESOURCE_EXHAUSTED", "grpc: received message larger than max (700000 vs. 624288)"),
        ("RESOURCE_EXHAUSTED", "grpc: received message after decompression larger than max 624288"),
    ]


# On the stream of calls, as an RPC within the gRPC limit, and over that limit.
@pytest.mark.parametrize("size", [110_000, 600_000, 3_000_000])
def test_the_command_line_names_the_limit_and_its_flag(server, size):
    done = server.quorate("put", "large", "-", stdin="x" * size, check=False)
    assert done.returncode == 2
    for part in ("the limit is 100000 bytes", ADVICE, "--max-request-size", "(invalid_argument)"):
        assert part in done.stderr


def test_a_fixed_limit_names_no_flag(server):
    done = server.quorate("role", "add", "x" * 20_000, check=False)
    assert (done.returncode, "the limit is 16384 bytes" in done.stderr) == (2, True), done.stderr
    assert "--max-request-size" not in done.stderr


@pytest.mark.parametrize("size", [110_000, 3_000_000])
def test_an_sdk_names_the_limit(server, size):
    with quorate.Client(server.client) as client:
        client.put("small", "")
        with pytest.raises(quorate.InvalidArgumentError, match="the limit is 100000 bytes"):
            client.put("large", bytes(size))


@pytest.mark.timeout(TIMEOUT)
def test_an_oversized_watch_fails_and_the_others_continue(server):
    with quorate.Client(server.client) as client:
        revision = client.put("watched", "1").revision
        with client.watch("watched", start_revision=revision) as other:
            assert next(other)
            with pytest.raises(quorate.InvalidArgumentError, match="the limit is 100000 bytes"):
                next(client.watch(bytes(700_000)))
            client.put("watched", "2")
            assert next(other)
