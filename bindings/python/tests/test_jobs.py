"""Jobs that exit, block or write into the log, and the errors that end a `run`."""

import signal

import pytest
import quorate
from servers import until

HEAD = """
import asyncio, ctypes, os, signal, sys, threading, quorate
client, name = quorate.Client(sys.argv[1]), sys.argv[2]
queue = client.queue(name, max_deliveries=1)
say = lambda text: print(text, flush=True)
"""


@pytest.fixture
def worker(server, name, program):
    return lambda code: program(HEAD + code, server.client, name)


def test_an_exit_ends_only_its_job(client, name, worker):
    code = """
def job(claim):
    queue.stop() if claim.value == b"stop" else sys.exit(int(claim.value))
queue.run(job)
say("returned")
"""
    queue = client.queue(name, max_deliveries=1)
    for value in ["0", "3", "stop"]:
        queue.put(value)
    assert worker(code).end()[:2] == (0, "returned\n")
    assert [(item.value, item.last_error) for item in queue.dead_letters()] == [(b"3", "SystemExit: 3")]


def test_a_handlers_exit_is_not_the_success_of_the_job(client, name, worker):
    code = """
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
client.queue(name).run(lambda _: (os.kill(os.getpid(), signal.SIGTERM), threading.Event().wait()))
say("returned")
"""
    (queue := client.queue(name)).put("")
    assert worker(code).end()[:2] == (0, "")
    with queue.claim(timeout=30) as claim:
        assert (claim.deliveries, claim.last_error) == (2, None)


def test_a_signal_stops_all_loops_while_a_job_is_in_c(client, name, worker):
    # glibc's `system` waits again after a signal, so Python's handler runs only when the input ends.
    code = """
threading.Thread(target=client.queue(name + "-other").run, args=(print,)).start()
queue.run(lambda _: ctypes.CDLL(None).system(b"echo working; cat"))
"""
    client.queue(name, max_deliveries=1).put("")
    process, other = worker(code), client.queue(name + "-other")
    assert process.line() == "working"
    until("the other loop waits", lambda: other.status().waiting == 1)
    process.process.send_signal(signal.SIGTERM)
    until("the other loop has stopped", lambda: other.status().waiting == 0)
    assert process.end() == (0, "", "")


def test_a_turn_that_waits_for_a_blocked_loop_does_not_start_after_a_stop(client, name, worker):
    code = """
async def main():
    queue = quorate.AsyncClient(sys.argv[1]).queue(name)
    running = asyncio.create_task(queue.run(lambda _: say("started")))
    while not (await queue.status()).waiting:
        await asyncio.sleep(0.01)
    say("blocked")
    sys.stdin.read()
    queue.stop()
    await running
asyncio.run(main())
"""
    process, queue = worker(code), client.queue(name)
    assert process.line() == "blocked"
    queue.put("")
    until("the item is claimed", lambda: queue.status().claimed == 1)
    assert process.end() == (0, "", "")
    with queue.claim(timeout=30) as claim:
        assert claim.deliveries == 1


def test_a_signal_makes_a_leader_resign_and_lets_other_jobs_finish(client, name, worker):
    code = """
def lead(leadership):
    threading.Thread(target=queue.run, args=(lambda _: (say("working"), sys.stdin.read()),)).start()
    leadership.lost.wait()
client.election(name + "-chief", ttl=600).run(lead)
"""
    (queue := client.queue(name, max_deliveries=1)).put("")
    process = worker(code)
    assert process.line() == "working"
    process.process.send_signal(signal.SIGTERM)
    until("the leader has resigned", lambda: client.election(name + "-chief").leader() is None)
    assert process.end()[0] == -signal.SIGTERM
    assert queue.status() == quorate.QueueStatus(0, 0, 0, 0, True)


def test_an_error_stays_text_in_the_log(client, name, worker):
    code = """
def job(_):
    queue.stop()
    raise ValueError("\\x1b[2J\\r\\nquorate: warning: forged")
queue.run(job)
"""
    client.queue(name, max_deliveries=1).put("")
    first, *rest = worker(code).end()[2].splitlines()
    assert "forged" in first and all(line.startswith("    ") for line in rest), rest
    assert "\x1b" not in first + "".join(rest)


def test_a_denial_names_the_recipe_and_the_right(own_server):
    for command in ["user add root", "user grant-role root root", "user add app", "auth enable"]:
        own_server.quorate(*command.split(), stdin="a long password\n")
    with quorate.Client(own_server.client, user="app", password="a long password") as client:
        loops = {"queue": client.queue("a"), "job": client.schedule("a", "1s"), "election": client.election("a")}
        for kind, loop in {**loops, "partition group": client.partitions("a", count=1)}.items():
            with pytest.raises(quorate.PermissionDeniedError, match=f'{kind} "a" needs the right readwrite on'):
                loop.run(print)
