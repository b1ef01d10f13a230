"""An address that leads to a new, unrelated cluster splits neither the members nor their clients."""

import json
import shutil
import signal

import pytest
import quorate
from edge_support import FLAGS, PASSWORD, edge, enable_auth, expect
from servers import TIMEOUT, until


def wipe(server):
    server.kill()
    shutil.rmtree(server.data)


def identified(servers, member):
    """Waits until a new cluster has its installation, and returns the edge node that has seen it."""
    state = servers.directory / f"{member.name}.state"
    node = edge(servers, member, "--state-file", state)
    until("there is an installation", lambda: json.loads(state.read_text())["epoch"], ignoring=OSError)
    return node


def connect(*nodes):
    return quorate.Client([node.client for node in nodes], request_timeout=TIMEOUT)


def stored(server, key):
    return server.quorate("get", key, check=False).stdout.strip()


@pytest.mark.parametrize("has_same_ids", [False, True])
def test_an_emptied_first_member_stops_unless_its_new_cluster_is_wanted(servers, has_same_ids):
    first = servers.member("serve")
    if has_same_ids:
        first.command += ["--initial-cluster", f"{first.name}={first.peer_url}"]
    first.start().wait()
    second = servers.member("serve", "--join", first.peer).start().wait()
    wipe(first)
    if not has_same_ids:
        # The server does not recognize this spelling of loopback, so it expects calls from other machines.
        first.command += ["--advertise-peer", first.peer.replace("127.0.0.1", "127.1")]
    assert first.start().process.wait(TIMEOUT) == 4
    assert has_same_ids or first.output().count("ready to serve") == 1

    second.pause()
    assert first.start().process.wait(TIMEOUT) == 4
    assert first.output().count("still calls its member") == 2

    first.command.append("--force-new-cluster")
    first.start().wait().quorate("put", "key", "wanted")
    first.stop()
    first.command.pop()
    first.start().wait()
    second.process.send_signal(signal.SIGCONT)
    first.until("the old member is rejected", lambda: "rejected by a peer" in second.output())
    assert stored(first, "key") == "wanted"


def test_a_client_uses_another_installation_only_while_its_own_is_down(servers):
    own, other = (servers.start("serve", *FLAGS) for _ in range(2))
    own_edge, other_edge = (identified(servers, one) for one in (own, other))
    for _ in range(8):
        with connect(own, own_edge, other_edge) as client:
            client.put("key", "own")
    assert not stored(other, "key")

    other.kill()
    with connect(own, other) as client, client.register("shop", "127.0.0.1:1"):
        other.start().wait()
        assert len({one.cluster_id for one in client.server_status()} - {0}) == 2
        own_edge.kill()
        own.kill()
        assert client.get("key") is None
        expect(other, "shop", "127.0.0.1:1")
        own.start().wait()
        until("the client is back", lambda: client.get("key"))
        expect(own, "shop", "127.0.0.1:1")


def test_a_client_outlasts_a_strangers_rejection_and_follows_a_wiped_server(servers, tmp_path):
    own, other = (servers.start("serve", *FLAGS) for _ in range(2))
    for one in (own, other):
        identified(servers, one).kill()
    enable_auth(other, tmp_path)
    other.kill()
    other.command[other.command.index(other.client)] = own.client
    with (
        quorate.Client(own.client, request_timeout=3, user="shop", password=PASSWORD) as client,
        client.register("shop", "127.0.0.1:1"),
    ):
        own.kill()
        other.start().wait(quorum=False)
        with pytest.raises((quorate.UnavailableError, TimeoutError)):
            client.get("key")
        other.kill()
        wipe(own)
        own.start().wait()
        until("the wiped server is used", lambda: client.get("key") is None, ignoring=quorate.QuorateError)
        expect(own, "shop", "127.0.0.1:1")
