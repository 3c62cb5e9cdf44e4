"""The transports for providers. It imports neither httpx nor httpx2, because an application may have only one."""

import asyncio
import inspect
import math
import random
import time
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Hashable, Mapping, MutableMapping
from dataclasses import replace
from typing import Any, Generic, Protocol, TypeVar

from . import _pauses, _refusal
from ._async import AsyncClient
from ._call import NO_ID, Call, Decision, algorithm, pairs, parts
from ._errors import Denied, Error
from ._public import as_decision, charge, require_client, settings_of
from ._settings import Log
from ._sync import Client
from ._threads import run

_MAX_WAIT = 600  # for a call that has none
_MAX_PAUSE = 3600  # that other workers follow
_IDEMPOTENT = "GET", "HEAD", "OPTIONS", "PUT", "DELETE"


class _Request(Protocol):
    method: str

    @property
    def headers(self) -> Mapping[str, str]: ...

    @property
    def stream(self) -> object: ...


class _Response(Protocol):
    status_code: int

    @property
    def headers(self) -> MutableMapping[str, str]: ...

    def close(self) -> None: ...

    async def aclose(self) -> None: ...


Request = TypeVar("Request", bound=_Request)
Response = TypeVar("Response", bound=_Response)
_Sent = TypeVar("_Sent", contravariant=True)
_Received = TypeVar("_Received", covariant=True)


class _Sender(Protocol[_Sent, _Received]):
    def handle_request(self, request: _Sent) -> _Received: ...

    def close(self) -> None: ...


class _AsyncSender(Protocol[_Sent, _Received]):
    async def handle_async_request(self, request: _Sent) -> _Received: ...

    async def aclose(self) -> None: ...


def _drainable(call: Call) -> list[Call]:
    return [part for part in parts(call) if algorithm(part.limit) in ("gcra", "token")]


async def _result(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


class _Pacer(ABC, Generic[Request, Response]):
    """What both transports do. For Transport, nothing here suspends."""

    _library: Any
    """The module httpx or httpx2."""

    def __init__(
        self,
        client: Any,
        describe: Call | Callable[[Request], Call | None],
        max_tries: int,
        max_retry_after: float,
        pause: Callable[[Response], object] | None,
    ) -> None:
        require_client(client)
        if not isinstance(describe, Call) and not callable(describe):
            raise TypeError("the second argument must be a limitd.Call, or a function from the request to one")
        if not (isinstance(max_tries, int) and max_tries >= 1 and 0 <= max_retry_after <= 86400):
            raise ValueError("max_tries is at least 1, and max_retry_after is from 0 to 86400 seconds")
        if pause is not None and not callable(pause):
            raise TypeError("pause must be a function from the response to seconds or None")
        self._pause = pause
        self._client, self._describe, self._log = client, describe, Log()
        self._max_tries, self._max_retry_after = max_tries, max_retry_after
        settings = settings_of(client)
        self._cluster = frozenset(settings.addrs) or id(client), settings.db  # two clients can share pauses

    @abstractmethod
    async def _send(self, request: Request) -> Response: ...

    @abstractmethod
    async def _discard(self, response: Response) -> None: ...

    @abstractmethod
    async def _sleep(self, seconds: float) -> None: ...

    async def _finish(self, work: Coroutine[Any, Any, None]) -> None:
        """Run work that the caller's cancellation must not stop."""
        await work

    async def _handle(self, request: Request) -> Response:
        call = self._describe if isinstance(self._describe, Call) else self._describe(request)
        if call is None:
            return await self._send(request)
        call, tries = replace(call, id=NO_ID, max_wait=call.max_wait or _MAX_WAIT), 0  # each try is charged
        earlier = _refusal.library_retries(request.headers)
        in_library = earlier is not None
        while True:
            try:
                await self._wait_for_turn(call)
            except Denied as denied:
                if not in_library:
                    raise
                return self._denial_response(denied)
            response, tries = await self._send(request), tries + 1
            try:
                asked, now = await self._asked_pause(response), time.monotonic()
                if asked is not None:
                    await self._finish(self._share(call, now + min(asked, _MAX_PAUSE)))
            except BaseException:
                await self._discard(response)
                raise
            if response.status_code < 400:
                return response
            final = (earlier or 0) + tries >= self._max_tries or (asked or 0) > self._max_retry_after
            # Either the transport or the library repeats a call. If both did, their tries would multiply.
            if final or asked is None or earlier or not self._may_repeat(request, response):
                if in_library and (final or tries > 1):
                    response.headers["X-Should-Retry"] = "false"
                return response
            await self._discard(response)
            backoff = random.uniform(0, min(60, 1 << min(tries - 1, 6)))
            await self._sleep(max(0, now + asked + backoff - time.monotonic()))

    async def _asked_pause(self, response: Response) -> float | None:
        seconds = await _result(self._pause(response)) if self._pause else None
        if seconds is None:
            seconds = _refusal.pause_of(response.status_code, response.headers)
        if seconds is None:
            return None
        if not isinstance(seconds, int | float) or math.isnan(seconds):
            raise TypeError(f"pause must return seconds or None, not {seconds!r}")
        return max(0, seconds)

    def _may_repeat(self, request: Request, response: Response) -> bool:
        if not isinstance(request.stream, self._library.ByteStream) or _refusal.forbids_retry(response.headers):
            return False
        idempotent = request.method in _IDEMPOTENT or bool(request.headers.get("Idempotency-Key"))
        return idempotent or not _refusal.may_have_acted(response.status_code)

    def _denial_response(self, denied: Denied) -> Response:
        """A denial as a provider's library expects it. It would take an exception for a broken connection."""
        headers = {"X-Should-Retry": "false"}
        if denied.decision.retry_after != math.inf:
            headers["Retry-After"] = str(math.ceil(denied.decision.retry_after))
        error = {"type": "rate_limit_error", "code": "limitd_denied", "message": f"limitd: {denied}"}
        response: Response = self._library.Response(429, headers=headers, json={"type": "error", "error": error})
        return response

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


class SyncPacer(_Pacer[Request, Response]):
    def __init__(
        self,
        client: Client,
        describe: Call | Callable[[Request], Call | None],
        *,
        transport: _Sender[Request, Response] | None = None,
        max_tries: int = 5,
        max_retry_after: float = 60,
        pause: Callable[[Response], float | None] | None = None,
    ) -> None:
        if isinstance(client, AsyncClient):
            raise TypeError("Transport needs a limitd.Client; AsyncTransport takes an AsyncClient")
        super().__init__(client, describe, max_tries, max_retry_after, pause)
        self._transport: _Sender[Request, Response] = transport or self._library.HTTPTransport()

    def handle_request(self, request: Request) -> Response:
        return run(self._handle(request))

    def close(self) -> None:
        self._transport.close()

    async def _send(self, request: Request) -> Response:
        return self._transport.handle_request(request)

    async def _discard(self, response: Response) -> None:
        response.close()

    async def _sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251


class AsyncPacer(_Pacer[Request, Response]):
    def __init__(
        self,
        client: AsyncClient,
        describe: Call | Callable[[Request], Call | None],
        *,
        transport: _AsyncSender[Request, Response] | None = None,
        max_tries: int = 5,
        max_retry_after: float = 60,
        pause: Callable[[Response], Awaitable[float | None] | float | None] | None = None,
    ) -> None:
        if isinstance(client, Client):
            raise TypeError("AsyncTransport needs a limitd.AsyncClient; Transport takes a Client")
        super().__init__(client, describe, max_tries, max_retry_after, pause)
        self._transport: _AsyncSender[Request, Response] = transport or self._library.AsyncHTTPTransport()
        self._tasks: set[asyncio.Task[None]] = set()

    async def handle_async_request(self, request: Request) -> Response:
        return await self._handle(request)

    async def aclose(self) -> None:
        try:
            if self._tasks:  # of cancelled requests; the limitd client is usually closed next
                await asyncio.wait(self._tasks)
        finally:
            await self._transport.aclose()

    async def _send(self, request: Request) -> Response:
        return await self._transport.handle_async_request(request)

    async def _discard(self, response: Response) -> None:
        await response.aclose()

    async def _sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def _finish(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        await asyncio.shield(task)
