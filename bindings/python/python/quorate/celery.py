"""Celery beat on several replicas: ``celery -A app beat -S quorate.celery:Scheduler``.

Beat counts an interval from its own last send, so replicas share no scheduled times. Instead they elect a leader, which
keeps each task's last send in a fenced key. A leader that dies between a send and that write makes the task repeat.
"""

from __future__ import annotations

import json
from contextlib import nullcontext, suppress
from datetime import datetime
from math import inf
from time import monotonic
from typing import Any

from celery import beat  # type: ignore[import-untyped]
from celery.utils.time import maybe_make_aware  # type: ignore[import-untyped]

from quorate._errors import InvalidArgumentError, LockLostError, OutOfRangeError, QuorateError, SessionExpiredError
from quorate._jobs import summary
from quorate._limits import HoldLimits
from quorate._sync import Client
from quorate._sync_handles import Leadership

__all__ = ["Scheduler"]

#: Seconds between a standby's looks at the election, and a leader's at its leadership.
_POLL_INTERVAL = 1.0
#: Seconds by which a stored send may lie in the future. Beyond that, the last leader's clock or this one is wrong.
_MAX_SKEW = 60


class Scheduler(beat.Scheduler):  # type: ignore[misc]
    """Sends each periodic task from one of all replicas. The client is configured by the ``QUORATE_*`` variables.

    The setting ``quorate_beat_name`` is the same on all replicas, and differs between applications; by default it is
    the application's name. ``quorate_beat_ttl``: seconds until a dead leader is replaced; 10 by default.
    """

    def __init__(self, app: Any, *args: Any, **kwargs: Any) -> None:
        self._name = app.conf.get("quorate_beat_name") or app.main
        if self._name in (None, "__main__"):
            raise InvalidArgumentError("the Celery application has no name; pass one, or set quorate_beat_name")
        self._ttl = app.conf.get("quorate_beat_ttl") or 10
        self._keys = f"{self._name}/celery-beat/last-run/"
        self._client: Client | None = None
        self._leadership: Leadership | None = None
        self._is_loaded = False
        #: A leader whose tick outlasts this time is replaced. Celery waits for its broker inside a tick.
        self._deadline = inf
        #: Unix seconds of the sends that no server has confirmed, by entry.
        self._unrecorded: dict[str, float] = {}
        super().__init__(app, *args, **kwargs)

    def create_client(self) -> Client:
        """Override this to pass options. The scheduler closes the client."""
        return Client()

    def setup_schedule(self) -> None:
        # The order of Celery's default scheduler. In that of the base class, the merge removes the default entries.
        self.merge_inplace(self.app.conf.beat_schedule)
        self.install_default_entries(self.schedule)

    def tick(self, *args: Any, **kwargs: Any) -> float:
        try:
            if self._lead():
                self._deadline = monotonic() + self._ttl
                return float(min(super().tick(*args, **kwargs), _POLL_INTERVAL))
        except QuorateError as error:
            if not (error.retryable or isinstance(error, LockLostError | SessionExpiredError)):
                raise
            self.logger.warning("beat: Sending nothing for now: %s", error)
            # An entry may have advanced without being sent.
            self._is_loaded = False
        finally:
            self._deadline = inf
        return _POLL_INTERVAL

    def apply_entry(self, entry: Any, producer: Any = None) -> None:
        assert self._client and self._leadership, "only the leader ticks"
        # `reserve` has put the entry's successor into the schedule.
        time = self.schedule[entry.name].last_run_at.timestamp()
        run = None
        # The run only shows the send in the jobs' status, so a name or a time that does not fit it is no obstacle.
        with suppress(InvalidArgumentError, OutOfRangeError):
            run = self._client.once(f"{self._name}/{entry.name}", time, timeout=self._ttl).acquire()
        with run or nullcontext():
            self._leadership.txn()  # Raises if another replica leads.
            self.logger.info("Scheduler: Sending due task %s (%s)", entry.name, entry.task)
            try:
                self.apply_async(entry, producer=producer, advance=False)
            except Exception as error:
                self.logger.exception("Message Error: %s", error)
                if run:
                    run._guard.set_error(summary(error))
            else:
                self._unrecorded[entry.name] = time
                return self._record(self._leadership)
        # The send has failed. If the broker stays away, the leadership ends, and the next leader sends the task.
        with self.app.connection_for_write() as connection:
            connection.ensure_connection(interval_max=2)
        self._leadership.put(self._keys + entry.name, repr(time))

    def close(self) -> None:
        client, leadership, self._client, self._leadership = self._client, self._leadership, None, None
        if leadership:
            with suppress(QuorateError), leadership:
                self._record(leadership)
        if client:
            client.close()
        super().close()

    def _lead(self) -> bool:
        client = self._client = self._client or self.create_client()
        if self._leadership and self._leadership.is_lost:
            lost, self._leadership = self._leadership, None
            self.logger.warning("beat: No longer the leader")
            with suppress(QuorateError):
                lost.resign()
        if not self._leadership:
            limits = HoldLimits(healthy=lambda: monotonic() < self._deadline, interval=_POLL_INTERVAL)
            election = client.election(f"{self._name}/celery-beat/leader", ttl=self._ttl, limits=limits)
            if election.leader():
                return False
            self._leadership, self._is_loaded = election.campaign("", timeout=0), False
            self.logger.info("beat: Now the leader")
        if not self._is_loaded:
            self._load(client, self._leadership)
        return True

    def _load(self, client: Client, leadership: Leadership) -> None:
        """Without this, a standby would send every task that was due since its own start."""
        stored = {kv.key.decode().removeprefix(self._keys): float(kv.value) for kv in client.range(self._keys).kvs}
        key, zone = f"{self._name}/celery-beat/entries", str(self.app.conf.timezone or "UTC")
        zones = dict.fromkeys(self.schedule, zone)
        last_zones = json.loads(kv.value) if (kv := client.get(key)) else zones
        for name, entry in self.schedule.items():
            now = entry.default_now()
            own = (maybe_make_aware(entry.last_run_at) if now.tzinfo else entry.last_run_at).timestamp()
            time = max(stored.get(name, 0), self._unrecorded.pop(name, 0)) or own
            if last_zones.get(name) != zone:
                # Like beat alone, make up for no times from before an entry's return or a change of the zone.
                time = max(time, own)
            if time > now.timestamp() + _MAX_SKEW and "last_run_at" not in self.app.conf.beat_schedule.get(name, ()):
                self.logger.warning("beat: The last send of %s lies in the future; check the hosts' clocks", name)
                time = now.timestamp()
            if time != stored.get(name):
                # This includes a new entry, whose first interval must not start again with each leader.
                self._unrecorded[name] = time
            if time != own:
                entry.last_run_at = datetime.fromtimestamp(time, now.tzinfo)
        self._record(leadership)
        leadership.put(key, json.dumps(zones))
        self.populate_heap()
        self._is_loaded = True

    def _record(self, leadership: Leadership) -> None:
        for name, time in self._unrecorded.copy().items():
            leadership.put(self._keys + name, repr(time))
            self._unrecorded.pop(name, None)
