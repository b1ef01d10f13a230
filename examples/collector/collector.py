"""Follows the log files of a directory, and prints their lines. Several copies divide the files among them."""

import argparse
import os
import sys
from pathlib import Path

import quorate

BATCH_BYTES = 1 << 20
POLL_SECONDS = 0.2


def read(path: Path, offset: int) -> tuple[list[bytes], int]:
    """The complete lines from `offset` on, and the offset after them."""
    try:
        with path.open("rb") as file:
            if file.seek(0, os.SEEK_END) < offset:  # The file was truncated or replaced.
                offset = 0
            file.seek(offset)
            lines = file.readlines(BATCH_BYTES)
    except FileNotFoundError:
        return [], offset
    if lines and not lines[-1].endswith(b"\n"):
        lines.pop()
    return lines, offset + sum(map(len, lines))


def ship(name: str, lines: list[bytes]) -> None:
    """Stands for a write to the log store."""
    sys.stdout.buffer.write(b"".join(name.encode() + b": " + line for line in lines))
    sys.stdout.buffer.flush()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="its *.log files are added to the group 'logs'")
    parser.add_argument("--ttl", type=float, default=10, help="seconds until the files of a dead collector move")
    arguments = parser.parse_args()
    if not arguments.directory.is_dir():
        parser.error(f"{arguments.directory} is not a directory")

    def collect(partition: quorate.Partition) -> None:
        """Runs in a thread of its own, for as long as this collector owns the file."""
        offset = int(partition.checkpoint or 0)
        while not partition.stopping:
            lines, end = read(arguments.directory / partition.name, offset)
            if end == offset and not lines:
                partition.wait_stopping(POLL_SECONDS)
                continue
            # In this order, a crash repeats lines and never loses one.
            ship(partition.name, lines)
            partition.save(str(end))
            offset = end

    with quorate.Client() as client:
        group = client.partitions("logs", ttl=arguments.ttl)
        group.add([path.name for path in arguments.directory.glob("*.log")])
        group.run(collect)


if __name__ == "__main__":
    main()
