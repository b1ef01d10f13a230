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
_NEEDED = "PATH", "PYTHON", "NODE_", "QUORATE_", "ETCD_"
ENVIRONMENT = {name: value for name, value in os.environ.items() if name.startswith(_NEEDED)}
_PER_SECOND = {"µs": 1e6, "ms": 1e3}


def compare(row: str, ours: Callable[[], float], peer: Callable[[], float], unit: str = "µs", rounds: int = 15) -> None:
    """Compares two functions that return seconds. Prints the peer's median, and that times the median of the rounds'
    ratios, which the machine's changing speed affects least. One more round warms up."""
    _, *pairs = ((ours(), peer()) for _ in range(rounds + 1))
    theirs = statistics.median(theirs for _, theirs in pairs) * _PER_SECOND[unit]
    ratio = statistics.median(own / theirs for own, theirs in pairs)
    print(json.dumps({"row": row, "ours": theirs * ratio, "peer": theirs, "unit": unit}), flush=True)


@contextmanager
def python(*arguments: str, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Runs an interpreter until the block ends."""
    with subprocess.Popen([sys.executable, *arguments], env=ENVIRONMENT, text=True, **options) as process:
        try:
            yield process
        finally:
            process.terminate()
