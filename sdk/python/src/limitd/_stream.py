"""Ties a hold to an iterator."""

import asyncio
import contextvars
import math
import os
import threading
from collections.abc import AsyncIterator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import islice
from typing import Any, Generic, TypeVar

from ._errors import Closed, Error, InvalidCall
from ._hold import HoldState
from ._threads import run

# How a stream ends. An explicit commit or cancel frees the permit at once, and does not stop the
# stream.

T = TypeVar("T")


class BaseTie:
    """The state of a stream. It is apart from the object that the consumer has, so that dropping that is noticed."""

    def __init__(self, state: HoldState) -> None:
        self.state, self.backlog = state, state.client._backlog()
        self.idle_since = state.io.now()
        self.ending = False
        self.cause: BaseException | None = None  # decides the settlement
        self.error: BaseException | None = None  # for the consumer

    def begin_end(self, cause: BaseException | None, error: BaseException | None = None) -> bool:
        """Return whether this is the first reason to end."""
        if self.ending:
            return False
        self.ending, self.cause, self.error = True, cause, error
        return True

    def note(self, error: Exception) -> None:
        """An error while ending goes to a consumer that has read to the end, and otherwise to the log."""
        if self.cause or self.error:
            self.state.client._settings.log.failure(error, self.state.io.now())
        else:
            self.error = error

    async def settle(self, wait: bool = True) -> None:
        self.state.conclude(self.cause)
        try:
            await self.state.settle(explicit=False, wait=wait)
        except Error as error:
            self.note(error)
        finally:
            self.give_up()

    def give_up(self) -> None:
        self.begin_end(GeneratorExit(), Closed("the client is closed"))
        self.state.conclude(self.cause)
        self.state.queue()
        self.state.mark_ended()
        self.backlog.streams.discard(self)
        self.backlog.release()

    def take_error(self) -> BaseException | None:
        error, self.error = self.error, None
        return error


class Tie(BaseTie, Generic[T]):
    def __init__(self, state: HoldState, source: Iterable[T]) -> None:
        super().__init__(state)
        self._source, self._items = source, iter(source)
        self._lock = threading.RLock()
        self._reading = False

    def next(self) -> T:
        if self.state.lost:
            self.end(GeneratorExit(), self.state.loss())
        with self._lock:
            if self._reading:
                raise InvalidCall("the stream is already being read")
            if self.ending:
                raise self.take_error() or StopIteration
            self._reading, self.idle_since = True, math.inf
        try:
            item = next(self._items)
            self.state.began = True
        except StopIteration:
            self.begin_end(None)
        except BaseException as error:
            self.begin_end(error, error)
        with self._lock:
            self._reading, self.idle_since = False, self.state.io.now()
            if not self.ending:
                return item
        self._finish()
        raise self.take_error() or StopIteration

    def end(self, cause: BaseException | None, error: BaseException | None = None, wait: bool = True) -> None:
        """A running source cannot be closed, so its reader does that when it returns."""
        with self._lock:
            if not self.begin_end(cause, error) or self._reading:
                return
        if not wait:
            with suppress(RuntimeError):  # no thread is to be had
                threading.Thread(target=self._finish, name="limitd", daemon=True).start()
                return
        self._finish()

    def interrupt(self, cause: Error) -> None:
        self.end(GeneratorExit(), cause, wait=False)  # a slow source must hold up neither close nor the renewals

    async def fail(self, error: BaseException) -> None:
        self.end(error)

    async def drop(self) -> None:
        self.end(GeneratorExit())

    def _finish(self) -> None:
        try:
            parts: list[Any] = [self._items] if self._items is self._source else [self._items, self._source]
            for part in parts:
                if hasattr(part, "close"):
                    part.close()
        except Exception as error:
            self.note(error)
        finally:
            run(self.settle())


class Stream(Iterator[T]):
    """The items of a source. Its hold is settled when it ends, is closed or is dropped."""

    def __init__(self, tie: Tie[T]) -> None:
        self._tie = tie

    def __next__(self) -> T:
        return self._tie.next()

    def close(self) -> None:
        """Close the source and commit. WSGI servers call this."""
        self._tie.end(GeneratorExit())

    async def __aiter__(self) -> AsyncIterator[T]:
        """Starlette prefers this to its own adapter, which would not reveal a disconnect."""
        loop, context, thread = asyncio.get_running_loop(), contextvars.copy_context(), ThreadPoolExecutor(1)
        try:
            while items := await loop.run_in_executor(thread, context.run, lambda: list(islice(self, 1))):
                yield items[0]
        finally:
            self._drop()
            thread.shutdown(wait=False)

    def __del__(self) -> None:
        self._drop()

    def _drop(self) -> None:
        if not self._tie.ending and self._tie.backlog.pid == os.getpid():
            with suppress(RuntimeError):  # without a thread, the ttl ends it
                self._tie.state.io.spawn(self._tie.drop())
