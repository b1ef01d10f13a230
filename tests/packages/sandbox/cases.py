"""A user's suite in the sandbox, which test_wheels.py runs. Nothing here waits after a call of the sandbox."""

import asyncio
import os
import threading
from queue import SimpleQueue

import pytest
import quorate

REAL = os.environ["REAL_CLUSTER"]
client = quorate.Client(
    f"https://{REAL}",
    backup_endpoints=REAL,
    tls_ca="missing.pem",
    user="shop",
    password_file="missing",
    cache_dir="real-cache",
    static_instances={"pricing": [quorate.Instance(REAL)]},
)
async_client = quorate.AsyncClient()
idle = quorate.Client(REAL)
client.put("flags/color", "red")
flags = client.config("flags")
closed_flags = client.config("flags")
closed_flags.close()
queue = client.queue("jobs")
registration = client.register("web", REAL)
leadership = client.election("scheduler", ttl=600).campaign("me")
leaked = []


def addresses(service):
    return [instance.address for instance in client.discover(service).instances]


@pytest.fixture(scope="module")
def yearly():
    """The times of a schedule that outlives each test."""
    schedule, times = client.schedule("yearly", "0 0 1 1 *"), []

    def job(run):
        if run.scheduled.year == 2000:
            raise ValueError("too early")
        times.append(run.scheduled)

    threading.Thread(target=schedule.run, args=[job], daemon=True).start()
    yield times
    schedule.stop()


@pytest.fixture(scope="module")
def collectors():
    """A group that outlives each test. Each owner appends to the checkpoint."""
    group = client.partitions("collectors", count=2)

    def job(partition):
        partition.wait_stopping()
        partition.save((partition.checkpoint or b"") + b"+")

    worker = threading.Thread(target=group.run, args=[job], daemon=True)
    worker.start()
    yield
    group.stop()
    worker.join()


def test_every_client_sees_a_cut_and_its_end(quorate_sandbox):
    client.discover("web")
    for change, *states in (
        (quorate_sandbox.cut, "disconnected", "stale"),
        (quorate_sandbox.restore, "connected", "live"),
    ):
        change()
        for each in (client, async_client, idle):
            assert [each.connection_state, client.service("web").view.freshness.state] == states
    assert flags.freshness.state == "live"


@pytest.mark.parametrize("ends_cut", [False, True, False])
def test_a_test_gets_the_state_of_the_import(quorate_sandbox, ends_cut):
    assert dict(flags.snapshot()) == {"color": b"red"}
    assert (addresses("web"), addresses("pricing"), addresses("leaked")) == ([REAL], [], [])
    assert all(guard.is_lost for guard in leaked) and not leadership.is_lost
    queue.put("first")
    with queue.claim(timeout=0) as claim:
        assert claim.value == b"first"

    queue.put("left over")
    leaked.append(client.try_lock("ledger"))
    client.put("flags/color", "blue")
    client.put("flags/size", "9")
    client.register("leaked", REAL)
    quorate_sandbox.stub("pricing", REAL)
    if ends_cut:
        quorate_sandbox.cut()
        with pytest.raises(RuntimeError, match="during a cut"):
            quorate_sandbox.take_away("ledger")


def test_a_stub_replaces_the_last_in_each_namespace(quorate_sandbox):
    for port in (1, 2):
        quorate_sandbox.stub("pricing", port)
        for each, namespace in ((client, "default"), (async_client, "shop")):
            view = each.service("pricing").view
            assert (view.namespace, len(view.instances)) == (namespace, 1)
            with each.pick("pricing") as pick:
                assert pick.address == f"127.0.0.1:{port}"


def test_each_kind_of_guard_is_taken_away(quorate_sandbox):
    for guard in (
        client.try_lock("lock"),
        client.try_lock("reader", shared=True),
        client.semaphore("permit", 2).acquire(),
        client.election("leader").campaign("me"),
    ):
        assert not guard.is_lost
        quorate_sandbox.take_away(guard.name)
        assert guard.is_lost and guard.lost.is_set()


def test_an_async_leader_is_cancelled_and_leads_again(quorate_sandbox):
    turns = []

    async def lead(leadership):
        turns.append(leadership.token)
        if len(turns) == 1:
            quorate_sandbox.take_away("billing")
            await asyncio.Event().wait()

    asyncio.run(async_client.election("billing").run(lead))
    assert len(turns) == 2


@pytest.mark.parametrize("again", range(2))
def test_a_schedule_is_fired_again_after_a_reset(quorate_sandbox, yearly, again):
    first, second = quorate_sandbox.fire("yearly"), quorate_sandbox.fire("yearly")
    assert yearly[-2:] == [first, second] and second == first.replace(year=first.year + 1)
    with pytest.raises(RuntimeError, match="ValueError: too early"):
        quorate_sandbox.fire("yearly", first.replace(year=2000))


@pytest.mark.parametrize("ends_taken", [False, True, False])
def test_a_partition_is_taken_and_given_again_after_a_reset(quorate_sandbox, collectors, ends_taken):
    for given, taken in (None, b"+"), (None, b"++"), ("line 7", b"line 7+"):
        quorate_sandbox.give("collectors", 1, given)
        assert quorate_sandbox.take("collectors", "1") == taken
    if not ends_taken:
        quorate_sandbox.give("collectors", 1)


def test_a_reset_restarts_a_partition_whose_checkpoint_it_undoes(quorate_sandbox):
    group, started = client.partitions("shards", count=1), SimpleQueue()

    def job(partition):
        started.put(partition)
        partition.wait_stopping()

    threading.Thread(target=group.run, args=[job], daemon=True).start()
    first = started.get(timeout=30)
    quorate_sandbox.checkpoint()
    first.save("of the test")
    quorate_sandbox.reset()
    assert first.stopping
    assert started.get(timeout=30).checkpoint is None
    group.stop()


def test_a_drain_skips_delays_and_reports_dead_letters(quorate_sandbox):
    mails, sent = client.queue("mails"), []

    def send(claim):
        return claim.reject("no address") if claim.value == b"bad" else sent.append(claim.value)

    threading.Thread(target=mails.run, args=[send], daemon=True).start()
    mails.put_all(["now", quorate.NewItem("tomorrow", delay=86_400)])
    quorate_sandbox.drain("mails")
    assert sorted(sent) == [b"now", b"tomorrow"]
    mails.put("bad")
    with pytest.raises(RuntimeError, match="has failed: no address"):
        quorate_sandbox.drain("mails")
    mails.stop()


def test_a_guard_that_nobody_holds_is_an_error(quorate_sandbox, monkeypatch):
    monkeypatch.setattr(quorate_sandbox, "timeout", 0)
    with pytest.raises(TimeoutError, match="named 'typo'"):
        quorate_sandbox.take_away("typo")


def test_a_throwaway_server_stays_separate(quorate_client):
    assert quorate_client.get("flags/color") is None
    quorate_client.register("web", REAL)


def test_restoring_does_not_get_slower_with_each_cut(quorate_sandbox, monkeypatch):
    """A backoff that kept doubling would reach 30 s."""
    monkeypatch.setattr(quorate_sandbox, "timeout", 10)
    quorate_sandbox.stub("pricing", 1)
    for _ in range(12):
        quorate_sandbox.cut()
        quorate_sandbox.restore()
    assert client.discover("pricing").freshness.state == "live"


@pytest.mark.parametrize("attempt", range(2))
def test_a_document_is_published_and_forgotten(quorate_sandbox, attempt):
    with pytest.raises(quorate.NotFoundError):
        client.config(".env", document=True)
    quorate_sandbox.publish("base.env", "POOL=4")
    quorate_sandbox.publish(".env", "LIMIT=1", "--inherit", "base.env")
    with client.config(".env", document=True, validator=lambda values: int(values["LIMIT"])) as config:
        quorate_sandbox.publish(".env", f"LIMIT={2 + attempt}")
        assert (config["POOL"], int(config["LIMIT"])) == (b"4", 2 + attempt)
        quorate_sandbox.publish(".env", "LIMIT=7x")
        assert config.rejection
    with pytest.raises(ValueError, match="line 1"):
        quorate_sandbox.publish(".env", "LIMIT 1")


def test_a_reset_restores_a_document_of_the_checkpoint(quorate_sandbox):
    quorate_sandbox.publish("shop/kept.yaml", "limit: 1")
    quorate_sandbox.checkpoint()
    with client.config("shop/kept.yaml", document=True) as config:
        quorate_sandbox.publish("shop/kept.yaml", "limit: 2")
        quorate_sandbox.reset()
        assert config["limit"] == b"1"
