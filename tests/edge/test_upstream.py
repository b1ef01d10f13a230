"""An edge node whose upstream fails, or that has none."""

import signal
import ssl
import time

import pytest
import quorate
from edge_support import FLAGS, Edge, edge, upstream
from servers import fetch
from test_forward_sharing import Stream, rpc
from test_secure import Cluster


def test_it_tries_every_advertised_address_and_renewals_move_with_it(servers):
    members = [servers.member("serve", *FLAGS) for _ in range(3)]
    initial = ",".join(f"{one.name}={one.peer_url}" for one in members)
    for one in members:
        one.command += ["--initial-cluster", initial, "--advertise-client", f"{one.url},http://{servers.address()}"]
        one.start()
    node = edge(servers, [one.wait() for one in members][0])
    assert node.http("/v3/lease/grant", '{"ID": 7, "TTL": 10}')[0] == 200
    renewals = Stream(node, "Lease/LeaseKeepAlive", rpc.LeaseKeepAliveResponse)
    servers.callback(renewals.close)
    assert renewals.send(rpc.LeaseKeepAliveRequest(ID=7)).next().TTL == 10

    paused = upstream(node, members)
    paused.pause()
    began = time.monotonic()
    assert renewals.send(rpc.LeaseKeepAliveRequest(ID=7)).next().TTL == 10
    # Clients renew after a third of the TTL.
    assert time.monotonic() - began < 10 * 2 / 3
    assert upstream(node, members) is not paused


def test_its_probes_respond_before_it_has_joined(servers):
    cluster, metrics = Cluster(servers), servers.address()
    token = cluster.run("token create --role edge")
    cluster.first.pause()
    plain = Edge(servers, servers.address(), "--listen-metrics-urls", f"http://{metrics}").start()
    secure = cluster.edge(token)
    verifying, secure.context = secure.context, ssl.create_default_context()
    secure.context.check_hostname, secure.context.verify_mode = False, ssl.CERT_NONE
    for node in plain, secure:
        node.until("it is alive", lambda node=node: node.http("/livez")[0] == 200)
        assert node.http("/readyz")[0] == node.http("/v1/services/web")[0] == 503
        assert "\nquorate_edge_connected 0\n" in node.http("/metrics")[1]
        assert not node.ready_file.exists()
    assert fetch(f"http://{metrics}/readyz")[0] == 503
    assert plain.stop() == 0
    client = quorate.Client(secure.client, credentials=cluster.root, request_timeout=1)
    with client, pytest.raises((quorate.UnavailableError, quorate.QuorateTimeoutError)):
        client.get("key")

    cluster.first.process.send_signal(signal.SIGCONT)
    assert secure.wait().http("/readyz", context=verifying)[0] == 200
