"""Compares two measurements in alternating rounds, so that a change in the machine's load affects both."""

import json
import os
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

#: requests scans the environment in every call, so a large one would hide the adapter's share.
ENVIRONMENT = {name: value for name, value in os.environ.items() if name.startswith(("PYTHON", "QUORATE_", "ETCD_"))}
_PER_SECOND = {"µs": 1e6, "ms": 1e3}


def compare(row: str, ours: Callable[[], float], peer: Callable[[], float], unit: str = "µs", rounds: int = 15) -> None:
    """Prints the medians of two functions that return seconds. One more round warms up."""
    _, *pairs = ((ours(), peer()) for _ in range(rounds + 1))
    medians = [round(statistics.median(side) * _PER_SECOND[unit], 2) for side in zip(*pairs, strict=True)]
    print(json.dumps({"row": row, "ours": medians[0], "peer": medians[1], "unit": unit}), flush=True)


@contextmanager
def python(*arguments: str, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Runs an interpreter until the block ends."""
    with subprocess.Popen([sys.executable, *arguments], env=ENVIRONMENT, text=True, **options) as process:
        try:
            yield process
        finally:
            process.terminate()
