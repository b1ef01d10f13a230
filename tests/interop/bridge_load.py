"""Measures how many copies a bridge keeps healthy in r-nacos: `make bench-bridge`."""

import http.client
import tempfile
import time
from pathlib import Path

from bridge_support import Bridge
from migration_support import Nacos, cluster
from rnacos_support import rnacos
from servers import Servers, until

SERVICES = 100
#: The number of copies, and r-nacos's health timeout in seconds, whose default is 15.
CASES = [(30_000, 15), (50_000, 15), (100_000, 120)]


def register(member, count):
    connection = http.client.HTTPConnection(member.nacos)
    for number in range(count):
        place = f"serviceName=s{number % SERVICES}&ip=127.0.0.1&port={number // SERVICES + 1}"
        connection.request("POST", f"/nacos/v1/ns/instance?{place}&metadata=preserved.heart.beat.timeout%3D3600000")
        assert connection.getresponse().read() == b"ok"


def healthy(api):
    services = api.json("GET", "v1/ns/catalog/services", pageNo=1, pageSize=SERVICES)["serviceList"]
    return sum(service["healthyInstanceCount"] for service in services)


def measure(servers, count, timeout):
    servers.prints_logs = False
    settings = {"RNACOS_NAMING_HEALTH_TIMEOUT_SECOND": timeout, "RNACOS_NAMING_INSTANCE_TIMEOUT_SECOND": 2 * timeout}
    theirs, [member] = Nacos(rnacos(servers, RUST_LOG="warn", **settings)), cluster(servers, 1)
    register(member, count)
    start, samples = time.monotonic(), []
    Bridge(servers, member, "nacos", f"http://{theirs.address}").start("--interval", "2", "--warm-up", "0")
    try:
        until("all are copied", lambda: healthy(theirs) == count, 180)
        copied = f"{time.monotonic() - start:.0f} s"
    except AssertionError:
        copied = "never"
    for _ in range(max(60, 2 * timeout)):
        time.sleep(1)
        samples.append(healthy(theirs))
    print(f"{count:6}  {timeout:5} s  {copied:>11}  {min(samples):14}", flush=True)


if __name__ == "__main__":
    print("copies  timeout  all healthy  fewest healthy")
    for case in CASES:
        with tempfile.TemporaryDirectory() as directory, Servers(Path(directory)) as servers:
            measure(servers, *case)
