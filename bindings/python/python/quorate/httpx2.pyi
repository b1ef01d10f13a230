from collections.abc import Callable

import httpx2

from quorate._async import AsyncClient
from quorate._http import Classify, IsService
from quorate._sync import Client
from quorate._values import Labels

__all__ = ["AsyncTransport", "Transport"]

class Transport(httpx2.BaseTransport):
    def __init__(
        self,
        client: Client,
        wrapped: httpx2.BaseTransport | None = None,
        *,
        retries: int = ...,
        is_service: IsService = ...,
        trust_env: bool = True,
        labels: Labels | Callable[[httpx2.Request], Labels] | None = None,
        json_rpc: bool = False,
        classify: Classify | None = None,
    ) -> None: ...

class AsyncTransport(httpx2.AsyncBaseTransport):
    def __init__(
        self,
        client: AsyncClient,
        wrapped: httpx2.AsyncBaseTransport | None = None,
        *,
        retries: int = ...,
        is_service: IsService = ...,
        trust_env: bool = True,
        labels: Labels | Callable[[httpx2.Request], Labels] | None = None,
        json_rpc: bool = False,
        classify: Classify | None = None,
    ) -> None: ...
