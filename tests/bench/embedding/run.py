"""Runs each program against a new Quorate server and a new etcd, and prints their rows as a table.

Each argument is a program, with any arguments of its own after a space.
"""

import json
import os
import sys
from pathlib import Path

from servers import run, temporary_servers

PROGRAMS = "costs.py .", "views.py", "handover.py", "start.py"

print("| | Quorate | beside | ratio |\n|---|---|---|---|")
for program, *arguments in map(str.split, sys.argv[1:] or PROGRAMS):
    with temporary_servers() as servers:
        ours, etcd = servers.start("serve"), servers.start("etcd")
        env = os.environ | {"QUORATE_ENDPOINTS": ours.client, "ETCD_ENDPOINT": etcd.client}
        command = sys.executable, Path(__file__).with_name(program)
        for row in map(json.loads, run(*command, *arguments, env=env, timeout=3600).stdout.splitlines()):
            line = "| {row} | {ours:.4g} {unit} | {peer:.4g} {unit} | {ratio:.2f} |"
            print(line.format(**row, ratio=row["ours"] / row["peer"]), flush=True)
