"""A data directory of cluster version 9, whose server was killed with queue commands in its log.

To write the fixture: PYTHONPATH=../harness python test_queue_data.py queues/NAME.tar.xz
"""

from pathlib import Path

import observe
import pytest
import quorate
from servers import temporary_servers

ARCHIVES = sorted(Path(__file__).parent.glob("queues/*.tar.xz"))


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_items_in_every_state_open(archive, servers, tmp_path):
    observe.extract(archive, tmp_path)
    server = servers.start("serve", data=tmp_path / "data")
    with quorate.Client(server.client) as client:
        queue = client.queue("mail")

        def items(state):
            return [(item.value, item.name, item.deliveries, item.last_error) for item in queue.items(state)]

        # The delay ends a year after the fixture was written.
        assert items("delayed") + items("ready") == [(b"delayed", None, 1, "busy"), (b"ready", "a/b", 0, None)]
        assert items("claimed") == [(b"claimed", None, 1, None)]
        assert items("dead") == [(b"dead", None, 1, "no address")]
        assert queue.status().paused
        assert queue.items("ready")[-1].priority == 7
    observe.assert_takes_writes(server.client)


if __name__ == "__main__":
    with observe.writing_fixture("data"), temporary_servers() as owner:
        writer = owner.start("serve", data=Path("data").absolute())
        mail = quorate.Client(writer.client).queue("mail", ttl=3600)
        mail.put_all(["done", "dead", "delayed", "claimed", quorate.NewItem("ready", priority=7, name="a/b")])
        mail.claim().ack()
        mail.claim().reject("no address")
        mail.claim().release(delay=365 * 86_400, error="busy")
        mail.claim()
        mail.pause()
        writer.kill()
