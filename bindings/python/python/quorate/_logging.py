"""Log records of the client's threads, handed to ``logging`` under the name ``quorate``."""

import logging
import os
import threading
from functools import partial

from quorate import _green, _quorate, _uwsgi

logger = logging.getLogger("quorate")
#: Trouble that must be visible without any logging set-up.
notices = logger.getChild("notice")


class _Fallback(logging.NullHandler):
    """Writes a notice to standard error if no other handler gets it, and drops other records."""

    def handle(self, record: logging.LogRecord) -> bool:
        if record.name != notices.name or logging.lastResort is None:
            return False
        chain = (notices, logger, logging.root) if logger.propagate else (notices, logger)
        if all(handler is self for each in chain for handler in each.handlers):
            record.msg = f"quorate: {record.msg}"
            logging.lastResort.handle(record)
        return True


logger.addHandler(_Fallback())
#: The reader of the records, unless it is a greenlet.
_thread: threading.Thread | None = None
#: The processes that have a reader: this one and its ancestors. A forked child starts its own.
_readers: dict[int, object] = {}


def start() -> None:
    """Hands records on from now on, at the level the logger has now or takes on later."""
    global _thread
    if _uwsgi.is_master():
        # Until a level is set, the core writes its notices to standard error itself.
        return
    _quorate.set_log_level(logger.getEffectiveLevel())
    pid, claim = os.getpid(), object()
    if _readers.setdefault(pid, claim) is not claim:
        return
    _thread = None
    # Handlers then use greenlet locks, which a native thread must not take.
    if (hub := _green.patched_hub("threading")) is not None:
        hub.spawn(partial(_read, pid, hub))
    else:
        thread = threading.Thread(target=_read, args=(pid,), name="quorate-logs", daemon=True)
        thread.start()
        _thread = thread


def join(timeout: float) -> None:
    """Waits for the last records, after ``shut_down``."""
    if os.getpid() not in _readers:
        return
    if _thread is None:
        # Yielding to the reader would also resume greenlets whose locks were just released.
        _hand_on(block=False)
    else:
        _thread.join(timeout)


def _read(pid: int, hub: _green.Hub | None = None) -> None:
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
        _readers.pop(pid, None)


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
