"""Recognizes the processes of uWSGI, which embeds Python and forks in C."""

import os
import sys
from typing import Any


def api() -> Any:
    """uWSGI's built-in module, or ``None`` outside uWSGI."""
    module = sys.modules.get("uwsgi")
    return module if hasattr(module, "masterpid") else None


def is_master() -> bool:
    """The master forks without holding the GIL, so a Python thread there could deadlock a new worker."""
    return api() is not None and api().masterpid() == os.getpid()
