"""Calls a program's function under a run or a leadership, and rejects one whose body would not have run."""

import inspect
from collections.abc import Callable
from typing import Any, TypeVar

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
