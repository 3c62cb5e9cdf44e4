"""Ties a hold to an asynchronous iterator."""

import asyncio
import inspect
import math
import os
from collections.abc import AsyncIterable, AsyncIterator
from contextlib import suppress
from typing import Any, Generic, TypeVar

from ._backlog import CLEAN_UP_TIMEOUT
from ._errors import Error, InvalidCall
from ._hold import HoldState
from ._stream import BaseTie

# When a stream ends, the SDK closes its source and then commits. If the source hangs, it commits:
#
#   - for an async source, after 10 s, or 5 s if the client is closing;
#   - for a plain source whose stream nobody reads, at the first renewal after 10 s;
#   - for a plain source whose hold is lost, within 30 s.

T = TypeVar("T")


class AsyncTie(BaseTie, Generic[T]):
    """A task of its own reads the source on demand, and closes it.

    The consumer's task cannot: Starlette cancels each of its awaits after a disconnect, and never closes an iterator.
    """

    def __init__(self, state: HoldState, source: AsyncIterable[T]) -> None:
        super().__init__(state)
        self._source, self._items = source, aiter(source)
        self._loop = asyncio.get_running_loop()
        self._wake, self._over = asyncio.Event(), asyncio.Event()
        self._wanted: asyncio.Future[tuple[T, ...]] | None = None  # gets the item, or none at the end
        self._reading = False
        self._overdue: asyncio.TimerHandle | None = None

    def start(self) -> None:
        self._task = asyncio.Task(self._pump())
        self._task.add_done_callback(self._done)

    async def next(self) -> T:
        if self._wanted:
            raise InvalidCall("the stream is already being read")
        if self.state.lost:
            self._interrupt(self.state.loss())
        if not self._over.is_set():
            self._wanted, self.idle_since = self._loop.create_future(), math.inf
            self._wake.set()
            try:
                for item in await self._wanted:
                    return item
            except BaseException as error:
                await self.fail(error)
                raise
            finally:
                self._wanted, self.idle_since = None, self.state.io.now()
        raise self.take_error() or StopAsyncIteration

    async def fail(self, error: BaseException) -> None:
        if isinstance(error, GeneratorExit):  # the garbage collector allows no await
            self.end_soon()
        else:
            await self.end(type(error)() if isinstance(error, asyncio.CancelledError) else error)

    async def end(self, cause: BaseException) -> None:
        self._stop(cause)
        if asyncio.current_task() is not self._task:
            await self._over.wait()

    def end_soon(self, error: Error | None = None) -> None:
        """The consumer is gone. Any thread may call this."""
        if not self.ending and self.backlog.pid == os.getpid():
            try:
                self._loop.call_soon_threadsafe(self._stop, GeneratorExit(), error)
            except RuntimeError:  # the loop is closed
                self.give_up()

    def interrupt(self, cause: Error) -> None:
        if self._loop.is_running():
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self._interrupt, cause)
                return
        self.give_up()

    def _interrupt(self, cause: Error) -> None:
        self._stop(GeneratorExit(), cause)

    def _stop(self, cause: BaseException | None, error: BaseException | None = None) -> None:
        self.begin_end(cause, error)
        if not self._overdue and not self._over.is_set():  # also after give_up, which leaves the source open
            self._wake.set()
            if self._reading:
                self._task.cancel()
            self._overdue = self._loop.call_later(CLEAN_UP_TIMEOUT, self._force)

    def _force(self) -> None:
        """The source has ignored its cancellation, or takes too long to close."""
        self._task.cancel()
        self._overdue = self._loop.call_later(CLEAN_UP_TIMEOUT, self._done, None)

    async def _pump(self) -> None:
        try:
            while await self._wake.wait() and not self.ending:
                self._wake.clear()
                self._reading = True
                item = await anext(self._items)
                self._reading, self.state.began = False, True
                if not self.ending:
                    self._answer(item)
        except StopAsyncIteration:
            self.begin_end(None)
        except GeneratorExit:
            raise
        except BaseException as error:
            self.begin_end(error, error)
        self._reading = False
        self._overdue = self._overdue or self._loop.call_later(CLEAN_UP_TIMEOUT, self._force)
        try:
            await self._close_source()
        except Exception as error:
            self.note(error)
        if self._overdue:
            self._overdue.cancel()
        # Nobody but the end of the loop cancels this task without a cause.
        await self.settle(wait=not isinstance(self.error, asyncio.CancelledError))

    async def _close_source(self) -> None:
        parts: list[Any] = [self._items] if self._items is self._source else [self._items, self._source]
        for part in parts:
            close = getattr(part, "aclose", None) or getattr(part, "close", None)
            if close and inspect.isawaitable(closing := close()):
                await closing

    def _answer(self, *item: T) -> None:
        if self._wanted and not self._wanted.done():
            self._wanted.set_result(item)

    def _done(self, _: object) -> None:
        self._over.set()
        self.begin_end(GeneratorExit())
        if self._overdue:
            self._overdue.cancel()
        self.give_up()
        self._answer()


class AsyncStream(AsyncIterator[T]):
    """The items of a source. Its hold is settled when it ends, is closed or is dropped, or a loop over it is left."""

    def __init__(self, tie: AsyncTie[T]) -> None:
        self._tie = tie

    def __aiter__(self) -> "AsyncStream[T]":
        return Cursor(self)

    async def __anext__(self) -> T:
        return await self._tie.next()

    async def aclose(self) -> None:
        """Close the source and commit."""
        await self._tie.end(GeneratorExit())

    def close(self) -> None:
        """Like aclose, without waiting. Django calls this, from another thread."""
        self._tie.end_soon()

    def __del__(self) -> None:
        self._tie.end_soon(InvalidCall("the stream has ended, because a loop over it was left"))


class Cursor(AsyncStream[T]):
    """Only its async for refers to it, so it is dropped with that loop even if a traceback keeps the stream."""

    def __init__(self, stream: AsyncStream[T]) -> None:
        super().__init__(stream._tie)
        self._stream = stream
