"""The effect of a document's settings on a Python service. service.cjs does the same in Node.js."""

import collections
import itertools
import os
import signal
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

ADDRESS, INSTANCE, SERVICES = os.environ["ADDRESS"], os.environ["INSTANCE"], os.environ["SERVICES"].split()
#: The usual duration of a request, in seconds.
WORK = 0.05
counters: dict[tuple[str, bool], Iterator[int]] = collections.defaultdict(lambda: itertools.count(1))


def perform(action: str | None) -> None:
    match action:
        case "raise":
            raise ValueError("bad setting")
        case "kill":
            os.kill(os.getpid(), signal.SIGKILL)
        case "terminate":
            # Also gunicorn's parent, which would replace the worker.
            os.kill(os.getpgrp(), signal.SIGTERM)
        case "exit":
            os._exit(1)
        case "block":
            time.sleep(3600)
        case "recycle" if not (marker := Path(f"{SERVICES[0]}.recycled")).exists():
            marker.touch()
            os.kill(os.getpid(), signal.SIGTERM)


def validate(service: str, values: Mapping[str, Any]) -> None:
    if "load" in values:
        Path(f"{service}.reached.{INSTANCE}").touch()
        perform(values["load"])


def settings_for(service: str, values: Mapping[str, Any], method: str) -> Mapping[str, Any]:
    """The settings that apply to this request."""
    number = next(counters[service, values["new"]])
    if values["new"] and number == 1:
        Path(f"{service}.reached.{INSTANCE}").touch()
    applies = (
        number % values.get("every", 1) == 0
        and number > values.get("after", 0)
        and number == values.get("at", number)
        and method == values.get("method", method)
        and values.get("instance", INSTANCE) == INSTANCE
    )
    return values if applies else {}


def broken_body() -> Iterator[bytes]:
    yield b"o"
    raise ConnectionResetError


def document(service: str) -> str:
    """The canary of a rollout is instance 0, which has a document of its own."""
    return f"{service}-canary.json" if service.endswith("-rollout") and INSTANCE == "0" else f"{service}.json"
