"""The hook through which the sandbox of quorate-server reaches an application's clients."""

from __future__ import annotations

from typing import Protocol


class Hook(Protocol):
    def redirect(self, servers: list[str], namespace: str | None) -> tuple[str, str] | None:
        """The endpoint and namespace of a new client, or ``None`` to leave it alone."""

    def track(self, created: object) -> None:
        """Receives each redirected client, and each guard, registration and configuration."""


hook: Hook | None = None


def track(created: object) -> None:
    if hook:
        hook.track(created)
