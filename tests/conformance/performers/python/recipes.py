"""The commands for queues, barriers, run once, schedules, partitions and live configuration."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import quorate
import values
from lines import Arguments, Fields, given
from operations import Operations, done


class JobFailed(Exception):
    """The failure that a scenario asks of a job."""


class RecipeOperations(Operations):
    # Queues

    async def queue(self, arguments: Arguments) -> Fields:
        client = self._named(arguments, "client")
        name, queue = arguments.needed_text("as"), arguments.needed_text("name")
        options = given(
            priority=arguments.flag("priority"),
            ttl=arguments.seconds("ttl_ms"),
            max_deliveries=arguments.number("max_deliveries"),
            opens_at_size=arguments.number("opens_at_size"),
            opens_on_item=arguments.text("opens_on_item"),
            opens_on_release=arguments.flag("opens_on_release"),
        )
        arguments.end()
        self._things[name] = client.queue(queue, **options)
        return Fields()

    async def enqueue(self, arguments: Arguments) -> Fields:
        queue, value = self._named(arguments, "queue"), arguments.needed("value")
        options = given(
            priority=arguments.number("priority"),
            name=arguments.text("name"),
            idempotency_key=arguments.text("idempotency_key"),
            delay=arguments.seconds("delay_ms"),
        )
        arguments.end()
        id = await done(queue.put(value, **options))
        return Fields(added=id is not None, id=id or "")

    async def enqueue_all(self, arguments: Arguments) -> Fields:
        values = map(str, range(arguments.number("count") or 0))
        return Fields(count=len(await done(self._only(arguments, "queue").put_all(values))))

    async def reject_claim(self, arguments: Arguments) -> Fields:
        error = arguments.text("last_error")
        await done(self._only(arguments, "holding").reject(error))
        return Fields()

    async def postpone_claim(self, arguments: Arguments) -> Fields:
        delay = arguments.seconds("delay_ms")
        await done(self._only(arguments, "holding").postpone(delay))
        return Fields()

    async def list_queues(self, arguments: Arguments) -> Fields:
        prefix = arguments.text("prefix")
        return Fields(count=len(await done(self._only(arguments, "client").queues(prefix))))

    async def queue_items(self, arguments: Arguments) -> Fields:
        state = arguments.text("state")
        if not (items := await done(self._only(arguments, "queue").items(state))):
            return Fields(items=0)
        first = items[0]
        return Fields(items=len(items), id=first.id, has_holder=bool(first.holder), is_delayed=bool(first.due_in))

    async def retry_item(self, arguments: Arguments) -> Fields:
        id = arguments.text("id")
        return Fields(found=await done(self._only(arguments, "queue").retry(id)))

    async def remove_item(self, arguments: Arguments) -> Fields:
        id = arguments.text("id")
        return Fields(found=await done(self._only(arguments, "queue").remove(id)))

    async def pause_queue(self, arguments: Arguments) -> Fields:
        await done(self._only(arguments, "queue").pause())
        return Fields()

    async def resume_queue(self, arguments: Arguments) -> Fields:
        await done(self._only(arguments, "queue").resume())
        return Fields()

    async def claim(self, arguments: Arguments) -> Fields:
        queue, name = self._named(arguments, "queue"), arguments.needed_text("as")
        options = given(timeout=arguments.seconds("timeout_ms"))
        arguments.end()
        claim = await done(queue.claim(**options))
        fields = self._holding(name, claim)
        fields.put_under("", _item(claim))
        return fields

    async def ack(self, arguments: Arguments) -> Fields:
        await done(self._only(arguments, "holding").ack())
        return Fields()

    async def release_claim(self, arguments: Arguments) -> Fields:
        options = given(delay=arguments.seconds("delay_ms"), error=arguments.text("last_error"))
        await done(self._only(arguments, "holding").release(**options))
        return Fields()

    async def run_queue(self, arguments: Arguments) -> Fields:
        options = given(
            concurrency=arguments.number("concurrency"),
            retry_delay=arguments.seconds("retry_delay_ms"),
            max_retry_delay=arguments.seconds("max_retry_delay_ms"),
        )
        queue, calls = self._only(arguments, "queue"), []

        def job(claim: quorate.Claim) -> None:
            calls.append(claim.value)
            if claim.value == b"fail":
                raise JobFailed("the job failed")
            if claim.value == b"stop":
                queue.stop()

        await done(queue.run(self._job(job), **options))
        return Fields(calls=len(calls))

    async def release_queue(self, arguments: Arguments) -> Fields:
        await done(self._only(arguments, "queue").release())
        return Fields()

    async def queue_status(self, arguments: Arguments) -> Fields:
        status = await done(self._only(arguments, "queue").status())
        keys = ("ready", "claimed", "delayed", "dead", "waiting", "open", "paused")
        return Fields(**{key: getattr(status, key) for key in keys})

    async def dead_letters(self, arguments: Arguments) -> Fields:
        options = given(limit=arguments.number("limit"))
        items = await done(self._only(arguments, "queue").dead_letters(**options))
        fields = Fields(items=len(items))
        for number, item in enumerate(items):
            fields.put_under(f"item.{number}.", _item(item))
        return fields

    async def requeue_dead_letters(self, arguments: Arguments) -> Fields:
        return Fields(count=await done(self._only(arguments, "queue").requeue_dead_letters()))

    async def purge_queue(self, arguments: Arguments) -> Fields:
        return Fields(count=await done(self._only(arguments, "queue").purge()))

    async def reset_queue(self, arguments: Arguments) -> Fields:
        await done(self._only(arguments, "queue").reset())
        return Fields()

    # Barriers

    async def hold_barrier(self, arguments: Arguments) -> Fields:
        name, options = arguments.needed_text("as"), given(ttl=arguments.seconds("ttl_ms"))
        return self._holding(name, await done(self._barrier(arguments).hold(**options)))

    async def set_barrier(self, arguments: Arguments) -> Fields:
        await done(self._barrier(arguments).set())
        return Fields()

    async def remove_barrier(self, arguments: Arguments) -> Fields:
        return Fields(removed=await done(self._barrier(arguments).remove()))

    async def wait_barrier(self, arguments: Arguments) -> Fields:
        timeout = arguments.seconds("timeout_ms")
        await done(self._barrier(arguments).wait(timeout))
        return Fields()

    def _barrier(self, arguments: Arguments) -> Any:
        name = arguments.needed_text("name")
        return self._only(arguments, "client").barrier(name)

    async def enter(self, arguments: Arguments) -> Fields:
        name, barrier, count = arguments.needed_text("as"), arguments.needed_text("name"), arguments.number("count")
        options = given(ttl=arguments.seconds("ttl_ms"), timeout=arguments.seconds("timeout_ms"))
        double = self._only(arguments, "client").double_barrier(barrier, count, **options)
        return self._holding(name, await done(double.enter()))

    async def leave(self, arguments: Arguments) -> Fields:
        timeout = arguments.seconds("timeout_ms")
        await done(self._only(arguments, "holding").leave(timeout))
        return Fields()

    # Run once

    async def once(self, arguments: Arguments) -> Fields:
        name, job, scheduled = arguments.needed_text("as"), arguments.needed_text("name"), _scheduled(arguments)
        options = given(ttl=arguments.seconds("ttl_ms"), timeout=arguments.seconds("timeout_ms"))
        run = await done(self._only(arguments, "client").once(job, scheduled, **options).acquire())
        return Fields(none=True) if run is None else self._holding(name, run)

    async def done(self, arguments: Arguments) -> Fields:
        await done(self._only(arguments, "holding").done())
        return Fields()

    async def run_once(self, arguments: Arguments) -> Fields:
        name, scheduled = arguments.needed_text("name"), _scheduled(arguments)
        key, fail = arguments.needed("key"), arguments.flag("fail")
        client = self._only(arguments, "client")

        def job(run: quorate.Run) -> None:
            run.put(key, "ran")
            if fail:
                raise JobFailed

        async def async_job(run: quorate.AsyncRun) -> None:
            await run.put(key, "ran")
            if fail:
                raise JobFailed

        chosen = async_job if isinstance(client, quorate.AsyncClient) else job
        try:
            return Fields(value=await done(client.run_once(name, scheduled, chosen)))
        except JobFailed:
            return Fields(failed=True)

    async def run_schedule(self, arguments: Arguments) -> Fields:
        name, when = arguments.needed_text("name"), arguments.needed_text("when")
        options = given(
            zone=arguments.text("zone"),
            grace=arguments.seconds("grace_ms"),
            overlap=arguments.flag("overlap"),
            ttl=arguments.seconds("ttl_ms"),
        )
        schedule, times = self._only(arguments, "client").schedule(name, when, **options), []

        def job(run: quorate.ScheduledRun) -> None:
            times.append(round(run.scheduled.timestamp() * 1000))
            if len(times) == 1:
                raise JobFailed("the job failed")
            schedule.stop()

        await done(schedule.run(self._job(job)))
        return Fields(failed_ms=times[0], done_ms=times[-1])

    def _job(self, job: Callable[[Any], None]) -> Any:
        """`job` in the form that the client takes."""

        async def async_job(guard: Any) -> None:
            job(guard)

        return async_job if self._client_class is quorate.AsyncClient else job

    # Partitions

    def _group(self, arguments: Arguments, **options: object) -> Any:
        """The group that the remaining arguments describe."""
        name, count = arguments.needed_text("name"), arguments.number("count")
        return self._only(arguments, "client").partitions(name, **given(count=count, **options))

    async def run_partitions(self, arguments: Arguments) -> Fields:
        name, prefix, save = arguments.needed_text("as"), arguments.needed_text("prefix"), arguments.needed("save")
        service, address = arguments.text("service"), arguments.text("address")
        group = self._things[name] = self._group(
            arguments,
            ttl=arguments.seconds("ttl_ms"),
            weight=arguments.number("weight"),
            worker=arguments.text("worker"),
            grace=arguments.seconds("grace_ms"),
            handover_timeout=arguments.seconds("handover_timeout_ms"),
        )
        if service is not None:
            group.register(service, address)
        calls, saved = [], []

        async def job(partition: Any) -> None:
            calls.append(partition.name)
            index = "none" if partition.index is None else partition.index
            checkpoint = "none" if partition.checkpoint is None else partition.checkpoint.decode()
            await done(partition.put(prefix + partition.name, f"{index}:{checkpoint}"))
            while not partition.stopping:
                await done(partition.wait_stopping())
            await done(partition.save(save))
            saved.append(partition.name)

        def blocking_job(partition: quorate.Partition) -> None:
            with suppress(StopIteration):
                job(partition).send(None)

        await done(group.run(job if self._client_class is quorate.AsyncClient else blocking_job))
        return Fields(calls=len(calls), saved=len(saved))

    async def stop_partitions(self, arguments: Arguments) -> Fields:
        self._only(arguments, "run").stop()
        return Fields()

    async def add_partitions(self, arguments: Arguments) -> Fields:
        names = arguments.texts("names")
        await done(self._group(arguments).add(names))
        return Fields()

    async def remove_partitions(self, arguments: Arguments) -> Fields:
        names = arguments.texts("names")
        await done(self._group(arguments).remove(names))
        return Fields()

    async def partition_of(self, arguments: Arguments) -> Fields:
        key = _text_or_bytes(arguments.needed("key"))
        return Fields(value=self._group(arguments).partition_of(key))

    # Live configuration

    async def config(self, arguments: Arguments) -> Fields:
        name, prefix = arguments.needed_text("as"), arguments.needed_text("prefix")
        forbidden = arguments.text("reject_key")

        def validator(snapshot: quorate.ConfigSnapshot) -> None:
            if forbidden in snapshot:
                raise ValueError("forbidden key")

        options = given(
            document=arguments.flag("document"),
            json=arguments.flag("json"),
            validator=None if forbidden is None else validator,
            timeout=arguments.seconds("timeout_ms"),
        )
        self._things[name] = await done(self._only(arguments, "client").config(prefix, **options))
        return Fields()

    async def config_get(self, arguments: Arguments) -> Fields:
        key, absent = arguments.needed_text("key"), object()
        value = self._only(arguments, "config").get(key, absent)
        return Fields(none=True) if value is absent else Fields(value=values.config_value(value))

    async def config_snapshot(self, arguments: Arguments) -> Fields:
        return values.item(self._only(arguments, "config").snapshot())

    async def config_status(self, arguments: Arguments) -> Fields:
        config = self._only(arguments, "config")
        rejection, freshness = config.rejection, config.freshness
        fields = Fields(state=freshness.state, age_ms=round(freshness.age * 1000))
        if rejection is not None:
            fields.put_under("rejection.", Fields(revision=rejection.revision, message=rejection.message))
            if rejection.key is not None:
                fields.set("rejection.key", rejection.key)
        return fields

    async def watch_config(self, arguments: Arguments) -> Fields:
        name = arguments.needed_text("as")
        self._things[name] = self._reader(self._only(arguments, "config").changes())
        return Fields()

    async def close_config(self, arguments: Arguments) -> Fields:
        await done(self._only(arguments, "config").close())
        return Fields()

    def _only(self, arguments: Arguments, key: str) -> Any:
        """The object named by the one argument that is left."""
        named = self._named(arguments, key)
        arguments.end()
        return named


def _text_or_bytes(key: bytes) -> str | bytes:
    try:
        return key.decode()
    except UnicodeDecodeError:
        return key


def _item(item: quorate.QueueItem | quorate.Claim) -> Fields:
    fields = Fields(value=item.value, priority=item.priority, deliveries=item.deliveries)
    if item.name is not None:
        fields.set("name", item.name)
    if item.last_error is not None:
        fields.set("last_error", item.last_error)
    return fields


def _scheduled(arguments: Arguments) -> float:
    return int(arguments.needed("scheduled_ms")) / 1000
