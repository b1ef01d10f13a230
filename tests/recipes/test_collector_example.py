"""The log collector in examples/, as its README runs it."""

import json
import sys
from collections import Counter

from servers import ROOT, until

FILES = ["api.log", "db.log", "mail.log", "web.log"]


def test_every_line_is_collected_once_while_collectors_come_and_go(servers, tmp_path):
    server, logs = servers.start("serve"), tmp_path / "logs"
    logs.mkdir()
    collectors, written = [], []

    def start():
        command = [sys.executable, ROOT / "examples/collector/collector.py", logs, "--ttl", 3]
        collectors.append(servers.spawn(f"c{len(collectors)}", *command, env={"QUORATE_ENDPOINTS": server.url}))
        return collectors[-1]

    def partitions(*line):
        return server.quorate("partitions", *line, check=False).stdout

    def write(names=FILES):
        for name in names:
            written.append(f"{name}: line {len(written)}")
            with (logs / name).open("a") as file:
                file.write(written[-1].split(": ")[1] + "\n")

    def write_until_shared(*shares):
        def is_shared():
            write()
            group = json.loads(partitions("status", "logs", "--output", "json") or "{}")
            return tuple(worker["owned"] for worker in group.get("workers", [])) == shares

        until(f"the shares are {shares}", is_shared)

    def check():
        for path in logs.iterdir():
            size = str(path.stat().st_size)
            until(
                f"{path} is read",
                lambda path=path, size=size: partitions("checkpoint", "logs", path.name).strip() == size,
            )
        lines = [line for one in collectors for line in one.output().splitlines() if ".log: " in line]
        assert Counter(line for line in lines if not line.startswith("quorate")) == Counter(written)

    write()
    first = start()
    write_until_shared(4)
    second = start()
    write_until_shared(2, 2)
    assert first.stop() == 0
    write_until_shared(4)
    start()
    write_until_shared(2, 2)
    check()

    second.kill()
    write()
    check()

    # A file that is added later, with a line that is written in two parts; and a truncated one.
    partitions("add", "logs", "late.log")
    (logs / "late.log").write_text("whole\nha")
    until("the whole line is read", lambda: partitions("checkpoint", "logs", "late.log") == "6\n")
    with (logs / "late.log").open("a") as file:
        file.write("lf\n")
    written += ["late.log: whole", "late.log: half"]
    (logs / "web.log").write_text("")
    write(["web.log"])
    check()
