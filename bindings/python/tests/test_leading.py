"""`election.run`, and awaitables as tasks."""

import asyncio

import pytest
import quorate
from servers import until


def test_a_job_runs_again_after_each_loss(client, name):
    tokens = []

    def job(leadership):
        tokens.append(leadership.token)
        if len(tokens) == 3:
            return election.leader().value
        client.delete(leadership.key)
        return leadership.lost.wait() if len(tokens) == 1 else leadership.put(name, "fenced")

    election = client.election(name)
    assert election.run(job, value="me") == b"me"
    assert tokens[0] < tokens[1] < tokens[2]
    assert election.leader() is None


@pytest.mark.parametrize("kind", [ValueError, quorate.UnavailableError, quorate.LockLostError])
def test_a_leaders_exception_resigns_and_propagates(server, client, name, kind):
    def job(_):
        raise kind("of the job")

    with pytest.raises(kind, match="of the job"):
        client.election(name).run(job)
    with pytest.raises(kind, match="of the job"):
        asyncio.run(quorate.AsyncClient(server.client).election(name).run(job))
    assert client.election(name).leader() is None


def test_an_exception_after_a_loss_is_reported_and_it_leads_again(client, name, caplog):
    def job(leadership):
        if "cleanup failed" not in caplog.text:
            client.delete(leadership.key)
            leadership.lost.wait()
            raise ValueError("cleanup failed")

    client.election(name).run(job)


def test_closing_the_client_ends_it(client, name):
    with pytest.raises(quorate.ClosedError):
        client.election(name).run(lambda leadership: (client.close(), leadership.lost.wait()))


def test_a_loss_cancels_an_async_job_and_runs_do_not_overlap(server, name):
    async def main():
        client, events = quorate.AsyncClient(server.client), asyncio.Queue()

        async def job(leadership):
            events.put_nowait(leadership.key)
            try:
                await asyncio.Event().wait()
            finally:
                await client.get(name)
                events.put_nowait("ended")

        task = asyncio.create_task(client.election(name).run(job))
        await client.delete(await events.get())
        assert await events.get() == "ended"
        assert await events.get() == (await client.election(name).leader()).key
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert await client.election(name).leader() is None

    asyncio.run(main())


def test_it_campaigns_through_an_outage_that_is_visible(own_server, name, program):
    own_server.kill()
    source = """
import sys, quorate
with quorate.Client(sys.argv[1], request_timeout=2) as client:
    print(client.connection_state)
    print(client.election("leader").run(lambda _: client.connection_state))
print(client.connection_state)
"""
    running = program(source, own_server.client)
    assert running.process.stderr.readline().startswith("quorate: ")
    own_server.start().wait()
    code, output, errors = running.end()
    assert (code, output.split(), errors.count("quorate: ")) == (0, ["idle", "connected", "closed"], 1)


def test_everything_that_can_be_entered_runs_as_a_task(server, client, name):
    mine = quorate.AsyncClient(server.client)
    client.queue(f"{name}-queue").put("item")

    async def main():
        for entering in (
            mine.register(name, "127.0.0.1:81"),
            mine.try_lock(name),
            mine.config(name),
            mine.election(name).campaign("me"),
            mine.queue(f"{name}-queue").claim(),
            mine.barrier(f"{name}-barrier").hold(),
            mine.double_barrier(f"{name}-double", 1).enter(),
        ):
            async with await asyncio.create_task(entering):
                pass
        with client.lock(name):
            waiting = asyncio.create_task(mine.election(name).campaign("me"))
            await asyncio.to_thread(until, "it waits", lambda: client.range(f"{name}/").count == 2)
            waiting.cancel()
            await asyncio.to_thread(until, "it has withdrawn", lambda: client.range(f"{name}/").count == 1)

    asyncio.run(main())
    asyncio.run(asyncio.run(mine.lease(60)).revoke())
