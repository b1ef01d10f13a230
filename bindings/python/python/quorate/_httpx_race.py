"""Runs a blocking httpx request beside its hedged copy.

Each gets a thread, and the caller only waits: an attempt that cannot be aborted must not delay the winner.
"""

from __future__ import annotations

import os
import socket
import sys
import threading
import time
from asyncio import CancelledError
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from types import FrameType
from typing import TYPE_CHECKING, Any

from quorate._exchange import Attempt, Exchange
from quorate._hedge import Rivals, try_spawn

if TYPE_CHECKING:
    import httpx

    Send = Callable[["Sender | None", Attempt], tuple[httpx.Response, Attempt]]

#: Seconds that a fork waits for aborted attempts to end.
_FORK_GRACE = 0.1


def run_race(exchange: Exchange[httpx.Request], delay: float, first: Attempt, send: Send) -> httpx.Response:
    """``send`` sends an attempt and its retries, and returns the response with the attempt that got it."""
    rivals = Rivals()
    result: Future[httpx.Response] = Future()

    def run(sender: Sender, attempt: Attempt) -> None:
        try:
            response, last = send(sender, attempt)
        except BaseException as error:
            if rivals.decides(sender, False):
                result.set_exception(error)
        else:
            if rivals.decides(sender, last.verdict.is_good):
                result.set_result(response)
            else:
                response.close()
        finally:
            sender.end()

    def hedge() -> None:
        # The thread comes first, because the pick spends the budgets.
        if copy := exchange.hedge():
            if rivals.enter(sender := Sender(copy), sender.abort):
                run(sender, copy)
            else:
                copy.fail(CancelledError(), None)

    try:
        rivals.enter(sender := Sender(first), sender.abort)
        if not try_spawn(partial(run, sender, first)):
            rivals.decides(sender, True)
            return send(None, first)[0]
        if rivals.is_late(delay):
            try_spawn(hedge)
        return result.result()
    except BaseException:
        rivals.end()
        # The response may have arrived just before an interrupt.
        result.add_done_callback(lambda done: None if done.exception() else done.result().close())
        raise


class Sender:
    """An attempt and its retries, which another thread can abort."""

    def __init__(self, attempt: Attempt) -> None:
        self.has_lost = self._has_ended = False
        self._attempt = attempt
        self._lock = threading.Lock()
        #: Set only while the attempt has an HTTP/1 connection to itself.
        self._socket: socket.socket | None = None

    def follow(self, request: httpx.Request, attempt: Attempt) -> None:
        """Call it before each attempt. Raises as ``check`` does."""
        own = request.extensions.get("trace")

        def trace(event: str, info: Any) -> None:
            with self._lock:
                if event == "http11.send_request_headers.started":
                    self.check()
                    self._socket = _current_socket()
                elif event == "http11.receive_response_headers.failed":
                    # An instrumented transport would record the shutdown as an error.
                    self.check()
                elif event == "http11.response_closed.started":
                    self._socket = None
            if own:
                own(event, info)

        request.extensions["trace"] = trace
        with self._lock:
            self._attempt = attempt
            self.check()

    def abort(self) -> None:
        """Reports the attempt as cancelled at once, even if its thread goes on."""
        with self._lock:
            self._attempt.fail(CancelledError(), None)
            self.has_lost = True
            if not self._has_ended:
                _losers.add(self)
            if self._socket:
                with suppress(OSError):
                    # A TLS socket's own method first drops its encryption, while the other thread may be writing.
                    socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def end(self) -> None:
        with self._lock:
            self._has_ended = True
            _losers.discard(self)

    def check(self) -> None:
        """Raises ``CancelledError`` after ``abort``."""
        if self.has_lost:
            raise CancelledError


def _current_socket() -> socket.socket | None:
    """The socket of the httpcore connection that is calling ``trace``. No event names a reused connection."""
    frame: FrameType | None = sys._getframe()
    while frame and frame.f_code.co_name != "handle_request":
        frame = frame.f_back
    stream = frame and getattr(frame.f_locals.get("self"), "_network_stream", None)
    found = stream and stream.get_extra_info("socket")
    return found if isinstance(found, socket.socket) else None


def _await_losers() -> None:
    """A loser takes its pool's lock as it ends, and a child would inherit that lock as held."""
    end = time.monotonic() + _FORK_GRACE
    while _losers and time.monotonic() < end:
        time.sleep(0.001)


_losers: set[Sender] = set()
os.register_at_fork(before=_await_losers, after_in_child=_losers.clear)
