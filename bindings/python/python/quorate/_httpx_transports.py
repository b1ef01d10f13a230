"""The transports that send httpx's requests: direct ones, and one for each proxy of the environment."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from types import ModuleType
from typing import TYPE_CHECKING, Any, Generic, TypeVar
from urllib.request import getproxies, proxy_bypass

if TYPE_CHECKING:
    import httpx

T = TypeVar("T")

#: A pool keeps 20 idle connections, and a larger one costs each request the square of its size. So the instances are
#: spread over this many.
_POOLS = 16


class Transports(Generic[T]):
    """httpx ignores the proxy variables once it is given a transport, and has no public way to apply its rules to a
    URL, so an inner client does that. If its private names differ, the standard library's rules apply."""

    def __init__(
        self,
        library: ModuleType,
        client: Callable[..., Any],
        kind: Callable[..., T],
        wrapped: T | None,
        trust_env: bool,
    ) -> None:
        # Loading the CAs is slow, so the pools share them, and it must not happen during a request.
        context = library.create_ssl_context(trust_env=trust_env) if wrapped is None else None
        self._new_pool = partial(kind, verify=context, trust_env=trust_env) if context else None
        self._pools: dict[int, T] = {}
        http = client(transport=wrapped, verify=context or True, trust_env=trust_env)
        try:
            self.direct: T = http._transport
            self.for_url: Callable[[httpx.URL], T] = http._transport_for_url
            self._proxies: dict[object, T | None] = http._mounts
        except AttributeError:
            self.direct = kind(trust_env=trust_env) if wrapped is None else wrapped
            self.for_url = self._by_standard_rules
            self._proxies = {
                scheme: kind(proxy=url if "://" in url else f"http://{url}")
                for scheme, url in getproxies().items()
                if trust_env and wrapped is None and scheme in ("http", "https", "all")
            }

    def _by_standard_rules(self, url: httpx.URL) -> T:
        proxy = self._proxies.get(url.scheme) or self._proxies.get("all")
        return self.direct if proxy is None or proxy_bypass(url.netloc.decode()) else proxy

    def for_instance(self, service: httpx.URL, instance: httpx.URL) -> T:
        """The proxy's transport, unless ``NO_PROXY`` lists the service or the instance."""
        transport = self.direct if self.for_url(service) is self.direct else self.for_url(instance)
        if transport is not self.direct or self._new_pool is None:
            return transport
        index = hash((instance.raw_host, instance.port)) % _POOLS
        return self._pools.get(index) or self._pools.setdefault(index, self._new_pool())

    def all(self) -> list[T]:
        """A client closes them only once, but a transport can be used, and closed, again."""
        return [
            each for each in (self.direct, *self._pools.copy().values(), *self._proxies.values()) if each is not None
        ]
