"""Calls a program's function under a guard, rejects one whose body would not have run, and describes its errors."""

import inspect
from collections.abc import Callable
from typing import Any, TypeVar

from quorate._errors import QuorateError

Held = TypeVar("Held")
T = TypeVar("T")


def call_job(job: Callable[[Held], T], held: Held) -> T:
    if inspect.isawaitable(result := job(held)):
        raise TypeError("an async job requires an AsyncClient")
    return _finished(result)


async def await_job(job: Callable[[Held], object], held: Held) -> Any:
    result = job(held)
    return _finished(await result if inspect.isawaitable(result) else result)


def _finished(result: T) -> T:
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError("the job returned a generator, whose body has not run; pass a function without yield")
    return result


def code_behind(error: BaseException | None, depth: int = 4) -> int:
    """The number of the SDK's error among the causes of an error, or of all in a ``TaskGroup``'s; otherwise 0."""
    if error is None or depth == 0:
        return 0
    if isinstance(group := getattr(error, "exceptions", None), tuple):
        return min((code_behind(member, depth - 1) for member in group), default=0)
    return error.number if isinstance(error, QuorateError) else code_behind(error.__cause__, depth - 1)


def printable(text: str) -> str:
    """Replaces lone surrogates, which UTF-8 cannot hold."""
    return text.encode(errors="replace").decode()


def summary(error: BaseException | str) -> str:
    """The text that is stored with an item or a run: ``TypeName: message``."""
    if isinstance(error, str):
        return printable(error)
    try:
        message = printable(str(error))
    except Exception:
        message = ""
    return f"{type(error).__name__}: {message}" if message else type(error).__name__
