"""A throwaway server that stands in for an application's cluster. Needs the distribution quorate-sdk."""

from __future__ import annotations

import os
import re
import subprocess
import uuid
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from datetime import datetime, timezone
from functools import partial
from time import monotonic, sleep

from quorate import ClosedError, FailedPreconditionError, KeyValue, Op, QuorateTimeoutError, UnavailableError, _quorate
from quorate._base import BaseClient
from quorate._config import _BaseConfig
from quorate._handles import Fenced, Registered

from . import Server, binary_path
from ._hook import Hook, reject_open_clients
from ._network import Relay, serving
from ._stubs import Application, stub_server

__all__ = ["Sandbox"]

_PARTITION_CHECKPOINT = re.compile(rb"(__quorate/partitions/[^/]+)/checkpoints/")
_PARTITION_WORKER = re.compile(rb"(__quorate/partitions/[^/]+)/workers/(.*)")

#: The exit codes of `quorate config publish --wait`.
_TIMED_OUT, _REJECTED = 8, 11


@dataclass
class _Stub:
    id: str
    resources: ExitStack
    start_again: Callable[[], None]


class Sandbox:
    """Starts a server, and redirects every client that this process makes from now on to it.

    Each method returns when all those clients have seen its effect, or raises `TimeoutError` after `timeout` seconds.
    `flags` are those of `Server`. Raises `RuntimeError` if a client is already open.
    """

    def __init__(self, *flags: str, timeout: float = 30) -> None:
        reject_open_clients()
        self.timeout = timeout
        self._resources = ExitStack()
        self._server = self._resources.enter_context(Server("--push-interval=0", *flags, timeout=timeout))
        self._relay = Relay(self._server.endpoint)
        self._hook = Hook(self._server.endpoint, self._resources.enter_context(serving(self._relay)))
        self._direct = self._resources.enter_context(self._hook.direct_client())
        self._stubs: dict[str, _Stub] = {}
        #: Each document's full name, its content and its flags.
        self._publications: list[tuple[str, str, tuple[str, ...]]] = []
        self.checkpoint()

    def stub(
        self,
        service: str,
        target: str | int | Application,
        *,
        zone: str = "",
        version: str = "",
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        """Lists `target` as an instance of `service`, in place of an earlier stub, in each client's namespace.

        `target` is `HOST:PORT`, a port on 127.0.0.1, or a WSGI or ASGI application, which then runs on a free port.
        An ASGI application needs uvicorn.
        """
        self._reject_cut()
        self._remove_stub(service)
        # A new id has a new circuit breaker.
        id = f"stub-{uuid.uuid4()}"
        with ExitStack() as resources:
            if callable(target):
                address = resources.enter_context(stub_server(target, self.timeout))
            else:
                address = f"127.0.0.1:{target}" if isinstance(target, int) else target
            for namespace in self._hook.namespaces.copy():
                owner = resources.enter_context(self._hook.direct_client(namespace))
                listed = owner.register(service, address, id=id, zone=zone, version=version, metadata=metadata)
                resources.enter_context(listed)
            again = partial(self.stub, service, target, zone=zone, version=version, metadata=metadata)
            self._stubs[service] = _Stub(id, resources.pop_all(), again)
        self._until_each(f"list the stub of {service!r}, which must match its selector", partial(_lists, service, id))

    def publish(self, name: str, content: str, *flags: str) -> None:
        """Publishes a configuration document, in each client's namespace unless `name` is `NAMESPACE/NAME`.

        `flags` are those of `quorate config publish`. Raises `ValueError` if the server refuses the content.
        A program's validator may still reject it.
        """
        self._reject_cut()
        for full_name in (
            [name] if "/" in name else [f"{namespace}/{name}" for namespace in self._hook.namespaces.copy()]
        ):
            self._publish(full_name, content, flags)
            self._publications.append((full_name, content, flags))

    def take_away(self, name: str) -> None:
        """Makes this process lose the lock, leadership or permits of that name. Waits until it holds one."""
        self._reject_cut()

        def take() -> bool:
            held = [guard for guard in self._guards() if getattr(guard, "name", None) == name]
            taken = {guard.key: guard.token for guard in held if self._direct.delete(guard.key)}
            self._await_loss(taken)
            return bool(taken)

        self._until(f"this process to hold a lock, leadership or permit named {name!r}", take)

    def fire(self, name: str, time: datetime | float | None = None) -> datetime:
        """Runs the next time of a schedule now, or else `time`, and returns that time when the job has ended.

        Waits until the application has called the schedule's `run`. Raises `RuntimeError` if the job has failed.
        """
        self._reject_cut()
        seconds, outcome, error = _quorate.fire_schedule(self._direct._core, name, time, self.timeout).wait()
        scheduled = datetime.fromtimestamp(seconds, timezone.utc)
        if outcome != "succeeded":
            raise RuntimeError(f"the job {name!r} has failed for {scheduled}: {error or outcome}")
        return scheduled

    def drain(self, name: str) -> None:
        """Waits until the application has finished all items of a queue, and skips their delays.

        Raises `RuntimeError` if the queue then has dead letters.
        """
        self._reject_cut()
        queue = self._direct.queue(name)

        def is_empty() -> bool:
            for item in queue.items("delayed"):
                # It has become due, and is claimed.
                with suppress(FailedPreconditionError):
                    queue.retry(item.id)
            status = queue.status()
            return not (status.ready or status.claimed or status.delayed)

        self._until(f"the application to finish the items of queue {name!r}", is_empty)
        if dead := queue.dead_letters(1):
            raise RuntimeError(f"an item of queue {name!r} has failed: {dead[0].last_error}")

    def take(self, group: str, partition: str | int) -> bytes | None:
        """Makes the application hand a partition of `group` over, and returns its checkpoint when its job has returned.

        The partition has no owner until `give`.
        """
        self._reject_cut()
        return _quorate.take_partition(self._direct._core, group, str(partition), self.timeout).wait()

    def give(self, group: str, partition: str | int, checkpoint: str | bytes | None = None) -> None:
        """Returns a partition to the application, with `checkpoint` if that is given. Waits until a worker owns it."""
        self._reject_cut()
        _quorate.give_partition(self._direct._core, group, str(partition), checkpoint, self.timeout).wait()

    def cut(self) -> None:
        """Makes the server unreachable. Each client is then `disconnected`, and its views are `stale`."""
        self._relay.cut()
        clients = self._hook.clients()
        with ExitStack() as watches:
            # An idle client would notice nothing.
            for client in clients:
                watches.enter_context(closing(client._core.watch("sandbox", False, 0, False)))
            self._until_each("notice the cut", lambda client: client not in clients or _is_cut_off(client))

    def restore(self) -> None:
        """Ends a cut. Each client is then `connected`, and its views are `live`."""
        if self._relay.is_cut:
            self._relay.is_cut = False
            self._until_each("reconnect", _reconnects)
            configs = self._hook.created(_BaseConfig)
            self._until("each configuration to reconnect", lambda: not any(map(_is_interrupted, configs)))

    def checkpoint(self) -> None:
        """Records the keys, documents, stubs and registrations that `reset` keeps."""
        self._kept_keys = self._keys()
        self._kept_publications = len(self._publications)
        self._kept_stubs = list(self._stubs.values())
        self._kept_registrations = self._hook.created(Registered)

    def reset(self) -> None:
        """Ends a cut, and returns to the last checkpoint.

        Guards that were acquired since then are lost, and so are partitions whose own checkpoint has changed.
        """
        self.restore()
        for service in list(self._stubs):
            self._remove_stub(service)
        self._reset_registrations()
        self._reset_keys()
        self._reset_documents()
        for stub in self._kept_stubs:
            stub.start_again()

    def log(self) -> str:
        """The last 64 KiB of the server's log."""
        return self._server.log()

    def stop(self) -> None:
        """Closes the clients, and stops the stubs and the server. Later clients reach no server."""
        self._relay.is_cut = False
        with self._resources:
            for client in self._hook.clients():
                client._core.close().wait()
            for stub in self._stubs.values():
                stub.resources.close()

    def __enter__(self) -> Sandbox:
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def _config(self, *arguments: str, content: str = "") -> None:
        command = [str(binary_path()), "config", *arguments, "--endpoints", self._server.endpoint]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
        done = subprocess.run(command, input=content.encode(), env=environment, capture_output=True, check=False)
        if done.returncode not in (0, _REJECTED):
            error = TimeoutError if done.returncode == _TIMED_OUT else ValueError
            raise error(done.stderr.decode().strip())

    def _publish(self, name: str, content: str, flags: tuple[str, ...]) -> None:
        self._config("publish", "-", f"--name={name}", *flags, "--wait", f"--timeout={self.timeout}", content=content)

    def _reset_documents(self) -> None:
        changed = {name for name, _, _ in self._publications[self._kept_publications :]}
        del self._publications[self._kept_publications :]
        # A purge also drops the test's schema, parents and history.
        for name in changed:
            self._config("delete", name, "--purge", "--force", "--yes")
        for name, content, flags in self._publications:
            if name in changed:
                self._publish(name, content, flags)

    def _remove_stub(self, service: str) -> None:
        if stub := self._stubs.pop(service, None):
            stub.resources.close()
            self._await_removal(service, stub.id)

    def _await_removal(self, service: str, id: str) -> None:
        self._until_each(f"drop {id} from {service!r}", lambda client: not _lists(service, id, client))

    def _reset_registrations(self) -> None:
        added = set(self._hook.created(Registered)).difference(self._kept_registrations)
        for each in added:
            if each._native.is_active():
                each._registration.deregister().wait()
        # A registration in another namespace, or on another server, can have the same id.
        staying = {(kept.service, kept.id) for kept in self._kept_registrations if kept._native.is_active()}
        for service, id in {(each.service, each.id) for each in added} - staying:
            self._await_removal(service, id)

    def _keys(self) -> dict[bytes, KeyValue]:
        """Newest first, so that a waiter's key is deleted before its holder's."""
        return {kv.key: kv for kv in self._direct.range("", sort="create_revision", descending=True).kvs}

    def _reset_keys(self) -> None:
        keys = self._keys()
        undo = {key: Op.delete(key) for key in keys if key not in self._kept_keys}
        for key, kept in self._kept_keys.items():
            # A leased key belongs to its holder, who may have released it.
            if not kept.lease and keys.get(key) != kept:
                undo[key] = Op.put(key, kept.value)
        # A live worker stays in its group. It would join again anyway, with handovers that outlast the reset.
        for worker in filter(_PARTITION_WORKER.search, keys):
            for own in (rb"\g<0>", rb"\1/plans/\2", rb"\1/set"):
                undo.pop(_PARTITION_WORKER.sub(own, worker), None)
        # A partition that starts again during the reset must not read the test's checkpoint.
        order = sorted(undo, key=lambda key: not _PARTITION_CHECKPOINT.search(key))
        revisions: dict[bytes, int] = {}
        for key in order:
            # A partition's owner has its checkpoint in memory, so it must start again.
            owners = {_PARTITION_CHECKPOINT.sub(rb"\1/owners/", key, count=1)} - {key}
            revision = self._direct.txn(then=[undo[key], *map(Op.delete, owners)]).revision
            revisions |= dict.fromkeys([key, *owners], revision)
        self._await_loss(revisions)
        for config in self._hook.created(_BaseConfig):
            last = max((at for key, at in revisions.items() if key.startswith(config.prefix.encode())), default=0)
            self._until(f"the configuration {config.prefix} to be reset", partial(_has_reached, config, last))

    def _guards(self) -> list[Fenced]:
        # `is_lost` would count this thread as one that works under the guard.
        return [guard for guard in self._hook.created(Fenced) if guard._native.is_active()]

    def _await_loss(self, revisions: Mapping[bytes, int]) -> None:
        """Waits for each key's guard up to that revision. A partition's next guard has the same key."""

        def are_lost() -> bool:
            return all(guard.token > revisions[guard.key] for guard in self._guards() if guard.key in revisions)

        self._until("the guards to be lost", are_lost)

    def _reject_cut(self) -> None:
        if self._relay.is_cut:
            raise RuntimeError("no client can see this change during a cut; make it before cut() or after restore()")

    def _until_each(self, action: str, is_done: Callable[[BaseClient], bool]) -> None:
        self._until(f"each client to {action}", lambda: all(map(is_done, self._hook.clients())))

    def _until(self, event: str, is_done: Callable[[], bool]) -> None:
        deadline = monotonic() + self.timeout
        while not is_done():
            if monotonic() > deadline:
                raise TimeoutError(f"waited {self.timeout} s for {event}")
            sleep(0.005)


def _lists(service: str, id: str, client: BaseClient) -> bool:
    view = client.service(service).view
    return view is not None and any(instance.id == id for instance in view.instances)


def _is_cut_off(client: BaseClient) -> bool:
    return client.connection_state == "disconnected" and not client.metrics()["services_live"]


def _reconnects(client: BaseClient) -> bool:
    # A response ends the client's backoff.
    client._core.connected().wait()
    counts = client.metrics()
    lacks_session = 0 < counts["sessions_opened"] == counts["sessions_broken"]
    return not (lacks_session or counts["services_stale"] or counts["services_unknown"])


def _is_interrupted(config: _BaseConfig) -> bool:
    return isinstance(config.freshness.error, UnavailableError | QuorateTimeoutError)


def _has_reached(config: _BaseConfig, revision: int) -> bool:
    is_closed = isinstance(config.freshness.error, ClosedError)
    return is_closed or (config.rejection or config.snapshot()).revision >= revision
