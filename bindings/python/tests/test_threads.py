"""One client in parallel threads. `make verify-python-free-threaded` runs this without the GIL."""

import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor

import pytest


@pytest.mark.skipif(not sysconfig.get_config_var("Py_GIL_DISABLED"), reason="needs a free-threaded build")
def test_the_import_leaves_the_gil_disabled():
    assert not sys._is_gil_enabled()


def test_threads_share_a_client_and_its_handles(client, name):
    lock, service, config = client.lock(f"{name}-lock"), client.service(name), client.config(name)
    client.put(f"{name}/count", "0")

    def work(_):
        for _ in range(100):
            with service.pick() as pick:
                assert pick.address == "127.0.0.1:81"
                config.get("count")
        with lock as guard:
            guard.put(f"{name}/count", str(int(client.get(f"{name}/count").value) + 1))

    with client.register(name, "127.0.0.1:81"), ThreadPoolExecutor(8) as pool:
        next(event for event in client.watch_service(name) if event.view.instances)
        list(pool.map(work, range(32)))
    assert client.get(f"{name}/count").value == b"32"
