"""The program behind `make shop`."""

import json
import os
import re
import shlex
import signal
import sys

import pytest
from servers import TIMEOUT, run
from shop import Shop


def test_the_printed_order_is_booked_and_ctrl_c_stops_everything(servers):
    program = servers.spawn("run", sys.executable, Shop.directory / "run.py")
    # Killing it would leave its children.
    servers.callback(program.stop)
    curl = program.until("the shop is open", lambda: re.search(r"order: +(curl .*)\n", program.output()))[1]
    assert json.loads(run(*shlex.split(curl), "--noproxy", "*").stdout) == {"item": "tea", "quantity": 2, "total": 8}
    program.until("the order is booked", lambda: "booked" in program.output())

    os.killpg(program.process.pid, signal.SIGINT)
    assert program.process.wait(TIMEOUT) == 0
    groups = re.findall(r"is process (\d+)", program.output())
    assert len(groups) == 6
    for group in groups:
        with pytest.raises(ProcessLookupError):
            os.killpg(int(group), 0)
