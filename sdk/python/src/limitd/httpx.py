"""Transports for httpx that keep all workers together within a provider's limit."""

import asyncio
import inspect
import math
import random
import re
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Hashable
from dataclasses import replace
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Any

import httpx

from . import _pauses
from ._async import AsyncClient
from ._call import NO_ID, Call, Decision, algorithm, pairs, parts
from ._errors import Denied, Error
from ._public import as_decision, charge, require_client, settings_of
from ._settings import Log
from ._sync import Client
from ._threads import run

__all__ = ["AsyncTransport", "Transport"]

_Describe = Call | Callable[[httpx.Request], Call | None]
_MAX_WAIT = 600  # for a call that has none
_MAX_PAUSE = 3600  # that other workers follow
_IDEMPOTENT = "GET", "HEAD", "OPTIONS", "PUT", "DELETE"


def _timestamp(text: str) -> float | None:
    try:
        at = parsedate_to_datetime(text)
        return at.replace(tzinfo=at.tzinfo or UTC).timestamp()
    except (ValueError, OverflowError):
        return None


def _retry_after(headers: httpx.Headers) -> float:
    """Seconds, or 0 without a usable value. A date is measured by the provider's clock if it sent that."""
    text = headers.get("Retry-After", "").strip()
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text):
        return float(text)
    return max(0, (_timestamp(text) or 0) - (_timestamp(headers.get("Date", "")) or time.time()))


def _may_repeat(request: httpx.Request, status: int) -> bool:
    idempotent = request.method in _IDEMPOTENT or bool(request.headers.get("Idempotency-Key"))
    return isinstance(request.stream, httpx.ByteStream) and (status == 429 or idempotent)


def _drainable(call: Call) -> list[Call]:
    return [part for part in parts(call) if algorithm(part.limit) in ("gcra", "token")]


async def _result(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


class _Pacer(ABC):
    """What both transports do. For Transport, nothing here suspends."""

    def __init__(self, client: Any, describe: _Describe, max_tries: int, max_retry_after: float) -> None:
        require_client(client)
        if not isinstance(describe, Call) and not callable(describe):
            raise TypeError("the second argument must be a limitd.Call, or a function from the request to one")
        if not (isinstance(max_tries, int) and max_tries >= 1 and 0 <= max_retry_after <= 86400):
            raise ValueError("max_tries is at least 1, and max_retry_after is from 0 to 86400 seconds")
        self._client, self._describe, self._log = client, describe, Log()
        self._max_tries, self._max_retry_after = max_tries, max_retry_after
        settings = settings_of(client)
        self._cluster = frozenset(settings.addrs) or id(client), settings.db  # two clients can share pauses

    @abstractmethod
    async def _send(self, request: httpx.Request) -> httpx.Response: ...

    @abstractmethod
    async def _discard(self, response: httpx.Response) -> None: ...

    @abstractmethod
    async def _sleep(self, seconds: float) -> None: ...

    async def _finish(self, work: Coroutine[Any, Any, None]) -> None:
        """Run work that the caller's cancellation must not stop."""
        await work

    async def _handle(self, request: httpx.Request) -> httpx.Response:
        call = self._describe if isinstance(self._describe, Call) else self._describe(request)
        if call is None:
            return await self._send(request)
        call, tries = replace(call, id=NO_ID, max_wait=call.max_wait or _MAX_WAIT), 0  # each try is charged
        while True:
            await self._wait_for_turn(call)
            response, tries = await self._send(request), tries + 1
            status = response.status_code
            if status != 429 and not (status == 503 and response.headers.get("Retry-After")):
                return response
            asked, now = _retry_after(response.headers), time.monotonic()
            try:
                await self._finish(self._share(call, now + min(asked, _MAX_PAUSE)))
            except BaseException:
                await self._discard(response)
                raise
            if tries >= self._max_tries or asked > self._max_retry_after or not _may_repeat(request, status):
                return response
            await self._discard(response)
            backoff = random.uniform(0, min(60, 1 << min(tries - 1, 6)))
            await self._sleep(max(0, now + asked + backoff - time.monotonic()))

    def _names(self, call: Call) -> list[Hashable]:
        """What a pause applies to: each key that can be drained, or else the fallback key or the whole call."""
        whole = call.policy, *pairs(call.attributes), *(part.key for part in parts(call))
        if call.policy and call.fallback_key:
            whole = (call.fallback_key,)
        return [(self._cluster, part.key) for part in _drainable(call)] or [(self._cluster, whole)]

    async def _wait_for_turn(self, call: Call) -> None:
        names, give_up = self._names(call), time.monotonic() + call.max_wait
        pause = _pauses.left(names, time.monotonic())
        while True:
            if pause and pause > give_up - time.monotonic():
                raise Denied(Decision(False, -1, -1, retry_after=pause, reason="rate", policy=call.policy))
            if pause:
                await self._sleep(pause)
                call = replace(call, max_wait=max(0, give_up - time.monotonic()))
            asked_at = time.monotonic()
            decision = as_decision(await _result(charge(self._client, call)))
            if not decision.allowed:
                raise Denied(decision)
            if decision.delay:
                await self._sleep(decision.delay)
            pause = _pauses.left(names, -math.inf if decision.reason == "fallback" else asked_at)
            if not pause:
                return

    def _share(self, call: Call, until: float) -> Coroutine[Any, Any, None]:
        """Pause this process at once, and return the work of telling the cluster."""
        return self._drain(_drainable(call), [_pauses.begin(name, until) for name in self._names(call)])

    async def _drain(self, keys: list[Call], pauses: list[_pauses.Pause]) -> None:
        cause: object = None if keys else "the call has no gcra or token limit"
        for part, pause in zip(keys, pauses, strict=False):
            try:
                await _result(self._client.drain(part.key, part.limit, duration=max(0, pause.until - time.monotonic())))
                pause.shared_at = time.monotonic()
            except Error as error:
                cause = error
        if cause:
            self._log.failure(Error(f"other processes will not follow the provider's pause: {cause}"), time.monotonic())


class Transport(_Pacer, httpx.BaseTransport):
    """Waits for a turn before each try, and shares a provider's Retry-After with all workers.

    describe is a Call, or a function from the request to a Call, or to None for no limit. A turn that does not come
    within the call's max_wait, or else 10 minutes, raises Denied. transport sends the requests. A 429, or a 503 with
    Retry-After to an idempotent request, is retried if its body is bytes and the pause is at most max_retry_after.
    """

    def __init__(
        self,
        client: Client,
        describe: _Describe,
        *,
        transport: httpx.BaseTransport | None = None,
        max_tries: int = 5,
        max_retry_after: float = 60,
    ) -> None:
        if isinstance(client, AsyncClient):
            raise TypeError("Transport needs a limitd.Client; AsyncTransport takes an AsyncClient")
        super().__init__(client, describe, max_tries, max_retry_after)
        self._transport = transport or httpx.HTTPTransport()

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        return run(self._handle(request))

    def close(self) -> None:
        self._transport.close()

    async def _send(self, request: httpx.Request) -> httpx.Response:
        return self._transport.handle_request(request)

    async def _discard(self, response: httpx.Response) -> None:
        response.close()

    async def _sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251


class AsyncTransport(_Pacer, httpx.AsyncBaseTransport):
    """Transport for asyncio."""

    def __init__(
        self,
        client: AsyncClient,
        describe: _Describe,
        *,
        transport: httpx.AsyncBaseTransport | None = None,
        max_tries: int = 5,
        max_retry_after: float = 60,
    ) -> None:
        if isinstance(client, Client):
            raise TypeError("AsyncTransport needs a limitd.AsyncClient; Transport takes a Client")
        super().__init__(client, describe, max_tries, max_retry_after)
        self._transport = transport or httpx.AsyncHTTPTransport()
        self._tasks: set[asyncio.Task[None]] = set()

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        return await self._handle(request)

    async def aclose(self) -> None:
        try:
            if self._tasks:  # of cancelled requests; the limitd client is usually closed next
                await asyncio.wait(self._tasks)
        finally:
            await self._transport.aclose()

    async def _send(self, request: httpx.Request) -> httpx.Response:
        return await self._transport.handle_async_request(request)

    async def _discard(self, response: httpx.Response) -> None:
        await response.aclose()

    async def _sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def _finish(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        await asyncio.shield(task)
