"""SDK clients and edge nodes leave a silent member together, and stay with one that is only slow or alone."""

import contextlib
import logging
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate
from edge_support import FLAGS, edge, upstream
from servers import TIMEOUT, until
from tcp_proxy import proxy

SILENT = "the server has gone silent"


def connect(endpoints):
    """No timeout moves this client."""
    return quorate.Client(endpoints, request_timeout=10 * TIMEOUT, connect_timeout=10 * TIMEOUT)


def moves(caplog):
    return sum("server is silent" in record.getMessage() for record in caplog.records)


@contextlib.contextmanager
def waiting(client, other):
    """The client waits for a lock, a key and a service, and must see each when `other` provides it at the end."""
    with ThreadPoolExecutor(1) as pool, client.watch("key") as watch:
        held, waiter = other.lock("lock").acquire(), pool.submit(client.lock("lock").acquire)
        until("the waiter is in line", lambda: other.range("lock/").count == 2)
        assert not client.discover("shop").instances
        yield
        held.unlock()
        assert waiter.result(TIMEOUT).token > held.token
        until("the key is written", lambda: other.put("key", "value"), ignoring=quorate.UnavailableError)
        assert watch.next(TIMEOUT)
        with other.register("shop", "10.0.0.1:80"):
            until("the instance is seen", lambda: client.discover("shop").instances)


@pytest.mark.parametrize("addresses", ["two", "a load balancer's"])
def test_clients_leave_a_silent_member(servers, caplog, addresses):
    caplog.set_level(logging.INFO, logger="quorate")
    first, second, _ = servers.cluster("serve", 3, *FLAGS)
    later, backend = servers.address(), [first.client]
    with contextlib.ExitStack() as stack:
        balancer = stack.enter_context(proxy(lambda: backend[0]))
        endpoints = f"{first.client},{later}" if addresses == "two" else balancer
        writer, reader, waiter = clients = [stack.enter_context(connect(endpoints)) for _ in range(3)]
        for client in clients:
            client.get("key")
        with waiting(waiter, stack.enter_context(connect(second.client))):
            first.pause()
            stack.enter_context(proxy(second.client, later))
            backend[0] = second.client
            with ThreadPoolExecutor(1) as pool:
                read = pool.submit(reader.get, "key")
                with pytest.raises(quorate.UnavailableError, match=f"{SILENT}; the outcome is unknown"):
                    writer.put("plain", "value")
                assert read.result() is None
            # The waiter has made no call.
            until("each client has moved", lambda: moves(caplog) >= 3)
        assert writer.get("plain") is None


def test_a_new_clients_write_passes_a_silent_member(servers, caplog):
    def has_moved():
        with connect(f"{first.client},{second.client}") as client:
            client.put("key", "value")
        return moves(caplog)

    caplog.set_level(logging.INFO, logger="quorate")
    first, second, _ = servers.cluster("serve", 3, *FLAGS)
    first.pause()
    with connect(second.client) as other:
        other.get("key")
    until("a client has tried the silent member first", has_moved)


def test_a_write_outlasts_the_pause_of_its_only_server(servers):
    server = servers.start("serve")
    with proxy(server.client) as alias, connect(f"{server.client},{alias}") as client, ThreadPoolExecutor(1) as pool:
        client.get("key")
        server.pause()
        put = pool.submit(client.put, "key", "value")
        time.sleep(2)
        server.process.send_signal(signal.SIGCONT)
        put.result()


def test_an_edge_node_leaves_a_silent_member_with_all_that_it_forwards(servers):
    members = servers.cluster("serve", 3, *FLAGS)
    node = edge(servers, members[0])
    silent = upstream(node, members)
    other = next(member for member in members if member is not silent)
    with connect(node.client) as client, connect(other.client) as direct, waiting(client, direct):
        silent.pause()
        with pytest.raises(quorate.UnavailableError, match="lost its connection to the member"):
            client.put("plain", "value")
        assert "the member has gone silent" in node.output()
