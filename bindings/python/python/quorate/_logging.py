"""Log records of the client's threads, handed to ``logging`` under the name ``quorate``."""

import logging
import os
import threading
from functools import partial

from quorate import _green, _quorate

logger = logging.getLogger("quorate")
logger.addHandler(logging.NullHandler())
#: The reader of the records, unless it is a greenlet.
_thread: threading.Thread | None = None
#: The process that has a reader. A forked child starts its own with its first client.
_pid: int | None = None


def start() -> None:
    """Hands records on from now on, at the level the logger has now or takes on later."""
    global _thread, _pid
    _quorate.set_log_level(logger.getEffectiveLevel())
    if _pid == os.getpid():
        return
    _thread, _pid = None, os.getpid()
    # Handlers then use greenlet locks, which a native thread must not take.
    if (hub := _green.patched_hub("threading")) is not None:
        hub.spawn(partial(_read, _pid, hub))
    else:
        thread = threading.Thread(target=_read, args=(_pid,), name="quorate-logs", daemon=True)
        thread.start()
        _thread = thread


def join(timeout: float) -> None:
    """Waits for the last records, after ``shut_down``."""
    if _pid != os.getpid():
        return
    if _thread is None:
        # Yielding to the reader would also resume greenlets whose locks were just released.
        _hand_on(block=False)
    else:
        _thread.join(timeout)


def _read(pid: int, hub: _green.Hub | None = None) -> None:
    global _pid
    try:
        if hub is None:
            _hand_on(block=True)
            return
        fd = _quorate.log_fileno()
        # A greenlet survives a fork, and must end in the child.
        while pid == os.getpid():
            _hand_on(block=False)
            hub.wait_readable(fd)
    finally:
        # If a handler raised an exception, the next client starts another reader.
        if _pid == pid:
            _pid = None


def _hand_on(*, block: bool) -> None:
    while (batch := _quorate.next_logs(block)) is not None:
        lost, records = batch
        for level, module, message, created in records:
            of_module = logging.getLogger(module.replace("::", "."))
            if not of_module.isEnabledFor(level):
                continue
            record = of_module.makeRecord(of_module.name, level, module, 0, message, (), None)
            record.created = created
            record.msecs = created % 1 * 1000
            of_module.handle(record)
        if lost:
            logger.warning("%d log records were dropped: the buffer was full", lost)
        _quorate.set_log_level(logger.getEffectiveLevel())
