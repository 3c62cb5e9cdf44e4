"""The client for asyncio."""

import asyncio
import math
import os
from collections.abc import AsyncIterable, AsyncIterator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Self, TypeVar, Unpack

from ._admit import charge
from ._async_stream import AsyncStream, AsyncTie
from ._backlog import CLOSE_TIMEOUT
from ._call import Attributes, Call, CallOptions, Decision, Limits
from ._cluster import Cluster
from ._errors import Closed, InvalidCall
from ._hold import BaseHold, reserve
from ._lock import process_lock
from ._loop import LoopIO
from ._operations import Operations
from ._settings import Options, Settings, parse_addrs

H = TypeVar("H", bound="AsyncHold")
T = TypeVar("T")


class AsyncHold(BaseHold):
    """A cost that is set aside. Its block commits it, or cancels it on an error before any report."""

    async def commit(self) -> None:
        """End the hold now, and charge what was reported or else the estimate."""
        await self._state.end(commit=True)

    async def cancel(self) -> None:
        """End the hold now, and charge nothing."""
        await self._state.end(commit=False)

    def stream(self, source: AsyncIterable[T]) -> AsyncStream[T]:
        """Renew the hold until the returned iterator ends, and settle it then instead of at the end of the block."""
        if not isinstance(source, AsyncIterable):
            raise InvalidCall(f"a {type(source).__name__} is not an async iterable; a plain iterator needs a Client")
        tie = AsyncTie(self._state, source)
        self._state.tie(tie)
        tie.start()
        return AsyncStream(tie)


class AsyncPermit(AsyncHold):
    """A hold that renews itself. If it is lost, its block ends with HoldLost."""

    @property
    def lost(self) -> bool:
        """Whether others may be using the permit's units. If so, stop the work."""
        return self._state.lost

    async def wait_lost(self, timeout: float = math.inf) -> bool:
        """Wait until the permit is lost or has ended, and return lost."""
        return await self._state.wait_lost(timeout)


class AsyncClient(Operations):
    """Client for asyncio. Each event loop and each forked process gets its own connections."""

    def __init__(self, addrs: str | Sequence[str], **options: Unpack[Options]) -> None:
        super().__init__(Settings(parse_addrs(addrs), **options))
        self._views: dict[tuple[int, asyncio.AbstractEventLoop], tuple[Cluster, LoopIO]] = {}

    async def take(self, key: str, limit: str, **options: Unpack[CallOptions]) -> Decision:
        """Charge a key if it is within its limit, such as "100/min". A denial is not an error."""
        return await charge(self._cluster(), Call(key, limit, **options))

    async def take_all(self, limits: Limits, **options: Unpack[CallOptions]) -> Decision:
        """Charge each (key, limit) or (key, limit, cost) if all have room, and otherwise none."""
        return await charge(self._cluster(), Call(limits=limits, **options))

    async def check(self, policy: str, attributes: Attributes, **options: Unpack[CallOptions]) -> Decision:
        """Charge a call if a policy allows it."""
        return await charge(self._cluster(), Call(policy=policy, attributes=attributes, **options))

    def reserve(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        limits: Limits = (),
        ttl: float = 60,
        **options: Unpack[CallOptions],
    ) -> AbstractAsyncContextManager[AsyncHold]:
        """For async with: set the cost aside for ttl seconds, or raise Denied."""
        call = Call(key, limit, policy=policy, attributes=attributes, limits=limits, **options)
        return self._hold(AsyncHold, call, ttl)

    def acquire(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        limits: Limits = (),
        ttl: float = 30,
        **options: Unpack[CallOptions],
    ) -> AbstractAsyncContextManager[AsyncPermit]:
        """Like reserve, but renew the hold every third of ttl. For limits such as "concurrent:10"."""
        call = Call(key, limit, policy=policy, attributes=attributes, limits=limits, **options)
        return self._hold(AsyncPermit, call, ttl)

    async def close(self, timeout: float = CLOSE_TIMEOUT) -> None:
        """End all streams and the running loop's calls, and wait up to timeout for running blocks and commits."""
        self._begin_close(timeout)
        backlog = self._backlog()
        backlog.draining = True
        cluster, io = self._views.get((os.getpid(), asyncio.get_running_loop()), (None, LoopIO(self._settings)))
        if cluster:
            cluster.closing = True
        try:
            await backlog.close(io, timeout)
        finally:
            if cluster:
                cluster.close()
        for task in io.tasks:
            task.cancel()
        await asyncio.gather(*io.tasks, asyncio.sleep(0), return_exceptions=True)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @asynccontextmanager
    async def _hold(self, kind: type[H], call: Call, ttl: float) -> AsyncIterator[H]:
        state = await reserve(self, call, ttl, renew=kind is AsyncPermit)
        state.enter()
        try:
            yield kind(state)
        except BaseException as error:
            await state.exit(error, wait=not isinstance(error, GeneratorExit))  # the garbage collector allows no await
            raise
        await state.exit(None)

    def _cluster(self) -> Cluster:
        here = os.getpid(), asyncio.get_running_loop()
        if view := self._views.get(here):
            return view[0]
        with process_lock:
            if here not in self._views:
                if self._closed:
                    raise Closed("the client is closed")
                # A parent's views stay: collecting them here would unregister its sockets from its selector.
                self._views = {place: view for place, view in self._views.items() if not place[1].is_closed()}
                io = LoopIO(self._settings)
                self._views[here] = Cluster(self._settings, io, self._backlog().counters), io
            return self._views[here][0]
