"""Redirects the SDK's new clients, and records what the application creates."""

from __future__ import annotations

import gc
import os
import weakref
from typing import TypeVar

from quorate import Client, _testing
from quorate._base import BaseClient

from . import _endpoints

T = TypeVar("T")
#: The prefixes of the variables that describe a real cluster.
_REAL = tuple(f"QUORATE_{name}" for name in ("TLS_", "BACKUP_", "CREDENTIALS", "USER", "PASSWORD", "TOKEN"))


def default_namespace() -> str:
    return os.environ.get("QUORATE_NAMESPACE", "").strip(" \t\r\n\"'") or "default"


def reject_open_clients() -> None:
    # The SDK lists no clients outside tests. `isinstance` would evaluate lazy objects, such as Django's settings.
    clients = (each for each in gc.get_objects() if issubclass(type(each), BaseClient))
    if any(client.connection_state != "closed" for client in clients):
        raise RuntimeError(
            "a Quorate client is already open, and may use a real cluster; start the sandbox before the application "
            "is imported, in pytest with 'addopts = -p quorate_server.pytest_sandbox'"
        )


class Hook:
    def __init__(self, server: str, relay: str) -> None:
        """Installs itself for good: a client that is made after the tests must not reach a real cluster either."""
        self._server, self._relay = server, relay
        self.namespaces = {default_namespace()}
        #: Not a `WeakSet`, which cannot be copied while another thread adds to it.
        self._created: weakref.WeakKeyDictionary[object, None] = weakref.WeakKeyDictionary()
        # For child processes.
        for name in [name for name in os.environ if name.startswith(_REAL)]:
            del os.environ[name]
        os.environ.update(QUORATE_ENDPOINTS=relay, QUORATE_CACHE_DIR="off")
        _testing.hook = self

    def redirect(self, servers: list[str], namespace: str | None) -> tuple[str, str] | None:
        if servers and self._relay not in servers and _endpoints.issuperset(servers):
            return None
        if namespace is None:
            namespace = "default" if servers else default_namespace()
        self.namespaces.add(namespace)
        return self._relay, namespace

    def track(self, created: object) -> None:
        self._created[created] = None

    def created(self, kind: type[T]) -> list[T]:
        return [each for ref in self._created.keyrefs() if isinstance(each := ref(), kind)]

    def clients(self) -> list[BaseClient]:
        return [client for client in self.created(BaseClient) if client.connection_state != "closed"]

    def direct_client(self, namespace: str = "default") -> Client:
        """A client for the sandbox itself, which no cut affects."""
        return Client(self._server, namespace=namespace, credentials="", tls_server_name="", user="")
