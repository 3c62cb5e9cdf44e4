"""Admits or refuses a web request. The framework adapters only translate."""

import asyncio
import inspect
import math
import re
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any, Generic, TypedDict, TypeVar

from ._async import AsyncClient
from ._base import BaseClient
from ._call import Call, Decision, algorithm, parts
from ._errors import Denied, Error, ReplyError, SetupError
from ._fallback import LocalLimit
from ._http import Refusal, limit_headers, refill_interval, refusal, until_more
from ._public import arguments, as_decision, charge, require_client, settings_of
from ._settings import Log
from ._settle import Settle, Ticket
from ._sync import Client

R = TypeVar("R")  # the framework's request
Describe = Callable[[R], Call | Awaitable[Call | None] | None]
Limit = str | Describe[R]
OnRefusal = Callable[[Any, Refusal], Any]
Headers = dict[str, str]
Entry = tuple[Headers | Refusal, Ticket | None]
"""The headers for an admitted request's response, with its hold under settle; or the refusal."""

NEEDS_HOLD = re.compile(r"rule \S+ counts failures or concurrent calls")


class GuardOptions(TypedDict, total=False):
    """The keyword arguments of the adapters."""

    name: str
    """With a limit string, the key is name:address. The default name is the view's."""
    proxies: int
    """With a limit string, the number of trusted proxies that append to X-Forwarded-For."""
    retry_after_only: bool
    """Hide limits and the names of rules, for routes such as a login."""
    settle: Settle | None
    """Hold the cost until the response has ended, and then ask this function of its status: "ok", "fail" or "free"."""
    ttl: float | None
    """With settle, the ttl of the hold, which is renewed while the request runs. The default is 60 s."""
    on_refusal: OnRefusal | None
    """Answers a request that was denied or could not be checked. It gets the request and the Refusal, and returns the
    framework's response, or None for the problem document. The adapter adds Retry-After and the rate limit headers."""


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
        settle: Settle | None = None,
        ttl: float | None = None,
        on_refusal: OnRefusal | None = None,
    ) -> None:
        require_client(client)
        if settle is not None and (not callable(settle) or inspect.iscoroutinefunction(settle)):
            raise TypeError('settle needs a plain function from a status to "ok", "fail" or "free"')
        if on_refusal is not None and not callable(on_refusal):
            raise TypeError("on_refusal needs a function from the request and the refusal to a response")
        if ttl is not None and not (settle and 0.001 <= ttl < math.inf):
            raise ValueError(f"ttl is {ttl!r}; it needs settle, and at least 0.001 seconds")
        if not isinstance(proxies, int) or proxies < 0:
            raise ValueError(f"proxies is {proxies!r}; pass the number of proxies in front of the server")
        if not isinstance(limit, str) and (name or proxies):
            raise ValueError("name and proxies apply to a limit string; in a function, use ip_key(request, proxies)")
        self._client, self._retry_after_only = client, retry_after_only
        self._settle, self._ttl, self._settings = settle, ttl or 60, settings_of(client)
        self._on_refusal = on_refusal
        self._log = Log()  # of its own, so that an outage does not hide a mistake in the setup
        if isinstance(limit, str):
            self._check_setup(Call(limit=limit))
        self._describe: Describe[R] = (
            (lambda request: Call(f"{name or view_name(request)}:{ip_key(request, proxies)}", limit))
            if isinstance(limit, str)
            else limit
        )

    def require_sync(self) -> None:
        if isinstance(self._client, AsyncClient):
            raise TypeError("this view needs a limitd.Client, not an AsyncClient")
        if inspect.iscoroutinefunction(self._describe):
            raise TypeError(needs_plain("the limit"))
        if inspect.iscoroutinefunction(self._on_refusal):
            raise TypeError(needs_plain("on_refusal"))

    def own_answer(self, request: R, refusal: Refusal) -> Any:
        """The application's response to a refusal, or None for the default."""
        answer = self._on_refusal(request, refusal) if self._on_refusal else None
        if inspect.isawaitable(answer):
            discard(answer)
            raise TypeError(needs_plain("on_refusal"))
        return answer

    async def own_answer_async(self, request: R, refusal: Refusal) -> Any:
        answer = self._on_refusal(request, refusal) if self._on_refusal else None
        return await answer if inspect.isawaitable(answer) else answer

    def enter(self, request: R) -> Entry:
        call = self._describe(request)
        if inspect.isawaitable(call):
            discard(call)
            return self.refuse(SetupError(needs_plain("the limit"))), None
        if call is None:
            return {}, None
        try:
            self._check_setup(call)
            decision, ticket = self._admit(call)
        except Error as error:
            return self.refuse(error), None
        decision = as_decision(decision)
        if decision.allowed and decision.delay:
            with abandoning(ticket):
                time.sleep(decision.delay)
        return self._answer(call, decision), ticket

    async def enter_async(self, request: R) -> Entry:
        described = self._describe(request)
        call = await described if inspect.isawaitable(described) else described
        if call is None:
            return {}, None
        try:
            self._check_setup(call)
            decision, ticket = await self._admit_async(call)
            decision = as_decision(await decision if inspect.isawaitable(decision) else decision)
        except Error as error:
            return self.refuse(error), None
        if decision.allowed and decision.delay:
            with abandoning(ticket):
                await asyncio.sleep(decision.delay)
        return self._answer(call, decision), ticket

    def refuse(self, error: Error) -> Refusal:
        if isinstance(error, SetupError) and issubclass(type(self._client), BaseClient):  # not a mock
            self._client._backlog().counters.add(None)  # the client has not seen this call
        if isinstance(error, ReplyError) and (rule := NEEDS_HOLD.match(error.message)):
            error = SetupError(f"{rule[0]}; add the option settle to the rate limit of this route")
        if not isinstance(error, Denied):
            (self._log if isinstance(error, SetupError) else self._settings.log).failure(error, time.monotonic())
        return refusal(error, retry_after_only=self._retry_after_only)

    def _check_setup(self, call: Call) -> None:
        """Here as well as in the cluster, because a fallback would admit the call."""
        for part in parts(call):
            kind = algorithm(part.limit)
            if kind == "concurrent" and not self._settle:
                raise SetupError(f"the limit {part.limit!r:.64} counts concurrent calls; add the option settle")
            if kind == "leaky" and self._settle:
                raise SetupError(f"the limit {part.limit!r:.64} takes no holds; remove settle or change the algorithm")

    def _admit(self, call: Call) -> tuple[Any, Ticket | None]:
        if not self._settle:
            return charge(self._client, call), None
        hold = self._client.acquire(**arguments(call), ttl=self._ttl)
        return self._issue(self._settle, hold, None)

    async def _admit_async(self, call: Call) -> tuple[Any, Ticket | None]:
        if isinstance(self._client, AsyncClient) or inspect.iscoroutinefunction(self._client.take):
            if not self._settle:
                return charge(self._client, call), None
            block: Any = self._client.acquire(**arguments(call), ttl=self._ttl)
            block = await block if inspect.isawaitable(block) else block  # an AsyncMock
            return self._issue(self._settle, await block.__aenter__(), block)
        if not self._settle:
            return await asyncio.to_thread(self._admit, call)
        admission = asyncio.ensure_future(asyncio.to_thread(self._admit, call))
        try:
            return await asyncio.shield(admission)
        except asyncio.CancelledError:  # the thread goes on, and its permit would be renewed for ever
            admission.add_done_callback(abandon)
            raise

    def _issue(self, settle: Settle, hold: Any, block: Any) -> tuple[Decision, Ticket]:
        decision = as_decision(hold.decision)
        if not decision.allowed:  # only a mock returns such a hold
            raise Denied(decision)
        return decision, Ticket(hold, block, settle, self._log)

    def _answer(self, call: Call, decision: Decision) -> Headers | Refusal:
        if not decision.allowed:
            return refusal(decision, retry_after_only=self._retry_after_only)
        if self._retry_after_only or decision.headers != "all":
            return {}
        fallback = self._settings.fallback
        if decision.reason == "fallback":
            interval = fallback.period / fallback.count if isinstance(fallback, LocalLimit) else 0
        elif call.limits and decision.limits:
            left = [part.remaining for part in decision.limits]
            interval = refill_interval(call.limits[left.index(min(left))][1])
        else:
            interval = refill_interval(call.limit)
        return limit_headers(decision, until_more(decision, interval))


def needs_plain(what: str) -> str:
    return f"{what} must be a plain function here; only FastAPI, ASGI and Django's async views await one"


def discard(pending: Awaitable[Any]) -> None:
    """Spares the log a warning that a coroutine was never awaited."""
    if inspect.iscoroutine(pending):
        pending.close()


@contextmanager
def abandoning(ticket: Ticket | None) -> Iterator[None]:
    try:
        yield
    except BaseException:
        if ticket:
            ticket.abandon()
        raise


def abandon(admission: asyncio.Future[tuple[Any, Ticket | None]]) -> None:
    ticket = None if admission.cancelled() or admission.exception() else admission.result()[1]
    if ticket:
        ticket.abandon()
