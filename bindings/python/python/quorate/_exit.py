"""The end of the process: open clients are closed, within a bound."""

from __future__ import annotations

import atexit
import os
import signal
from types import FrameType

from quorate import _logging, _quorate


def close_on_sigterm() -> None:
    """From now on SIGTERM first closes all open clients, within a second: instances are
    deregistered and locks released at once, not after their time to live. Then it does what it
    did before: ends the process, or calls the handler there was.

    For programs that do not handle SIGTERM themselves; call it in the main thread. A handler
    that is set later takes its place, as that of ``asyncio``'s ``add_signal_handler`` does.
    """
    before = signal.getsignal(signal.SIGTERM)

    def handle(number: int, frame: FrameType | None) -> None:
        _quorate.close_all()
        if callable(before):
            before(number, frame)
        elif before is not signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
            os.kill(os.getpid(), number)

    signal.signal(signal.SIGTERM, handle)


@atexit.register
def _end() -> None:
    _quorate.close_all()
    _quorate.shut_down()
    _logging.join(0.2)
