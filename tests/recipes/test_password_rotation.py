"""A `run` outlasts the time in which its password file still has the old password."""

from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue

import pytest
import quorate
from servers import TIMEOUT


@pytest.mark.parametrize("kind", ["partitions", "queue"])
def test_a_busy_worker_waits_for_its_new_password(servers, tmp_path, kind):
    server, file, starts = servers.start("serve", "--bcrypt-cost", "4"), tmp_path / "password", SimpleQueue()
    file.write_text("old")
    for line in ("user add root:old", "user grant-role root root", "auth enable"):
        server.etcdctl(*line.split())

    def work(guard):
        starts.put(guard.token)
        if file.read_text() == "new":
            return
        server.etcdctl("--user=root:old", "user", "passwd", "root", "--interactive=false", stdin="new")
        guard.put("after the change", "")

    with ThreadPoolExecutor() as pool, quorate.Client(server.client, user="root", password_file=file) as client:
        recipe = client.partitions("logs", count=1, ttl=2) if kind == "partitions" else client.queue("jobs", ttl=2)
        if kind == "queue":
            recipe.put("item")
        running = pool.submit(recipe.run, work)
        first = starts.get(timeout=TIMEOUT)
        with pytest.raises(TimeoutError):
            running.result(2)
        file.write_text("new")
        assert starts.get(timeout=TIMEOUT) > first
        recipe.stop()
        running.result(TIMEOUT)
