"""Queues, scheduled jobs and partitions go on from the state that a release's SDK has stored.

To write a release's fixture, with that release's SDK:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness RELEASED_PYTHON test_recipe_data.py recipes/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
import quorate
from observe import cli, serving

ARCHIVES = sorted(Path(__file__).parent.glob("recipes/*.tar.xz"))
YEAR = 365 * 24 * 3600


def runs(address):
    return [[one["outcome"], one.get("error")] for one in cli(address, "schedule", "status", "report")["runs"]]


def work(group, count, action):
    """Runs a worker until it has had so many partitions, and returns their checkpoints."""
    received = {}

    def job(partition):
        action(partition)
        received[partition.name] = partition.checkpoint
        if len(received) == count:
            group.stop()
        partition.wait_stopping()

    group.run(job)
    return received


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_recipes_open(archive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    with serving("data") as address, quorate.Client(address, request_timeout=observe.TIMEOUT) as client:
        mail, ranked = client.queue("mail", max_deliveries=2), client.queue("ranked", priority=True)
        assert [(one.value, one.deliveries, one.last_error) for one in mail.dead_letters()] == [(b"dead", 2, "bounced")]
        assert not mail.put("again", idempotency_key="once")
        taken = []
        for queue in mail, mail, ranked, ranked:
            with queue.claim(timeout=0) as claim:
                taken.append((claim.value, claim.name, claim.deliveries, claim.last_error))
        assert taken == [
            (b"retried", None, 2, "busy"),
            (b"named", "a/b", 1, None),
            (b"urgent", None, 1, None),
            (b"idle", None, 1, None),
        ]
        assert (mail.status().ready, mail.status().delayed) == (0, 1)

        assert runs(address) == json.loads(Path("expected.json").read_text())
        assert work(client.partitions("tenants"), 2, id) == {"a": b"after a", "b/c": b"after b/c"}
        assert work(client.partitions("logs", count=2), 2, id) == {"0": b"after 0", "1": b"after 1"}
        observe.assert_takes_writes(address)


def write(client):
    mail, ranked = client.queue("mail", max_deliveries=2), client.queue("ranked", priority=True)
    for value, errors in ("dead", ["busy", "bounced"]), ("retried", ["busy"]):
        mail.put(value)
        for error in errors:
            mail.claim().release(error=error)
    mail.put("named", name="a/b", idempotency_key="once")
    mail.put("delayed", delay=YEAR)
    ranked.put("idle", priority=9)
    ranked.put("urgent", priority=1)

    report, started = client.schedule("report", "* * * * * *", "Europe/London"), []

    def job(run):
        started.append(run)
        if len(started) == 2:
            report.stop()
            raise OSError("no disk")

    report.run(job)

    tenants = client.partitions("tenants")
    tenants.add("a", "b/c")
    for group in tenants, client.partitions("logs", count=2):
        work(group, 2, lambda partition: partition.save(f"after {partition.name}"))


if __name__ == "__main__":
    with observe.writing_fixture("data", "expected.json"), serving("data") as member:
        with quorate.Client(member) as writer:
            write(writer)
        Path("expected.json").write_text(json.dumps(runs(member)))
