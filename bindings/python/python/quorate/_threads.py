"""The parts of the blocking client that are not generated: the counterparts of ``_tasks.py``."""

from __future__ import annotations

import inspect
import queue
import threading
from collections.abc import Callable
from contextlib import suppress
from types import TracebackType
from typing import Generic, TypeVar

from quorate import _quorate
from quorate._errors import ForkedClientError, QuorateError
from quorate._handles import Fenced
from quorate._logging import logger
from quorate._sync_held import _Renewed
from quorate._values import (
    Duration,
    WatchBatch,
)

T = TypeVar("T")
Guard = TypeVar("Guard", bound="Guarded")


class Stream(Generic[T]):
    """An iterator that waits for what comes next. It ends when it or its client is closed."""

    def __init__(self, stream: _quorate.Stream[T]) -> None:
        self._stream = stream

    def __iter__(self) -> Stream[T]:
        return self

    def __next__(self) -> T:
        item = self.next()
        if item is None:
            raise StopIteration
        return item

    def next(self, timeout: Duration | None = None) -> T | None:
        """The next item, or ``None`` at the end. Raises ``QuorateTimeoutError`` after ``timeout``
        seconds; the stream stays open, and loses no item."""
        return self._stream.next(timeout).wait()

    def close(self) -> None:
        """Ends it, also for a thread that waits for the next item."""
        self._stream.close()

    def __enter__(self) -> Stream[T]:
        return self

    def __exit__(self, *_: object) -> None:
        with suppress(ForkedClientError):
            self.close()


Watch = Stream[WatchBatch]


def watching(stream: _quorate.Stream[WatchBatch], core: _quorate.Core | None) -> Watch:
    """The result of ``Client.watch``. ``core`` is ``None`` for a watch with a start revision, which need not wait."""
    if core is not None:
        core.watches_started().wait()
    return Stream(stream)


class Guarded(Fenced, _Renewed):
    """Guards a block."""

    def __enter__(self: Guard) -> Guard:
        self._begin_block(is_async=False)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if not self._releases_later(error):
            self._end_block(error)


def thread_id() -> int:
    # Not an alias, because gevent may replace the function later.
    return threading.get_ident()


def check_on_thread(checks: _quorate.Stream[_quorate.Check], healthy: Callable[[], object]) -> None:
    """The calls stay on one thread, which may have its own connections, until one of them hangs."""
    questions: queue.Queue[_quorate.Check | None] = queue.Queue()
    idle = threading.Semaphore(0)

    def answer() -> None:
        # Only the end of the program, or a fork, fails it.
        with suppress(QuorateError):
            while question := questions.get():
                result = _result(healthy)
                idle.release()
                question.report(result)
        questions.put(None)

    def dispatch() -> None:
        # At the end of the program, no thread can start.
        with suppress(QuorateError, RuntimeError):
            for question in Stream(checks):
                if not idle.acquire(blocking=False):
                    threading.Thread(target=answer, name="quorate-check", daemon=True).start()
                questions.put(question)
        questions.put(None)

    threading.Thread(target=dispatch, name="quorate-check", daemon=True).start()


def _result(healthy: Callable[[], object]) -> bool | None:
    try:
        result = healthy()
        if inspect.isawaitable(result):
            raise TypeError("an async health check requires an AsyncClient")
        return None if result is None else bool(result)
    except Exception:
        logger.exception("a health check raised an exception")
        return False
