"""Settles the hold of a web request by its response."""

import asyncio
import inspect
import selectors
import socket
import time
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator, Mapping, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from ._errors import Error
from ._hold import HoldState
from ._settings import Log
from ._threads import run

# What the adapters cannot see:
#
#   - Django's decorator sees the view's status, before any middleware.
#   - A BaseHTTPMiddleware inside the limit can make a broken stream look complete.
#   - Under WSGI, a hang-up outside a stream is noticed only with Gunicorn or Werkzeug without TLS.
#   - Under ASGI, Django hides a hang-up from a sync view and from a stream that never awaits, so
#     settle decides by the status, as if the client had stayed.

HOLD = "limitd.hold"  # in a WSGI environ or an ASGI scope
Settle = Callable[[int], str]


class Ticket:
    """The hold of an admitted request. block is the context manager of an AsyncClient's hold.

    A status of None means that the response did not reach its end. Only the first end counts.
    """

    def __init__(self, hold: Any, block: Any, settle: Settle, log: Log) -> None:
        self.hold, self._block, self._settle, self._log = hold, block, settle, log
        self._ended = False
        state = getattr(hold, "_state", None)
        self._state = state if isinstance(state, HoldState) else None  # a mock has none
        if self._state:
            self._state.in_middleware = True
            self._state.enter()

    def attach(self, request: MutableMapping[str, Any], scope: Mapping[str, Any] | None = None) -> None:
        """Become the innermost hold in an environ or a scope. Django's request has both."""
        outer = getattr(request.get(HOLD) or (scope or {}).get(HOLD), "_state", None)
        if self._state and isinstance(outer, HoldState):
            self._state.outer = outer
        request[HOLD] = self.hold

    def end(self, status: int | None, wait: bool = True) -> None:
        if self._ended:
            return
        self._choose(status)
        if wait and not self._block:
            self._send()
        else:
            self._queue()

    async def end_async(self, status: int | None) -> None:
        if self._ended:
            return
        try:
            pending = self._choose(status)
            if inspect.isawaitable(pending):
                await pending
            if self._block:
                await self._block.__aexit__(None, None, None)
            else:  # not the loop's executor, whose threads may all be waiting for this permit
                with suppress(RuntimeError):  # no thread is to be had
                    thread = ThreadPoolExecutor(1)
                    sent = thread.submit(self._send)
                    thread.shutdown(wait=False)
                    await asyncio.wrap_future(sent)
        except Error as error:
            self._log.failure(error, time.monotonic())
        finally:
            self._queue()

    def pause(self) -> None:
        """The body waits for the server, which may never read or close it. After the ttl, the request has failed."""
        if self._state:
            self._state.unread_since = self._state.io.now()

    def resume(self) -> None:
        if self._state:
            self._state.resume()

    def abandon(self) -> None:
        """Cancel the hold of a request that has ended before its handler began."""
        self._settle = lambda _: "free"
        self.end(0, wait=False)

    def _choose(self, status: int | None) -> object:
        self._ended, result = True, "fail"
        try:
            result = "fail" if status is None else self._settle(status)
            if not isinstance(result, str) or result not in ("ok", "fail", "free"):
                raise ValueError(f"it returned {result!r:.64}, not 'ok', 'fail' or 'free'")
        except Exception as error:
            result = "fail"
            self._log.failure(Error(f"settle({status}) failed, which counts as 'fail': {error!r}"), time.monotonic())
        if not self._state:
            return self.hold.cancel() if result == "free" else self.hold.commit()
        self._state.resolve(result)
        return None

    def _send(self) -> None:
        try:
            if self._state:
                run(self._state.exit(None))
        except Error as error:
            self._log.failure(error, time.monotonic())

    def _queue(self) -> None:
        if self._state:
            self._state.queue()
            self._state.mark_ended()
            self._state.client._backlog().leave(self._state)


def has_body(method: str, status: int) -> bool:
    return method != "HEAD" and status not in (204, 304)


def status_unless_gone(environ: Mapping[str, Any], status: int) -> int | None:
    """WSGI does not report a hang-up, but Gunicorn and Werkzeug show the connection, which is then at its end."""
    connection = environ.get("gunicorn.socket") or environ.get("werkzeug.socket")
    if connection is None:
        return status
    try:
        with selectors.DefaultSelector() as selector:
            selector.register(connection, selectors.EVENT_READ)
            return None if selector.select(0) and not connection.recv(1, socket.MSG_PEEK) else status
    except ConnectionError:
        return None
    except (OSError, ValueError):  # TLS allows no peeking
        return status


class BaseBody:
    """A streamed body that ends a ticket. Unlike a generator, it notices being closed before its first item."""

    def __init__(self, source: Any, ticket: Ticket, status: int) -> None:
        self._source, self._ticket, self._status = source, ticket, status
        ticket.pause()

    def close(self) -> None:
        try:
            if hasattr(self._source, "close"):
                self._source.close()
        finally:
            self._ticket.end(None)

    def __del__(self) -> None:
        self._ticket.end(None, wait=False)


class Body(BaseBody):
    def __iter__(self) -> Iterator[Any]:
        source: Iterable[Any] = self._source
        try:
            self._ticket.resume()
            for item in source:
                self._ticket.pause()
                yield item
                self._ticket.resume()
        except Exception:
            self._ticket.end(None)
            raise
        self._ticket.end(self._status)


class AsyncBody(BaseBody):
    async def __aiter__(self) -> AsyncIterator[Any]:
        source: AsyncIterable[Any] = self._source
        try:
            self._ticket.resume()
            async for item in source:
                self._ticket.pause()
                yield item
                self._ticket.resume()
        except BaseException:
            self._ticket.end(None, wait=False)
            raise
        await self._ticket.end_async(self._status)
