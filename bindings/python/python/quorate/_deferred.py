"""Standard modules that are slow to import, and that the package needs only once the program uses them itself."""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["asyncio", "futures", "ipaddress", "parse", "socket", "subprocess"]


class _Module:
    """``importlib.util.LazyLoader`` would affect the program's own imports, and is not thread-safe before 3.12."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._module: object = None

    def __getattr__(self, name: str) -> object:
        self._module = self._module or import_module(self._name)
        return getattr(self._module, name)


if TYPE_CHECKING:
    import asyncio
    import ipaddress
    import socket
    import subprocess
    from concurrent import futures
    from urllib import parse
else:
    asyncio, ipaddress, socket = _Module("asyncio"), _Module("ipaddress"), _Module("socket")
    futures, parse, subprocess = _Module("concurrent.futures"), _Module("urllib.parse"), _Module("subprocess")
