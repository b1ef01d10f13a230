"""Python's etcd3, unmodified, against the member of three that QUORATE_FOREIGN_ENDPOINT names."""

import io
import os
import queue
import uuid

import etcd3
import pytest

PATIENCE = 60


@pytest.fixture
def client():
    host, port = os.environ["QUORATE_FOREIGN_ENDPOINT"].split(":")
    with etcd3.client(host, port, timeout=PATIENCE, grpc_options=[("grpc.enable_http_proxy", 0)]) as opened:
        yield opened


@pytest.fixture
def key():
    return uuid.uuid4().hex


def test_keys_are_put_read_and_deleted(client, key):
    for name in "abc":
        client.put(f"{key}/{name}", name)
    assert [value for value, _ in client.get_prefix(key, sort_order="descend")] == [b"c", b"b", b"a"]
    assert client.put(f"{key}/a", "new", prev_kv=True).prev_kv.value == b"a"
    assert client.delete_prefix(key).deleted == 3
    assert client.get(f"{key}/a") == (None, None)


def test_transactions_compare_and_swap(client, key):
    assert client.put_if_not_exists(key, "one")
    assert not client.put_if_not_exists(key, "two")
    assert not client.replace(key, "two", "three")
    assert client.replace(key, "one", "three")
    value, about = client.get(key)
    assert (value, about.version) == (b"three", 2)


def test_a_watch_sees_the_past_and_what_follows(client, key):
    revision = client.put(key, "past").header.revision
    answers = queue.Queue()
    watch = client.add_watch_callback(key, answers.put, start_revision=revision, prev_kv=True)
    assert [event.value for event in answers.get(timeout=PATIENCE).events] == [b"past"]
    client.delete(key)
    (event,) = answers.get(timeout=PATIENCE).events
    assert isinstance(event, etcd3.events.DeleteEvent) and event.prev_value == b"past"
    client.cancel_watch(watch)


def test_a_lease_is_renewed_and_takes_its_keys_with_it(client, key):
    lease = client.lease(600)
    client.put(key, "v", lease=lease)
    assert [answer.TTL for answer in lease.refresh()] == [600]
    assert (lease.granted_ttl, list(lease.keys)) == (600, [key.encode()])
    lease.revoke()
    assert client.get(key) == (None, None)


def test_a_lock_is_held_and_released(client, key):
    with client.lock(key) as lock:
        assert lock.is_acquired()
        assert not client.put_if_not_exists(lock.key, "another")
    assert not lock.is_acquired()


def test_the_cluster_shows_itself_and_is_saved(client):
    members = [member.id for member in client.members]
    assert len(members) == 3 and client.status().leader.id in members
    assert list(client.list_alarms()) == []
    saved = io.BytesIO()
    client.snapshot(saved)
    assert saved.tell() % 512 == 32
