"""What an edge node forwards: every protocol, the client's identity, errors, and read-only mode."""

import contextlib
import http.client
import json
import re
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import dns.message
import dns.query
import pytest
import quorate
from edge_support import FLAGS, PASSWORD, Edge, as_root, edge, enable_auth, expect
from servers import ETCDCTL, TIMEOUT, fetch, run, until
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

CONSUL = ("--listen-consul", "127.0.0.1:0")
PUT = '{"key": "YQ==", "value": "MQ=="}'


def etcdctl(server, *arguments, **options):
    return run(ETCDCTL, "--endpoints", server.url, f"--command-timeout={TIMEOUT}s", *arguments, **options)


def request(address, method, path, body=None, headers=None, source="127.0.0.1"):
    """Returns the status, the headers and the text."""
    connection = http.client.HTTPConnection(address, timeout=TIMEOUT, source_address=(source, 0))
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


@contextlib.contextmanager
def watch_socket(node):
    with connect(f"ws://{node.client}/v3/watch", proxy=None, open_timeout=TIMEOUT) as socket:
        socket.send('{"create_request": {"key": "YQ=="}}')
        assert json.loads(socket.recv(TIMEOUT))["result"]["created"]
        yield socket


def test_every_protocol_reaches_the_member_until_a_drain(servers):
    member = servers.start("serve", *FLAGS, "--enable-v2")
    node = edge(servers, member, *CONSUL)
    consul = f"http://{node.ready()['consul'][0]}"
    large = "x" * 1_200_000
    etcdctl(node, "put", "large", stdin=large)
    assert etcdctl(node, "get", "large", "--print-value-only").stdout.strip() == large
    assert etcdctl(node, "member", "list").stdout == member.etcdctl("member", "list").stdout
    too_large = [etcdctl(one, "put", "large", stdin=large + "x" * 500_000, check=False) for one in (node, member)]
    assert too_large[0].stderr.splitlines()[-1] == too_large[1].stderr.splitlines()[-1]
    for path in ("/version", "/health", "/v1/openapi.json", "/v1/nothing"):
        assert node.http(path) == member.http(path)
    assert node.http("/v2/keys/old", "value=1", method="PUT")[0] == 201
    assert (
        node.http("/v1/services/db/persistent/one", '{"instance": {"address": "10.0.0.1:80"}}', method="PUT")[0] == 200
    )
    # The member has no --listen-consul.
    assert fetch(f"{consul}/v1/kv/c", "1", "PUT") == (200, "true")
    assert fetch(f"{consul}/v1/kv/c?raw") == (200, "1")
    chained = Edge(servers, node).start()
    assert (chained.process.wait(TIMEOUT), "this is an edge node" in chained.output()) == (1, True)

    with watch_socket(node) as socket, quorate.Client(node.client) as client:
        client.put("a", "1")
        assert json.loads(socket.recv(TIMEOUT))["result"]["events"][0]["kv"]["value"] == "MQ=="
        assert node.stop() == 0
        with pytest.raises(ConnectionClosed):
            socket.recv(TIMEOUT)
    assert "--drain-timeout" not in node.output()

    # No write of an SDK fails or is applied twice while an edge node drains.
    other, done = edge(servers, member), threading.Event()
    with quorate.Client([node.start().wait().client, other.client]) as client, ThreadPoolExecutor() as pool:

        def write():
            count = 0
            while not done.is_set():
                client.put("counted", "")
                count += 1
            return count

        writers = [pool.submit(write) for _ in range(4)]
        try:
            until("they write", lambda: client.get("counted"))
            assert node.stop() == 0
            node.start().wait()
            assert other.stop() == 0
        finally:
            done.set()
        assert sum(writer.result() for writer in writers) == client.get("counted").version


def test_a_read_only_edge_node_writes_nothing(servers):
    member = servers.start("serve", *FLAGS, "--enable-v2")
    node = edge(servers, member, "--read-only", *CONSUL)
    consul = f"http://{node.ready()['consul'][0]}"
    member.etcdctl("put", "a", "0")
    lease = member.etcdctl("lease", "grant", "600").stdout.split()[1]
    for command in ("put a 1", "del a", "lease grant 5", f"lease revoke {lease}", "compact 2", "role add r", "defrag"):
        assert "read-only" in etcdctl(node, *command.split(), check=False).stderr, command
    for command in ("get a", "alarm list", "endpoint status", f"lease keep-alive --once {lease}"):
        etcdctl(node, *command.split())
    with quorate.Client(node.client) as client:
        assert client.get("a") is not None
        for write in (lambda: client.put("a", "1"), lambda: client.delete("a")):
            with pytest.raises(quorate.QuorateError, match="read-only"):
                write()
        with client.register("web", "10.0.0.1:80"):
            expect(member, "web", "10.0.0.1:80")
    transaction = f'{{"success": [{{"request_put": {PUT}}}]}}'
    for url, method, body in [
        (f"{node.url}/v3/kv/put", "POST", PUT),
        (f"{node.url}/v3/kv/txn", "POST", transaction),
        (f"{node.url}/v3/maintenance/alarm", "POST", '{"action": "ACTIVATE", "alarm": "NOSPACE"}'),
        (f"{node.url}/v3/lock/lock", "POST", '{"name": "YQ=="}'),
        (f"{node.url}/etcdserverpb.KV/Compact", "GET", None),
        (f"{node.url}/v2/keys/a", "PUT", "value=1"),
        (f"{node.url}/v1/key?key=a", "DELETE", None),
        (f"{consul}/v1/kv/a", "PUT", "1"),
        (f"{consul}/v1/txn", "PUT", '[{"KV": {"Verb": "set", "Key": "a", "Value": "MQ=="}}]'),
        (f"{consul}/v1/agent/service/register", "PUT", '{"Name": "db"}'),
    ]:
        status, text = fetch(url, body, method)
        assert status >= 400 and "read-only" in text, (url, status, text)
    with connect(f"ws://{node.client}/v3/kv/txn", proxy=None) as socket:
        socket.send(transaction)
        assert "read-only" in socket.recv(TIMEOUT)
    assert node.http("/v3/kv/txn", '{"success": [{"request_range": {"key": "YQ=="}}]}')[0] == 200
    assert json.loads(member.etcdctl("get", "a", "-w", "json").stdout)["header"]["revision"] == 2


def test_the_member_sees_the_client_and_not_what_it_claims(servers, tmp_path):
    member = servers.start("serve", *FLAGS)
    login = enable_auth(member, tmp_path, shop="register,discover web")
    other = Edge(servers, member, *login, "--listen-dns", "127.0.0.1:0", "--dns-user", "shop").start()
    node = edge(servers, member, *login, *CONSUL, "--listen-dns", "127.0.0.1:0", "--host-whitelist", "edge.test")
    assert (other.process.wait(TIMEOUT), "remove --dns-user" in other.output()) == (2, True)
    consul, shop = node.ready()["consul"][0], {"X-Consul-Token": f"shop:{PASSWORD}"}

    def register(source, headers=shop, **definition):
        body = json.dumps({"Name": "web", "Port": 80} | definition)
        return request(consul, "PUT", "/v1/agent/service/register", body, headers, source)

    forged = shop | {"quorate-edge-source": "192.0.2.9", "quorate-edge-read-only": "1"}
    assert register("127.0.0.1", forged)[0] == 200
    listed = until("it is listed", lambda: json.loads(request(consul, "GET", "/v1/catalog/service/web", None, shop)[2]))
    assert [one["Address"] for one in listed] == ["127.0.0.1"]
    direct = {"quorate-edge": "1", "quorate-edge-key": "guess", "quorate-edge-port": "consul"}
    assert member.http("/v1/catalog/services", headers=direct)[0] == 503

    host, port = node.ready()["dns"][0].split(":")

    def resolved():
        return dns.query.udp(dns.message.make_query("web.service.quorate", "A"), host, TIMEOUT, int(port)).answer

    assert not resolved()
    as_root(member, "role grant-service quorate-edge discover web")
    until("DNS has the edge node's rights", resolved)

    # Only the edge node knows this name.
    page = {"Host": "edge.test", "Origin": "http://edge.test"}
    form = json.dumps({"user": "shop", "password": PASSWORD, "cookie": True})
    status, headers, _ = request(node.client, "POST", "/v1/login", form, page)
    assert status == 200
    cookie = {"Cookie": headers["Set-Cookie"].split(";")[0]}
    assert request(node.client, "GET", "/v1/services/web", None, page | cookie)[0] == 200
    assert request(node.client, "POST", "/v1/login", form, page | {"Origin": "http://other.test"})[0] == 403
    assert request(node.client, "POST", "/v1/login", form, {"Host": "other.test"})[0] == 421


def test_a_member_that_hangs_is_noticed_and_errors_have_the_form_of_their_protocol(servers):
    member = servers.start("serve", *FLAGS)
    node = edge(servers, member, *CONSUL)
    consul = node.ready()["consul"][0]
    node.quorate("persistent", "add", "db", "10.0.0.1:5432")

    def health():
        status, headers, text = request(consul, "GET", "/v1/health/service/db")
        return status == 200 and json.loads(text) and (headers["X-Consul-KnownLeader"], headers["X-Consul-LastContact"])

    until("it is listed", lambda: health() == ("true", "0"))
    with watch_socket(node) as socket:
        member.pause()
        status, text = node.http("/v3/kv/put", PUT)
        assert (status, json.loads(text)["code"]) == (503, 14)
        with pytest.raises(ConnectionClosed):
            socket.recv(TIMEOUT)
    _, age = until("it is stale", lambda: (now := health()) and now[0] == "false" and now)
    assert int(age) > 0
    status, text = fetch(f"http://{consul}/v1/kv/a")
    assert status == 500 and re.match("unavailable: .*cannot reach a member", text)
    member.process.send_signal(signal.SIGCONT)
    until("it is current", lambda: health() == ("true", "0"))
    etcdctl(node, "put", "a", "1")
