"""The CPU time of the import and the first discovery, beside aetcd's import and first read of a prefix from etcd.

The interpreter's own start is left out on both sides.
"""

import subprocess
import sys
import tempfile
from functools import partial

import quorate
from rounds import ENVIRONMENT, compare

BLOCKING = """
import quorate
client = quorate.Client()
assert len(client.discover("python-start").instances) == 1
done()
"""
ASYNCIO = """
import asyncio, quorate
async def main():
    async with quorate.AsyncClient() as client:
        assert len((await client.discover("python-start")).instances) == 1
        done()
asyncio.run(main())
"""
AETCD = """
import aetcd, asyncio, os
async def main():
    host, port = os.environ["ETCD_ENDPOINT"].split(":")
    async with aetcd.Client(host, int(port)) as client:
        {}
        done()
asyncio.run(main())
"""
TIMER = """
import time
def done(began=time.process_time()):
    print(time.process_time() - began)
"""


def measure(bytecode: str, program: str) -> float:
    # An installed package has its bytecode, which the warm-up round writes here.
    environment = {**ENVIRONMENT, "PYTHONPYCACHEPREFIX": bytecode, "PYTHONDONTWRITEBYTECODE": ""}
    return float(subprocess.check_output([sys.executable, "-c", TIMER + program], env=environment, timeout=30))


def main() -> None:
    with (
        tempfile.TemporaryDirectory() as bytecode,
        quorate.Client() as client,
        client.register("python-start", "127.0.0.1:1"),
    ):
        measure(bytecode, AETCD.format('await client.put(b"python-start/1", b"127.0.0.1:1")'))
        peer = partial(measure, bytecode, AETCD.format('assert len(await client.get_prefix(b"python-start/")) == 1'))
        for name, program in ("Client", BLOCKING), ("AsyncClient", ASYNCIO):
            compare(f"import and first discovery: {name}", partial(measure, bytecode, program), peer, "ms", rounds=11)


if __name__ == "__main__":
    main()
