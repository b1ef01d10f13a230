"""`partitions.run`, on threads and as tasks."""

import asyncio
import inspect
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue

import httpx
import pytest
import quorate
import quorate.httpx
from http_support import Provider, response, stack  # noqa: F401
from servers import TIMEOUT, until


async def result(value):
    return await value if inspect.isawaitable(value) else value


def wait(value):
    return asyncio.run(result(value))


class Workers:
    """Runs groups in the background, each with its own client. A job is async, and serves both kinds of client."""

    def __init__(self, kind, server, name, pool):
        self.kind, self.server, self.name, self.pool, self.clients = kind, server, name, pool, []
        #: The partitions whose `hold` is running, by name, each with its worker's label.
        self.held = {}

    def group(self, **options):
        self.clients.append(self.kind(self.server.client))
        return self.clients[-1].partitions(self.name, **options)

    def run(self, group, job):
        if self.kind is quorate.Client:
            return self.pool.submit(group.run, lambda partition: asyncio.run(job(partition)))
        return self.pool.submit(asyncio.run, group.run(job))

    def hold(self, label):
        """A job that works until it is asked to stop, and then saves `label`."""

        async def job(partition):
            self.held[partition.name] = label, partition
            try:
                await result(partition.wait_stopping())
                await result(partition.save(label))
            finally:
                del self.held[partition.name]

        return job

    def settled(self, *labels):
        """Waits until the partitions are held by these workers, one label for each."""
        until(f"the owners are {labels}", lambda: sorted(each[0] for each in self.held.copy().values()) == list(labels))
        return self.held.copy()


@pytest.fixture(params=[quorate.Client, quorate.AsyncClient], ids=["threads", "asyncio"])
def workers(request, server, name):
    with ThreadPoolExecutor(4) as pool:
        workers = Workers(request.param, server, name, pool)
        yield workers
        for client in workers.clients:
            wait(client.close())


def test_a_handover_passes_the_checkpoint_on(workers):
    first, second = workers.group(count=4), workers.group(count=4)
    running = workers.run(first, workers.hold("a"))
    before = workers.settled(*"aaaa")
    for name, (_, partition) in before.items():
        assert (partition.index, partition.checkpoint, partition.stopping) == (int(name), None, False)
    assert wait(partition.wait_stopping(0.01)) is False

    workers.run(second, workers.hold("b"))
    for name, (label, partition) in workers.settled(*"aabb").items():
        old = before[name][1]
        if label == "a":
            assert partition is old and not old.stopping
            continue
        assert partition.checkpoint == old.checkpoint == b"a" and partition.token > old.token
        assert old.stopping and not old.is_lost
        with pytest.raises(quorate.LockLostError):
            wait(old.save("late"))

    first.stop()
    running.result(TIMEOUT)
    assert [partition.checkpoint for _, partition in workers.settled(*"bbbb").values()] == [b"a"] * 4


def test_another_count_is_a_conflict(workers):
    workers.run(workers.group(count=1), workers.hold("a"))
    workers.settled("a")
    for other in workers.group(count=2), workers.group():
        with pytest.raises(quorate.ConflictError):
            workers.run(other, workers.hold("b")).result(TIMEOUT)
    with pytest.raises(quorate.ConflictError):
        wait(other.add("x"))


@pytest.mark.parametrize("options", [{"count": 0}, {"count": -1}, {"weight": 0}, {"weight": 65536}, {"grace": 5}])
def test_invalid_options_fail_at_once(client, name, options):
    with pytest.raises(quorate.InvalidArgumentError):
        client.partitions(name, **options)


def test_a_rejected_job_leaves_no_worker_behind(workers, client, name):
    with pytest.raises(TypeError) as kept:
        client.partitions(name, count=2).run(workers.hold("a"))
    workers.run(workers.group(count=2), workers.hold("b"))
    workers.settled("b", "b")
    assert kept.match("AsyncClient")


def test_an_error_restarts_only_its_partition(workers, caplog):
    starts = []

    async def job(partition):
        starts.append((partition.index, partition.token))
        if partition.index == 1 and partition.checkpoint is None:
            await result(partition.save(b"\xff"))
            raise ValueError("bad record")
        await workers.hold("a")(partition)

    workers.run(workers.group(count=2), job)
    _, again = workers.settled("a", "a")["1"]
    assert sorted(index for index, _ in starts) == [0, 1, 1] and len(set(starts)) == 3
    assert again.checkpoint == b"\xff"
    until("the traceback is logged", lambda: 'raise ValueError("bad record")' in caplog.text)


def test_a_thread_that_cannot_start_fails_only_its_partition(client, name, monkeypatch, caplog):
    group, start = client.partitions(name, count=1), threading.Thread.start

    def fail_once(thread):
        if thread.name != "quorate-run":
            return start(thread)
        monkeypatch.undo()
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", fail_once)
    group.run(lambda _: group.stop())
    until("the error is logged", lambda: "can't start new thread" in caplog.text)


def test_names_are_added_and_removed(workers):
    group = workers.group()
    wait(group.add("eu"))
    workers.run(group, workers.hold("a"))
    _, kept = workers.settled("a")["eu"]
    wait(group.add(["us", "eu"], "asia"))
    _, removed = workers.settled(*"aaa")["us"]
    wait(removed.save("7"))

    wait(group.remove("us", "asia"))
    assert workers.settled("a") == {"eu": ("a", kept)} and removed.stopping
    wait(group.add("us"))
    _, added = workers.settled("a", "a")["us"]
    assert (added.index, added.checkpoint, group.partition_of("us")) == (None, None, "us")


def test_a_name_that_is_added_again_at_once_is_a_new_partition(workers, client, name):
    group, seen = client.partitions(name), SimpleQueue()

    async def job(partition):
        seen.put(partition)
        await result(partition.wait_stopping())

    group.add("eu")
    workers.run(workers.group(), job)
    wait((removed := seen.get(timeout=TIMEOUT)).save("7"))
    group.remove("eu")
    group.add("eu")
    added = seen.get(timeout=TIMEOUT)
    assert removed.stopping and added.token > removed.token and added.checkpoint is None


def test_a_job_that_ignores_the_handover_loses_its_guard(workers):
    group, events = workers.group(count=1, handover_timeout=0.3, ttl=2), SimpleQueue()

    async def job(partition):
        events.put(partition)
        try:
            # A task is cancelled, and a thread has to look.
            await result((asyncio.Event() if workers.kind is quorate.AsyncClient else partition.lost).wait())
        finally:
            events.put(partition.is_lost)

    running = workers.run(group, job)
    old = events.get(timeout=TIMEOUT)
    group.stop()
    assert events.get(timeout=TIMEOUT) is True
    running.result(TIMEOUT)
    workers.run(workers.group(count=1), workers.hold("b"))
    assert workers.settled("b")["0"][1].token > old.token


def test_closing_the_client_ends_run(workers):
    running = workers.run(workers.group(count=2), workers.hold("a"))
    workers.settled("a", "a")
    wait(workers.clients[0].close())
    with pytest.raises(quorate.ClosedError):
        running.result(TIMEOUT)
    assert not workers.held


def test_cancelling_run_cancels_its_jobs_and_releases_their_partitions(server, name):
    async def main():
        client, events = quorate.AsyncClient(server.client), asyncio.Queue()
        group = client.partitions(name, count=2, ttl=600)

        async def job(partition):
            events.put_nowait(partition.checkpoint)
            try:
                await asyncio.Event().wait()
            finally:
                await partition.save("cancelled")
                events.put_nowait("ended")

        for checkpoint in None, b"cancelled":
            task = asyncio.create_task(group.run(job))
            assert [await events.get(), await events.get()] == [checkpoint] * 2
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
            assert [events.get_nowait(), events.get_nowait()] == ["ended"] * 2

    asyncio.run(asyncio.wait_for(main(), TIMEOUT))


WORKER = """
import asyncio, os, sys, quorate
def job(partition):
    os.write(1, b"working\\n")
    partition.wait_stopping()
    partition.save(f"lost {partition.is_lost}")
async def async_job(partition):
    os.write(1, b"working\\n")
    await partition.wait_stopping()
    await partition.save(f"lost {partition.is_lost}")
group = getattr(quorate, sys.argv[1])(sys.argv[2]).partitions(sys.argv[3], count=2, ttl=600)
group.run(job) if sys.argv[1] == "Client" else asyncio.run(group.run(async_job))
"""


def test_sigterm_hands_all_partitions_over(workers, server, name, program):
    worker = program(WORKER, workers.kind.__name__, server.client, name)
    assert [worker.line(), worker.line()] == ["working"] * 2
    worker.process.send_signal(signal.SIGTERM)
    assert worker.end() == (0, "", "")
    workers.run(workers.group(count=2), workers.hold("b"))
    assert [partition.checkpoint for _, partition in workers.settled("b", "b").values()] == [b"lost False"] * 2


def test_a_call_with_a_key_reaches_the_owner(workers, client, name, stack):  # noqa: F811
    def start(label):
        provider = stack.enter_context(Provider(lambda _: response(body=label.encode())))
        group = workers.group(count=8).register(name, provider.address, id=label)
        return group, workers.run(group, workers.hold(label))

    transport = quorate.httpx.Transport(client, labels=lambda request: {"quorate.hash": request.url.params["user"]})
    http = stack.enter_context(httpx.Client(transport=transport))
    keys = [f"user-{number}" for number in range(40)]
    absent = quorate.NoEndpointsError

    def picked(key):
        with client.pick(name, hash=key) as pick:
            return pick.id

    def check(*labels):
        held = workers.settled(*labels)
        owners = {key: held[first.partition_of(key)][0] for key in [*keys, b"\xff", 13]}
        assert set(owners.values()) == set(labels)
        until("picks reach the owners", lambda: all(picked(key) == owners[key] for key in owners), ignoring=absent)
        for key in keys:
            assert http.get(f"http://{name}/", params={"user": key}).text == owners[key]

    (first, running), _ = start("a"), start("b")
    check(*"aaaabbbb")
    first.stop()
    running.result(TIMEOUT)
    check(*"b" * 8)
    until("the first worker is deregistered", lambda: [each.id for each in client.discover(name).instances] == ["b"])


def test_a_stop_before_the_join_is_no_error(nowhere):
    async def run_and_stop():
        async with quorate.AsyncClient(nowhere) as client:
            for _ in range(50):
                group = client.partitions("logs", count=1)
                asyncio.get_running_loop().call_later(0.005, group.stop)
                await group.run(print)

    asyncio.run(run_and_stop())


@pytest.mark.parametrize(("headers", "status"), [(["Retry-After: 1"], 200), ([], 503)])
def test_a_post_that_the_old_owner_declines_goes_to_the_next(client, name, stack, headers, status):  # noqa: F811
    for label, statement, answer in [("old", "1;7;AQ;", response(503, b"", *headers)), ("new", "1;0;;AQ", response())]:
        provider = stack.enter_context(Provider(lambda _, answer=answer: answer))
        stack.enter_context(
            client.register(name, provider.address, id=label, metadata={"quorate.partitions": statement})
        )
    until("both are listed", lambda: len(client.discover(name).instances) == 2)
    http = stack.enter_context(httpx.Client(transport=quorate.httpx.Transport(client, labels={"quorate.hash": "key"})))
    assert http.post(f"http://{name}/", content=b"once").status_code == status
