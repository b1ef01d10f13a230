"""The host, process and time held of a lock's holder, in `quorate locks` and the HTTP API."""

import json
import os
import socket
import sys
import time
from pathlib import Path

import grpc
import pytest
import quorate
from edge_protocol import field, fields, varint
from edge_support import FLAGS, PASSWORD, as_root, edge, enable_auth, token
from servers import QUORATE, TIMEOUT, until

HOST = socket.gethostname()
THIS_PROCESS = (HOST, os.getpid(), Path(sys.executable).resolve().name)


def rows(server, *name):
    return json.loads(server.quorate("locks", *name, "--output", "json").stdout)


def process(row):
    return row["host"], row["pid"], row["program"]


def holder(server, name):
    """The first row of a lock, once it has a process. The HTTP API must agree."""
    row = until("the holder is named", lambda: (row := rows(server, name)[0])["host"] and row)
    shown = json.loads(server.http(f"/v1/lock?name={name}")[1])["contenders"][0]["process"]
    assert process(shown) == process(row)
    return row


def test_every_kind_of_holder_is_named_and_its_wait_does_not_count(servers):
    server = servers.start("serve")
    with quorate.Client(server.url) as client:
        with client.lock("job"), client.lock("shared", shared=True), client.semaphore("permit", 2):
            waiter = servers.spawn("waiter", QUORATE, "--endpoints", server.url, "lock", "job", "--", "sleep", "600")
            waiter.until("it queues", lambda: len(rows(server, "job")) == 2)
            with client.election("leader").campaign("value"):
                for name in ("job", "shared", "permit", "leader"):
                    assert process(holder(server, name)) == THIS_PROCESS
                assert [row["value"] for row in rows(server)] == [None, None, "value", None, None]
                until("the waiter has waited", lambda: holder(server, "leader")["held_seconds"] >= 1)
            assert process(rows(server, "job")[1]) == (None, None, None)
            released = time.monotonic()
        row = holder(server, "job")
        assert process(row) == (HOST, waiter.process.pid, "quorate")
        assert row["held_seconds"] <= time.monotonic() - released


def test_every_node_names_the_holder_also_after_the_leader_has_stopped(servers):
    members = servers.cluster("serve", 3, *FLAGS)
    *followers, leader = sorted(members, key=lambda member: "\netcd_server_is_leader 1" in member.http("/metrics")[1])
    node = edge(servers, followers[0])
    distant, near = (servers.enter_context(quorate.Client(one.url)) for one in (node, followers[0]))
    with distant.lock("distant", ttl=600), near.lock("near", ttl=600):
        granted = time.monotonic()
        for server in (*members, node):
            assert process(holder(server, "distant")) == process(holder(server, "near")) == THIS_PROCESS
        leader.stop()
        for server, name in zip(followers, ("distant", "near"), strict=True):
            assert process(holder(server, name)) == THIS_PROCESS
        until("the time held is back", lambda: holder(node, "near")["held_seconds"] > time.monotonic() - granted - 2)


def test_announcements_need_the_keys_rights_and_are_bounded(servers):
    server = servers.start("serve", *FLAGS)
    enable_auth(server, servers.directory, owner="discover web", reader="discover web")
    as_root(server, "role grant-permission owner readwrite job/ --prefix")
    as_root(server, "role grant-permission reader read job/ --prefix")
    channel = servers.enter_context(grpc.insecure_channel(server.client, [("grpc.enable_http_proxy", 0)]))
    client = servers.enter_context(quorate.Client(server.url, user="owner", password=PASSWORD))

    def call(user, method, request):
        rpc = channel.unary_unary(f"/quorate.v1.Holders/{method}")
        return rpc(request, timeout=TIMEOUT, metadata=[("token", token(server, user))])

    def host(key, user="reader"):
        found = fields(call(user, "GetHolder", field(1, key.encode())))
        return fields(found[1])[3].decode() if found else None

    with client.lock("job"):
        until("it is named", lambda: HOST in as_root(server, "locks").stdout)

    # Two locks with one lease, as etcd's clients take them.
    lease = client.lease(600)
    key, other = f"job/a/{lease.id:x}", f"job/b/{lease.id:x}"
    for one in (key, other):
        client.put(one, "", lease=lease)
    created = json.loads(as_root(server, "locks job/a --output json").stdout)[0]["token"]
    name = "\x1b[2J\n" + "é" * 1000
    announcement = field(1, field(1, lease.id) + varint(2 << 3) + varint(created) + field(3, name.encode()))
    call("reader", "AnnounceHolders", announcement)
    assert host(key) is None
    call("owner", "AnnounceHolders", announcement)
    assert (host(key), host(other)) == (name[:64], None)
    assert "\x1b" not in as_root(server, "locks").stdout
    with pytest.raises(grpc.RpcError, match="PERMISSION_DENIED"):
        host(key, user="edge")
    with pytest.raises(grpc.RpcError, match="at most 256"):
        call("owner", "AnnounceHolders", announcement * 257)
