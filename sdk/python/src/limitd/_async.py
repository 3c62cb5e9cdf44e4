"""The client for asyncio."""

import asyncio
import math
import os
import time
from collections.abc import AsyncIterator, Coroutine, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from typing import Any, Self, TypeVar, Unpack

import redis.asyncio

from ._admit import admit
from ._call import Attributes, Call, CallOptions, Command, Decision, encode
from ._cluster import Cluster
from ._errors import Closed, Error
from ._hold import BaseHold, reserve
from ._io import PENDING
from ._lock import process_lock
from ._redis import connection_options, translated
from ._settings import Options, Settings, parse_addrs

H = TypeVar("H", bound="AsyncHold")


class LoopEvent:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    async def wait(self, timeout: float) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(None if timeout == math.inf else timeout):
                await self._event.wait()
        return self._event.is_set()


class LoopConnection:
    """Each command is a task, so that waiting for it can time out without cancelling a read."""

    def __init__(self, io: "LoopIO", connection: Any) -> None:
        self._io, self._connection = io, connection
        self._reply: asyncio.Task[Any] | None = None

    async def send(self, command: Command) -> None:
        self._reply = asyncio.create_task(self._exchange(command))

    async def receive(self, timeout: float) -> Any:
        assert self._reply
        await asyncio.wait([self._reply], timeout=timeout)
        return self._reply.result() if self._reply.done() else PENDING

    def close(self) -> None:
        self._io.spawn(self.disconnect())

    async def disconnect(self) -> None:
        if self._reply:
            self._reply.cancel()
            await asyncio.gather(self._reply, return_exceptions=True)
        with suppress(Error), translated():
            await self._connection.disconnect()

    async def _exchange(self, command: Command) -> Any:
        with translated():
            await self._connection.send_command(*map(encode, command))
            return await self._connection.read_response()


class LoopIO:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.tasks: set[asyncio.Task[None]] = set()  # the loop holds tasks only weakly

    def now(self) -> float:
        return time.monotonic()

    def event(self) -> LoopEvent:
        return LoopEvent()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        # Not create_task: an eager task factory would start the work under the caller's locks.
        task = asyncio.Task(work)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    async def connect(self, host: str, port: int) -> LoopConnection:
        options, tls = connection_options(self._settings, host, port), self._settings.tls
        connection: Any = (redis.asyncio.SSLConnection if tls else redis.asyncio.Connection)(**options)
        if tls:
            connection.ssl_context.context = tls
        opened = LoopConnection(self, connection)
        try:
            with translated():
                async with asyncio.timeout(self._settings.attempt_timeout):
                    await connection.connect()
        except Error:
            opened.close()
            raise
        return opened


class AsyncHold(BaseHold):
    """A cost that is set aside. Its block commits it, or cancels it on an exception before any report."""

    async def commit(self) -> None:
        """End the hold now, and charge what was reported or else the estimate."""
        await self._state.settle(commit=True)

    async def cancel(self) -> None:
        """End the hold now, and charge nothing."""
        await self._state.settle(commit=False)


class AsyncPermit(AsyncHold):
    """A hold that renews itself. If it is lost, its block ends with HoldLost."""

    @property
    def lost(self) -> bool:
        """Whether others may be using the permit's units. If so, stop the work."""
        return self._state.lost

    async def wait_lost(self, timeout: float = math.inf) -> bool:
        """Wait until the permit is lost or has ended, and return lost."""
        return await self._state.wait_lost(timeout)


class AsyncClient:
    """Client for asyncio. Each event loop and each forked process gets its own connections."""

    def __init__(self, addrs: str | Sequence[str], **options: Unpack[Options]) -> None:
        self._settings = Settings(parse_addrs(addrs), **options)
        self._views: dict[tuple[int, asyncio.AbstractEventLoop], tuple[Cluster, LoopIO]] = {}
        self._closed = False

    async def take(self, key: str, limit: str, **options: Unpack[CallOptions]) -> Decision:
        """Charge a key if it is within its limit, such as "100/min". A denial is not an error."""
        return (await admit(self._cluster(), Call(key, limit, **options)))[0]

    async def check(self, policy: str, attributes: Attributes, **options: Unpack[CallOptions]) -> Decision:
        """Charge a call if a policy allows it."""
        return (await admit(self._cluster(), Call(policy=policy, attributes=attributes, **options)))[0]

    def reserve(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        ttl: float = 60,
        **options: Unpack[CallOptions],
    ) -> AbstractAsyncContextManager[AsyncHold]:
        """For async with: set the cost aside for ttl seconds, or raise Denied."""
        return self._hold(AsyncHold, Call(key, limit, policy=policy, attributes=attributes, **options), ttl)

    def acquire(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        ttl: float = 30,
        **options: Unpack[CallOptions],
    ) -> AbstractAsyncContextManager[AsyncPermit]:
        """Like reserve, but renew the hold every third of ttl. For limits such as "concurrent:10"."""
        return self._hold(AsyncPermit, Call(key, limit, policy=policy, attributes=attributes, **options), ttl)

    async def close(self) -> None:
        """End all calls and close the running loop's connections. Unsettled holds expire."""
        self._closed = True
        if view := self._views.get((os.getpid(), asyncio.get_running_loop())):
            cluster, io = view
            cluster.close()
            deadline = io.now() + self._settings.attempt_timeout  # a permit's task may sleep for longer
            while io.tasks and io.now() < deadline:
                await asyncio.wait(io.tasks, timeout=deadline - io.now())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @asynccontextmanager
    async def _hold(self, kind: type[H], call: Call, ttl: float) -> AsyncIterator[H]:
        state = await reserve(self._cluster, call, ttl, renew=kind is AsyncPermit)
        try:
            yield kind(state)
        except BaseException:
            await state.exit(failed=True)
            raise
        await state.exit(failed=False)

    def _cluster(self) -> Cluster:
        here = os.getpid(), asyncio.get_running_loop()
        with process_lock:
            if here not in self._views:
                if self._closed:
                    raise Closed("the client is closed")
                # A parent's views stay: collecting them here would unregister its sockets from its selector.
                self._views = {place: view for place, view in self._views.items() if not place[1].is_closed()}
                io = LoopIO(self._settings)
                self._views[here] = Cluster(self._settings, io), io
            return self._views[here][0]
