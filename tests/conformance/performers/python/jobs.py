"""The ``run`` of each recipe, with a job that follows a script."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import quorate
from lines import Arguments, Fields, given
from operations import done
from recipes import JobFailed, RecipeOperations


class Script:
    def __init__(self, acts: list[str], stop: Callable[[], None]) -> None:
        self._acts, self.stop = acts, stop
        self.keys: list[bytes] = []
        self._lock = threading.Lock()

    def _begin(self, guard: Any) -> tuple[int, str]:
        with self._lock:
            self.keys.append(guard.key)
            return len(self.keys), self._acts[min(len(self.keys), len(self._acts)) - 1]

    def job(self, guard: Any) -> int:
        call, act = self._begin(guard)
        if act.startswith("late"):
            guard.lost.wait()
        if act == "hang":
            threading.Event().wait()
        return _end(call, act)

    async def async_job(self, guard: Any) -> int:
        call, act = self._begin(guard)
        if act.startswith(("late", "hang")):
            # The loss cancels the task.
            with suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
        if act == "hang":
            await asyncio.Event().wait()
        return _end(call, act)


def _end(call: int, act: str) -> int:
    if act.endswith("fail"):
        raise JobFailed("the job failed")
    if act in ("panic", "exit"):
        raise SystemExit(12345 if act == "panic" else 0)
    return call


class JobOperations(RecipeOperations):
    async def run_jobs(self, arguments: Arguments) -> Fields:
        run, kind, name = (arguments.needed_text(key) for key in ("as", "recipe", "name"))
        acts, lanes = arguments.texts("script") or [], arguments.number("lanes") or 1
        limits = quorate.HoldLimits(max_hold=arguments.seconds("max_hold_ms"))
        options = given(ttl=arguments.seconds("ttl_ms"), limits=limits)
        client = self._only(arguments, "client")
        subject = {"schedule": ["1s"], "partitions": [lanes]}.get(kind, [])
        recipe = getattr(client, kind)(name, *subject, **options)
        script = self._things[run] = Script(acts, recipe.cancel if kind == "election" else recipe.stop)
        job = script.async_job if isinstance(client, quorate.AsyncClient) else script.job
        try:
            result = await done(recipe.run(job, concurrency=lanes) if kind == "queue" else recipe.run(job))
        except (JobFailed, SystemExit):
            return Fields(failed=True)
        return Fields() if result is None else Fields(result=result)

    async def jobs(self, arguments: Arguments) -> Fields:
        script, stops = self._things.get(arguments.needed_text("run")), arguments.flag("stop")
        arguments.end()
        if stops:
            script.stop()
        keys = list(script.keys) if script else []
        return Fields(calls=len(keys), key=keys[-1] if keys else "")
