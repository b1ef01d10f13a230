"""etcd's Go recipes beside the SDK's, on etcd and on Quorate: "Mixing with Go" in docs/reference/recipes.md."""

import json
import queue
import subprocess
import threading
from concurrent import futures

import pytest
import quorate
from servers import ETCD_DIR, TIMEOUT, run, until

GO = ETCD_DIR / "go-recipes"
#: How long a Go program must stay silent to count as blocked. A slow machine can only make such a check pass.
QUIET = 0.3
#: The SDK's queues need Quorate as their server.
on_quorate = pytest.mark.parametrize("server", ["serve"], indirect=True)


class Go:
    """A running command of the Go program."""

    def __init__(self, *command):
        self.process = subprocess.Popen(
            list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self.lines = queue.SimpleQueue()
        self.reader = threading.Thread(target=lambda: [self.lines.put(line.strip()) for line in self.process.stdout])
        self.reader.start()

    def prints(self, line):
        assert self.lines.get(timeout=TIMEOUT) == line
        return self

    def is_blocked(self):
        with pytest.raises(queue.Empty):
            self.lines.get(timeout=QUIET)

    def release(self):
        self.process.stdin.close()
        return self

    def kill(self):
        with self.process:
            self.process.kill()
            self.reader.join()


@pytest.fixture(scope="module", params=["etcd", "serve"])
def server(request, module_servers):
    return module_servers.start(request.param)


@pytest.fixture
def pool():
    with futures.ThreadPoolExecutor() as threads:
        yield threads


@pytest.fixture
def client(server, pool):
    """Closed before the pool, which ends the calls that still wait there."""
    with quorate.Client(server.client) as client:
        yield client


@pytest.fixture
def name(request):
    return f"{request.node.name}/jobs"


@pytest.fixture
def go(server):
    """Runs a command of the Go program to its end, and returns its lines."""
    return lambda *line: run(GO, server.client, *line).stdout.splitlines()


@pytest.fixture
def start_go(server, servers):
    def start(*line):
        program = Go(GO, server.client, *line)
        servers.callback(program.kill)
        return program

    return start


def keys(client, prefix):
    return [record.key for record in client.range(prefix).kvs]


def until_keys(client, prefix, count):
    until(f"{prefix} has {count} keys", lambda: len(keys(client, prefix)) == count)


def drain(jobs):
    values = []
    while jobs.status().ready:
        with jobs.claim(timeout=TIMEOUT) as claim:
            values.append(claim.value.decode())
    return values


def is_free(lock):
    try:
        with lock:
            return True
    except quorate.QuorateTimeoutError:
        return False


@on_quorate
def test_producers_of_both_kinds_keep_one_order(client, go, name):
    jobs = client.queue(name)
    go("enqueue", name, "1")
    jobs.put("2")
    go("enqueue", name, "3", "4")
    jobs.put("5", name="named/item", idempotency_key="five")
    assert drain(jobs) == list("12345")
    assert keys(client, name) == []


@on_quorate
def test_producers_of_both_kinds_keep_one_order_of_priorities(client, go, name):
    jobs = client.queue(name)
    go("enqueue-priority", name, 65535, "6")
    jobs.put("2", priority=7, name="named/item")
    go("enqueue-priority", name, 7, "3")
    jobs.put("4", priority=7)
    jobs.put("5", priority=300)
    go("enqueue-priority", name, 0, "1")
    assert drain(jobs) == list("123456")


@pytest.mark.parametrize("priority", [False, True])
@on_quorate
def test_a_waiting_consumer_is_woken_by_a_go_producer(client, go, pool, name, priority):
    jobs = client.queue(name)
    claimed = pool.submit(jobs.claim)
    until("the consumer waits", lambda: jobs.status().waiting)
    go(*(["enqueue-priority", name, 1] if priority else ["enqueue", name]), "from go")
    with claimed.result(TIMEOUT) as claim:
        assert claim.value == b"from go"


@on_quorate
def test_consumers_of_both_kinds_never_share_an_item(client, go, pool, name):
    jobs = client.queue(name)
    go("enqueue", name, *range(200))

    def take(count):
        for _ in range(count):
            with jobs.claim(timeout=TIMEOUT) as claim:
                yield claim.value.decode()

    parts = [pool.submit(go, "dequeue", name, 50) for _ in range(2)] + [pool.submit(list, take(50)) for _ in range(2)]
    assert sorted(int(value) for part in parts for value in part.result(TIMEOUT)) == list(range(200))


@on_quorate
def test_go_consumers_see_no_item_of_the_sdk(client, start_go, name):
    jobs = client.queue(name)
    jobs.put("item")
    claim = jobs.claim()
    consumer = start_go("dequeue", name, 1)
    consumer.is_blocked()
    claim.release()
    consumer.is_blocked()
    assert drain(jobs) == ["item"]


@on_quorate
def test_go_consumers_ignore_conditions(client, go, name):
    jobs = client.queue(name, opens_on_release=True)
    go("enqueue", name, "early")
    assert not jobs.status().open
    assert go("dequeue", name, 1) == ["early"]


@on_quorate
def test_go_items_count_towards_an_opening_size(client, go, name):
    jobs = client.queue(name, opens_at_size=2)
    jobs.put("1")
    go("enqueue", name, "2")
    assert drain(jobs) == ["1", "2"]


@pytest.mark.parametrize("suffix", ["2", "/urgent"])
@on_quorate
def test_only_go_consumers_take_the_items_of_a_longer_name(client, go, name, suffix):
    go("enqueue", name + suffix, "other")
    with pytest.raises(quorate.QuorateTimeoutError):
        client.queue(name).claim(timeout=0)
    assert go("dequeue", name, 1) == ["other"]


def test_a_barrier_of_go_blocks_the_sdk(client, go, pool, name):
    barrier = client.barrier(name)
    go("hold", name)
    with pytest.raises(quorate.QuorateTimeoutError):
        barrier.wait(timeout=0)
    with pytest.raises(quorate.ConflictError):
        barrier.hold()
    passed = pool.submit(barrier.wait)
    go("release", name)
    passed.result(TIMEOUT)
    go("hold", name)
    assert barrier.remove()


def test_a_barrier_of_the_sdk_blocks_go(client, go, start_go, name):
    barrier = client.barrier(name)
    with barrier.hold():
        start_go("hold", name).prints("key already exists")
        waiter = start_go("wait", name).prints("waiting")
        waiter.is_blocked()
    waiter.prints("passed")

    barrier.set()
    waiter = start_go("wait", name).prints("waiting")
    waiter.is_blocked()
    go("release", name)
    waiter.prints("passed")


@pytest.mark.parametrize("last_to_leave", range(3))
@pytest.mark.parametrize("arrivals", ["go go sdk", "go sdk go", "sdk go go", "sdk sdk go", "go sdk sdk"])
def test_a_round_of_a_double_barrier_mixes(client, start_go, pool, name, arrivals, last_to_leave):
    members = []
    for kind in arrivals.split():
        until_keys(client, f"{name}/waiters/", len(members))
        members.append(
            start_go("enter", name, 3) if kind == "go" else pool.submit(client.double_barrier(name, 3).enter)
        )
    members = [one.prints("acquired") if isinstance(one, Go) else one.result(TIMEOUT) for one in members]

    def leave(member):
        if isinstance(member, Go):
            return pool.submit(member.release().prints, "released")
        return pool.submit(member.leave)

    last = members.pop(last_to_leave)
    leaving = [leave(member) for member in members]
    for left in leaving:
        with pytest.raises(futures.TimeoutError):
            left.result(QUIET / 2)
    for left in [*leaving, leave(last)]:
        left.result(TIMEOUT)
    assert keys(client, name) == []


def test_extra_participants_do_not_mix(client, start_go, pool, name):
    barrier = client.double_barrier(name, 2)
    member = start_go("enter", name, 2)
    participant = barrier.enter()
    member.prints("acquired")
    start_go("enter", name, 2).prints("too many clients")

    # It waits for the next round, and Go's member takes it for one of its own.
    pool.submit(barrier.enter)
    until_keys(client, f"{name}/waiters/", 3)
    pool.submit(participant.leave)
    until_keys(client, f"{name}/waiters/", 2)
    member.release().is_blocked()


SDK_LOCKS = {
    "lock": lambda client, name: client.lock(name, timeout=0),
    "shared": lambda client, name: client.lock(name, timeout=0, shared=True),
    "permit": lambda client, name: client.semaphore(name, 2, timeout=0),
}
GO_LOCKS = ["mutex", "write-lock", "read-lock"]


@pytest.mark.parametrize("sdk", SDK_LOCKS)
@pytest.mark.parametrize("holder", GO_LOCKS)
def test_the_sdk_waits_for_every_lock_of_go_unless_both_read(client, start_go, name, holder, sdk):
    program = start_go(holder, name).prints("acquired")
    assert is_free(SDK_LOCKS[sdk](client, name)) == ((holder, sdk) == ("read-lock", "shared"))
    program.release().prints("released")
    assert is_free(SDK_LOCKS[sdk](client, name))


@pytest.mark.parametrize("sdk", SDK_LOCKS)
@pytest.mark.parametrize("waiter", ["mutex", "write-lock"])
def test_go_writers_wait_for_every_lock_of_the_sdk(client, start_go, name, waiter, sdk):
    with SDK_LOCKS[sdk](client, name):
        program = start_go(waiter, name)
        until_keys(client, f"{name}/", 2)
        program.is_blocked()
        assert not is_free(SDK_LOCKS[sdk](client, name))
    program.prints("acquired")


@pytest.mark.parametrize("sdk", SDK_LOCKS)
def test_go_readers_wait_for_no_lock_of_the_sdk(client, start_go, name, sdk):
    with SDK_LOCKS[sdk](client, name):
        start_go("read-lock", name).prints("acquired")


def test_the_benchmark_drains_its_queue(client, go):
    [result] = map(json.loads, go("bench", 4, 50))
    assert (result["consumers"], result["items"]) == (4, 50)
    assert result["items_per_second"] == pytest.approx(50 / result["seconds"])
    assert keys(client, "bench/") == []
