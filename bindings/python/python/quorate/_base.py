"""What both clients have in common: how they are made, and all that never waits."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Literal

from quorate import _exit, _logging, _quorate, _testing
from quorate._errors import UnavailableError
from quorate._values import ConnectionState, Duration, Instance, Labels, Policy

Algorithm = Literal["p2c", "weighted_random", "weighted_round_robin", "maglev"]
SortBy = Literal["key", "version", "create_revision", "mod_revision", "value"]


def _addresses(given: str | Iterable[str] | None) -> list[str]:
    return [given] if isinstance(given, str) else list(given or ())


def prepare_process() -> None:
    """Called by the native module whenever a client opens, which it does again in a forked child."""
    _logging.start()
    _exit.install_hooks()


def decided(admission: _quorate.Admission | None, service: str) -> _quorate.Admission:
    """The result of ``try_admit`` after the wait for the policy."""
    if admission is None:
        raise UnavailableError(f"the policy of service {service} has not arrived")
    return admission


class BaseClient:
    """See ``Client`` and ``AsyncClient``."""

    def __init__(
        self,
        servers: str | Iterable[str] | None = None,
        *,
        namespace: str | None = None,
        cache_dir: str | os.PathLike[str] | None = None,
        request_timeout: Duration = 5.0,
        connect_timeout: Duration = 2.0,
        algorithm: Algorithm = "p2c",
        balancer: Mapping[str, float | str | timedelta] | None = None,
        client_name: str | None = None,
        static_instances: Mapping[str, Iterable[Instance]] | None = None,
        selectors: Mapping[str, str] | None = None,
        majority: bool | str = False,
        tls_ca: str | os.PathLike[str] | None = None,
        tls_cert: str | os.PathLike[str] | None = None,
        tls_key: str | os.PathLike[str] | None = None,
        tls_server_name: str | None = None,
        credentials: str | os.PathLike[str] | None = None,
        user: str | None = None,
        password: str | None = None,
        password_file: str | os.PathLike[str] | None = None,
        token: str | None = None,
        backup_endpoints: str | Iterable[str] | None = None,
        backup_credentials: str | os.PathLike[str] | None = None,
        caller: str | None = None,
        zone: str | None = None,
        ignore_policies: bool | str = False,
        admit_without_policy: bool | str = False,
    ) -> None:
        """Does not connect yet: see ``connected``.

        ``servers``: ``host:port`` of each server of one cluster, in any order, as a list or
        separated by commas. Default: ``QUORATE_ENDPOINTS``, or else ``127.0.0.1:2379``.
        ``namespace``: that of services. Default: ``QUORATE_NAMESPACE`` if no ``servers`` are
        given, or else ``default``.
        ``cache_dir``: the directory in which services, policies and configurations survive a restart of
        this program, or ``"off"``. Default: ``QUORATE_CACHE_DIR``, or else ``quorate`` in the user's
        cache directory.
        ``request_timeout``: seconds a call may take, failover included. Like every time, it may
        also be text such as ``"1m30s"``, or a ``timedelta``.
        ``algorithm``: how instances are picked.
        ``balancer``: settings of breakers, ejection, slow start and the retry budget, by name,
        such as ``{"panic_threshold": 0.3, "slow_start_window_ms": "30s"}``;
        docs/reference/balancer-settings.md lists them.
        ``client_name``: for people who read the servers' logs.
        ``static_instances``: what a service falls back on while neither a server nor the cache
        knows it.
        ``selectors``: by service, which of its instances the servers are to send, such as
        ``{"web": "zone=fra-1,version=2,metadata.tier=gold,subset=20"}``.
        ``majority``: registering returns when most replicas have the instance, not the first.

        The options for TLS and authentication default to their variables, such as
        ``QUORATE_TLS_CA``; an empty string means none. Any TLS option, or an ``https://`` address,
        turns TLS on. Files are read again when they change.

        ``tls_ca``: PEM file with the CAs of the servers' certificates. Default: the system's roots.
        ``tls_cert``, ``tls_key``: PEM files with the client's certificate and key, for mutual TLS.
        ``tls_server_name``: the name in the servers' certificates. Default: each address's host.
        ``credentials``: one PEM file with a key, its certificate and the CA.
        ``user``, with ``password`` or ``password_file``: the client logs in whenever it needs to.
        ``token``: a JWT to send instead of logging in.

        ``backup_endpoints``: the servers of a standby cluster. The client registers in both
        clusters, discovers from the standby while the primary is unreachable, and uses it for keys
        and locks once it is promoted. Default: ``QUORATE_BACKUP_ENDPOINTS`` if no ``servers`` are
        given.
        ``backup_credentials``: a ``credentials`` file for the standby, if it has a CA of its own.

        ``caller``, ``zone``: this program's service name (``web`` or ``shop/web``) and zone, for
        traffic policies and the call graph. Default: ``QUORATE_CALLER`` and ``QUORATE_ZONE``, or
        else those of the first instance that this client registers.
        ``ignore_policies``: pick and admit as if no service had a policy; also
        ``QUORATE_IGNORE_POLICIES``.
        ``admit_without_policy``: admit every call while no server is reachable and the disk cache
        lacks the policy; also ``QUORATE_ADMIT_WITHOUT_POLICY``.
        """
        servers = _addresses(servers)
        if redirected := _testing.hook and _testing.hook.redirect(servers, namespace):
            servers, namespace = [redirected[0]], redirected[1]
            cache_dir, static_instances, backup_endpoints = "off", None, None
            # An empty option also overrides its variable.
            tls_ca = tls_cert = tls_key = tls_server_name = credentials = backup_credentials = ""
            user = password = password_file = token = ""
        static = static_instances or {}
        self._core = _quorate.Core(
            servers,
            namespace,
            cache_dir,
            request_timeout,
            connect_timeout,
            algorithm,
            {
                name: value / timedelta(milliseconds=1) if isinstance(value, timedelta) else value
                for name, value in dict(balancer or {}).items()
            },
            client_name,
            {service: list(instances) for service, instances in static.items()},
            dict(selectors or {}),
            majority,
            {
                "tls_ca": tls_ca,
                "tls_cert": tls_cert,
                "tls_key": tls_key,
                "tls_server_name": tls_server_name,
                "credentials": credentials,
                "user": user,
                "password": password,
                "password_file": password_file,
                "token": token,
                "backup_credentials": backup_credentials,
            },
            _addresses(backup_endpoints),
            caller,
            zone,
            ignore_policies,
            admit_without_policy,
        )
        if redirected:
            _testing.track(self)

    @property
    def connection_state(self) -> ConnectionState:
        """Whether a server is reachable, from memory. It is ``idle`` until the first attempt to
        connect has ended."""
        return self._core.connection_state()

    @property
    def caller(self) -> str | None:
        """This program's ``namespace/name``, as in the header ``quorate-caller``."""
        return self._core.caller()

    @property
    def zone(self) -> str | None:
        """The zone that this program prefers under a policy with ``zones``."""
        return self._core.zone()

    def service(self, name: str) -> _quorate.Service:
        """A handle for those who pick often from one service, which is followed from now on."""
        return self._core.service(name)

    def pick(
        self,
        service: str,
        *,
        hash: int | str | bytes | None = None,
        exclude: Iterable[str] = (),
        method: str | None = None,
        path: str | None = None,
        labels: Labels | None = None,
        baggage: str | None = None,
        headers: Labels | None = None,
    ) -> _quorate.Pick:
        """Chooses an instance for one call, from memory: no network, no waiting.

        ``hash``: a key that maps to the same instance on every client, under every algorithm.
        ``exclude``: ids of instances this call was at already.
        ``method``, ``path``, ``labels``, ``headers``: what the policy's routes match on.
        ``baggage``: the call's W3C baggage, which carries its lane; see ``current_baggage``.

        Raises ``NoEndpointsError``; also for a service that was not followed before: it is from
        now on. To wait until it is known, ``discover`` it first.
        """
        return self._core.pick(service, hash, exclude, method, path, labels, baggage, headers)

    def policy(self, service: str) -> Policy | None:
        """The policy in force for a service, from memory; ``None`` if it has none, or if it has
        not arrived yet. The first call subscribes to it."""
        return self._core.policy(service)

    def _close(self) -> _quorate.Operation[None]:
        # In `with` and `finally`, this is the exception that is on its way out.
        self._core.note_exit_code(_exit.code_of(sys.exc_info()[1]))
        if self._core.has_guards():
            _exit.hook_os_exit()
        return self._core.close()

    def may_retry(self, service: str) -> bool:
        """Whether the service can afford one more retry; takes it out of the budget if so."""
        return self._core.may_retry(service)

    def metrics(self) -> dict[str, int]:
        """What this client has counted so far."""
        return self._core.metrics()
