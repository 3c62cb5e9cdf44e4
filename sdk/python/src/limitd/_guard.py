"""Admits or refuses a web request. The framework adapters only translate."""

import asyncio
from collections.abc import Callable
from typing import Generic, TypedDict, TypeVar

from ._admit import Admission
from ._async import AsyncClient
from ._call import Call
from ._cluster import Cluster
from ._errors import Error
from ._fallback import LocalLimit
from ._http import Refusal, limit_headers, refill_interval, refusal, until_more
from ._sync import Client
from ._threads import run

R = TypeVar("R")  # the framework's request
Limit = str | Callable[[R], Call | None]
Headers = dict[str, str]


class GuardOptions(TypedDict, total=False):
    """The keyword arguments of the adapters."""

    name: str
    """With a limit string, the key is name:address. The default name is the view's."""
    proxies: int
    """With a limit string, the number of trusted proxies that append to X-Forwarded-For."""
    retry_after_only: bool
    """Hide limits and the names of rules, for routes such as a login."""


class Guard(Generic[R]):
    def __init__(
        self,
        client: Client | AsyncClient,
        limit: Limit[R],
        ip_key: Callable[[R, int], str],
        view_name: Callable[[R], str],
        *,
        name: str = "",
        proxies: int = 0,
        retry_after_only: bool = False,
    ) -> None:
        if not isinstance(client, Client | AsyncClient):
            raise TypeError("the first argument must be a limitd.Client or limitd.AsyncClient")
        if not isinstance(proxies, int) or proxies < 0:
            raise ValueError(f"proxies is {proxies!r}; pass the number of proxies in front of the server")
        if not isinstance(limit, str) and (name or proxies):
            raise ValueError("name and proxies apply to a limit string; in a function, use ip_key(request, proxies)")
        self._client, self._retry_after_only = client, retry_after_only
        self._describe: Callable[[R], Call | None] = (
            (lambda request: Call(f"{name or view_name(request)}:{ip_key(request, proxies)}", limit))
            if isinstance(limit, str)
            else limit
        )

    def require_sync(self) -> None:
        if isinstance(self._client, AsyncClient):
            raise TypeError("this view needs a limitd.Client, not an AsyncClient")

    def enter(self, request: R) -> Headers | Refusal:
        """Return the headers for an admitted request's response, or the refusal."""
        call = self._describe(request)
        return {} if call is None else run(self._decide(self._client._cluster(), call))

    async def enter_async(self, request: R) -> Headers | Refusal:
        call = self._describe(request)
        if call is None:
            return {}
        work = self._decide(self._client._cluster(), call)
        return await (work if isinstance(self._client, AsyncClient) else asyncio.to_thread(run, work))

    async def _decide(self, cluster: Cluster, call: Call) -> Headers | Refusal:
        try:
            decision = await Admission(cluster, call).decide()
            if not decision.allowed:
                return refusal(decision, retry_after_only=self._retry_after_only)
            await cluster.sleep(decision.delay)
        except Error as error:
            cluster.log(error)
            return refusal(error)
        if self._retry_after_only or decision.headers != "all":
            return {}
        fallback = cluster.settings.fallback
        if decision.reason != "fallback":
            interval = refill_interval(call.limit)
        else:
            interval = fallback.period / fallback.count if isinstance(fallback, LocalLimit) else 0
        return limit_headers(decision, until_more(decision, interval))
