"""The pauses of the loops that outlast an outage."""

from collections.abc import Iterator


def pauses() -> Iterator[float]:
    """Seconds between attempts, without end."""
    pause = 0.25
    while True:
        yield pause
        pause = min(pause * 2, 2.0)
