"""Modules that are slow to import, and that the package needs only once the program uses them itself."""

import sys
from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["asyncio", "can_trace", "futures", "ipaddress", "parse", "socket", "subprocess", "tracing"]


class _Module:
    """``importlib.util.LazyLoader`` would affect the program's own imports, and is not thread-safe before 3.12."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._module: object = None

    def __getattr__(self, name: str) -> object:
        self._module = self._module or import_module(self._name)
        return getattr(self._module, name)


def can_trace() -> bool:
    """Whether the program has imported OpenTelemetry. Until then it has no tracer, no propagator and no context."""
    return "opentelemetry.context" in sys.modules and _has_tracing()


@cache
def _has_tracing() -> bool:
    try:
        import_module("quorate._tracing")
    except ImportError:
        return False
    return True


if TYPE_CHECKING:
    import asyncio
    import ipaddress
    import socket
    import subprocess
    from concurrent import futures
    from urllib import parse

    from quorate import _tracing as tracing
else:
    tracing = _Module("quorate._tracing")
    asyncio, ipaddress, socket = _Module("asyncio"), _Module("ipaddress"), _Module("socket")
    futures, parse, subprocess = _Module("concurrent.futures"), _Module("urllib.parse"), _Module("subprocess")
