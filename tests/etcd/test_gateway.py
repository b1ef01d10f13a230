"""The JSON gateway's streams, limits and defences, where etcd has no equal behaviour to compare with."""

import base64
import json
import socket
import ssl

import pytest
from gateway import Stream, b64, call, enable_auth, post, receive, websocket
from servers import TIMEOUT, fetch, run, until
from websockets.exceptions import ConnectionClosedError, ConnectionClosedOK, InvalidStatus

EVIL = {"Origin": "https://evil.example"}


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", "--cors", "https://ui.example")


def create(key):
    return {"create_request": {"key": b64(key)}}


def count(server, prefix):
    request = {"key": b64(prefix + "/"), "range_end": b64(prefix + "0"), "count_only": True}
    return int(call(server, "kv/range", request).get("count", 0))


def test_curl_needs_no_options(server):
    def curl(path, body, *options):
        return run("curl", "-sS", "--noproxy", "*", *options, server.url + path, "-d", json.dumps(body)).stdout

    assert "revision" in curl("/v3/kv/put", {"key": b64("curl"), "value": b64("\xff+ &=")})
    found = json.loads(curl("/v3beta/kv/range", {"key": b64("curl")}, "--http2-prior-knowledge"))
    assert found["kvs"][0]["value"] == b64("\xff+ &=")
    line = 'api="gateway",method="etcdserverpb.KV/Put"'
    assert any(line in sample and 'code="OK"' in sample for sample in server.http("/metrics")[1].splitlines())


def test_requests_are_served_while_the_body_is_open_however_it_is_cut(server):
    tricky = json.dumps({"comment": '}"\\', **create("duplex")})
    with Stream(server, "watch", *tricky) as stream:
        assert stream.line()["result"]["created"]
        stream.send(f'\r\n {json.dumps(create("other"))}{{"cancel_request": {{"watch_id": 1}}}}')
        assert [stream.line()["result"].get("canceled") for _ in range(2)] == [None, True]
        call(server, "kv/put", {"key": b64("duplex"), "value": b64(bytes(300_000))})
        assert json.loads(stream.chunk())["result"]["events"], "a message is one chunk"
        stream.send({"create_request": {"key": "!"}})
        assert "invalid value for field key" in stream.line()["error"]["message"]
        assert (stream.status, stream.line()) == (200, None)


def test_a_keepalive_stream_ends_with_its_requests(server):
    lease = call(server, "lease/grant", {"TTL": 600})["ID"]
    with Stream(server, "lease/keepalive") as stream:
        for _ in range(3):
            stream.send({"ID": lease})
            assert stream.line()["result"]["TTL"] == "600"
        stream.send("")
        assert stream.line() is None


@pytest.mark.parametrize("body", ["junk", '{"create_request": ', '{"create_request": []}'])
def test_a_bad_first_request_of_a_stream_sets_the_status(server, body):
    status, lines = post(server, "watch", body)
    assert (status, lines[0]["error"]["code"]) == (400, 3)


def test_the_size_of_a_request_is_bounded(server):
    huge = '{"padding": "' + " " * (5 << 20) + '"}'
    status, lines = post(server, "kv/put", huge)
    assert (status, "--max-request-size" in lines[0]["message"]) == (429, True)
    with Stream(server, "watch", huge[: (4 << 20) + 1]) as stream:
        assert (stream.line()["error"]["code"], stream.status) == (8, 429)
    with websocket(server, "watch") as connection, pytest.raises(ConnectionClosedError, match="1009"):
        # Only the header of a frame of 5 MiB.
        connection.socket.sendall(b"\x81\xff" + (5 << 20).to_bytes(8, "big") + bytes(4))
        connection.recv(TIMEOUT)
    # The largest value fits even if the encoder escapes every slash, as Lua's does.
    call(server, "kv/put", json.dumps({"key": b64("slashes"), "value": b64(b"\xff" * 1_500_000)}).replace("/", "\\/"))


def test_a_large_response_arrives_whole(server):
    values = {b64(f"large/{number:03}"): b64(bytes([number]) * 5000) for number in range(100)}
    call(server, "kv/txn", {"success": [{"request_put": {"key": k, "value": v}} for k, v in values.items()]})
    request = {"key": b64("large/"), "range_end": b64("large0")}
    response = call(server, "kv/range", request)
    assert {kv["key"]: kv["value"] for kv in response["kvs"]} == values
    with websocket(server, "kv/range") as connection:
        connection.send(json.dumps(request))
        assert receive(connection) == response
        with pytest.raises(ConnectionClosedOK):
            connection.recv(TIMEOUT)


def test_a_snapshot_can_be_restored(server, tmp_path):
    status, lines = post(server, "maintenance/snapshot")
    (tmp_path / "saved").write_bytes(b"".join(base64.b64decode(line["result"]["blob"]) for line in lines))
    assert status == 200
    run(server.command[0], "snapshot", "restore", tmp_path / "saved", "--data-dir", tmp_path / "restored")


def test_a_timeout_or_a_disconnect_cancels_a_call(server):
    first, second = ({"name": b64("held"), "lease": call(server, "lease/grant", {"TTL": 600})["ID"]} for _ in range(2))
    call(server, "lock/lock", first)
    expired = {"code": 4, "message": "context deadline exceeded"}
    assert post(server, "lock/lock", second, {"Grpc-Timeout": "300m"}) == (504, [expired])
    until("the waiter has left", lambda: count(server, "held") == 1)
    with Stream(server, "lock/lock", second, ""):
        until("the waiter is queued", lambda: count(server, "held") == 2)
    until("the waiter has left", lambda: count(server, "held") == 1)
    with websocket(server, "lock/lock") as connection:
        connection.send(json.dumps(second))
        until("the waiter is queued", lambda: count(server, "held") == 2)
    until("the waiter has left", lambda: count(server, "held") == 1)
    assert post(server, "watch", create("idle"), {"Grpc-Timeout": "300000000n"})[1][-1] == {"error": expired}


def test_a_web_page_cannot_write(server):
    put = {"key": b64("page/1")}
    rebound = {"Origin": "http://evil.example:2379", "Host": "evil.example:2379"}
    for headers, expected in [
        (EVIL | {"Content-Type": "text/plain"}, 403),
        ({"Origin": "null", "Content-Type": "application/x-www-form-urlencoded"}, 403),
        ({"Sec-Fetch-Site": "cross-site"}, 403),
        (rebound, 421),
    ]:
        for path in ["/v3/kv/put", "/v3beta/kv/put"]:
            assert post(server, path, put, headers)[0] == expected, headers
    assert post(server, "kv/put?method=POST", put, {"X-HTTP-Method-Override": "POST"}, method="GET")[0] == 501
    with pytest.raises(InvalidStatus, match="403"), websocket(server, "kv/put", origin=EVIL["Origin"]):
        pass
    upgrade = {"Connection": "upgrade", "Upgrade": "websocket", "User-Agent": "Mozilla/5.0"}
    assert post(server, "kv/put", "", rebound | upgrade, method="GET")[0] == 421
    assert count(server, "page") == 0
    # A program may use a name that nobody can register, and a listed page any call.
    call(server, "kv/put", put, {"Host": "etcd"})
    for options in [["-d", json.dumps(put)], ["-X", "OPTIONS", "-H", "Access-Control-Request-Method: POST"]]:
        listed = ["-H", "Origin: https://ui.example", *options]
        response = run("curl", "-sSif", "--noproxy", "*", *listed, f"{server.url}/v3/kv/put").stdout
        assert "access-control-allow-origin: https://ui.example" in response


def test_etcd_mode_has_the_gateway_on_its_http_port_and_allows_no_origin(servers):
    address = servers.address()
    server = servers.member("quorate-etcd", "--listen-client-http-urls", f"http://{address}")
    server.command += ["--initial-cluster", f"{server.name}={server.peer_url}"]
    server.start()
    server.client, put = address, {"key": b64("k")}
    server.until("it is healthy", lambda: fetch(f"http://{address}/health")[0] == 200)
    assert post(server, "kv/put", put, EVIL)[0] == 403
    assert call(server, "kv/put", put)["header"]["revision"] == "2"


def test_any_origin_cannot_use_the_token_cookie(servers):
    server = servers.start("serve", "--cors", "*")
    token = enable_auth(server)
    cookie = {"additional_headers": {"Cookie": f"a=b; token={token}"}}
    for options, is_admitted in [
        (cookie, True),
        ({"additional_headers": {"Authorization": token}}, True),
        ({"origin": EVIL["Origin"], "subprotocols": ["Bearer", token]}, True),
        ({"origin": EVIL["Origin"]} | cookie, False),
    ]:
        with websocket(server, "kv/put", **options) as connection:
            connection.send(json.dumps({"key": b64("k")}))
            assert ("header" in receive(connection)) == is_admitted, options


def test_streams_honour_hasleader_and_end_when_the_server_stops(servers):
    left, other = servers.cluster("serve", 2)
    needs_leader = {"Grpc-Metadata-Hasleader": "true"}
    with Stream(left, "watch", create("k")) as stream, websocket(left, "watch") as connection:
        connection.send(json.dumps(create("k")))
        assert stream.line()["result"]["created"] and receive(connection)["result"]["created"]
        other.kill()
        no_leader = {"code": 14, "message": "etcdserver: no leader"}
        assert post(left, "watch", create("k"), needs_leader)[1][-1] == {"error": no_leader}
        read = {"key": b64("k"), "serializable": True}
        until("there is no leader", lambda: post(left, "kv/range", read, needs_leader) == (503, [no_leader]))
        call(left, "kv/range", read)
        left.process.terminate()
        assert stream.line() == receive(connection) == {"error": {"code": 14, "message": "etcdserver: server stopped"}}


@pytest.mark.parametrize("kind", ["serve", "quorate-etcd"])
def test_the_gateway_can_be_disabled(servers, kind):
    server = servers.start(kind, "--enable-grpc-gateway=false")
    assert server.http("/v3/kv/put", json.dumps({"key": b64("k")}))[0] == 404


@pytest.mark.parametrize("kind", ["etcd", "quorate-etcd"])
def test_a_client_certificate_never_stands_for_a_user(servers, tmp_path, kind):
    def issue(name, subject, *options):
        files = ["-keyout", tmp_path / f"{name}.key", "-out", tmp_path / f"{name}.pem"]
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        run("openssl", "req", "-x509", *key, *files, "-subj", subject, *options)

    def context(name):
        client = ssl.create_default_context(cafile=tmp_path / "ca.pem")
        client.load_cert_chain(tmp_path / f"{name}.pem", tmp_path / f"{name}.key")
        return client

    issue("ca", "/CN=ca", "-addext", "keyUsage=keyCertSign")
    leaf = ["-CA", tmp_path / "ca.pem", "-CAkey", tmp_path / "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    issue("nameless", "/O=test", *leaf, "-addext", "subjectAltName=IP:127.0.0.1")
    issue("root", "/CN=root", *leaf)
    flags = ["--cert-file", tmp_path / "nameless.pem", "--key-file", tmp_path / "nameless.key"]
    flags += ["--trusted-ca-file", tmp_path / "ca.pem", "--client-cert-auth"]
    server = servers.start(kind, *flags, context=context("root"))

    def send(name, path, body, headers=None):
        return fetch(f"{server.url}/v3/{path}", json.dumps(body), headers=headers, context=context(name))

    login, put = {"name": "root", "password": "secret"}, {"key": b64("k")}
    for path, body in [("user/add", login), ("user/grant", {"user": "root", "role": "root"}), ("enable", {})]:
        assert send("root", f"auth/{path}", body)[0] == 200
    token = {"Authorization": json.loads(send("nameless", "auth/authenticate", login)[1])["token"]}
    assert send("nameless", "kv/put", put, token)[0] == 200
    assert "user name is empty" in send("nameless", "kv/put", put, {"Accept": "*/*"})[1]
    text = "CommonName of client sending a request against gateway will be ignored and not used as expected\n"
    assert send("root", "kv/put", put) == send("root", "kv/put", put, token) == (400, text)


def test_pongs_do_not_pile_up_for_a_client_that_does_not_read(server):
    def ping(byte):
        return b"\x89\xfd" + bytes(4) + byte * 125

    host, port = server.client.rsplit(":", 1)
    with socket.create_connection((host, int(port)), TIMEOUT) as connection:
        connection.sendall(
            b"GET /v3/watch HTTP/1.1\r\nHost: localhost\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
            b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
        )
        assert b" 101 " in connection.recv(1000)
        # Far more than the sockets' buffers hold in both directions.
        for _ in range(300):
            connection.sendall(ping(b"a") * 1000)
        connection.sendall(ping(b"z"))
        received, last = 0, b""
        while not last.endswith(b"z"):
            assert (last := connection.recv(1 << 20))
            received += len(last)
    assert received < 300_000 * 127
