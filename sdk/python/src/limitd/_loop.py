"""IO for asyncio."""

import asyncio
import ipaddress
import math
import socket
import ssl
import time
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any, cast

from ._call import Command
from ._errors import NetworkError
from ._io import PENDING
from ._resp import Replies, network_error, pack
from ._settings import Settings


def release(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)


async def resolve(host: str) -> list[str]:
    with suppress(ValueError):
        return [str(ipaddress.ip_address(host))]  # needs no thread
    found = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    return [str(address[0]) for *_, address in found]


class LoopEvent:
    """Does without asyncio.timeout, which in Python 3.11.2 raises CancelledError in a task that has used AnyIO 3."""

    def __init__(self) -> None:
        self._set = False
        self._waiters: set[asyncio.Future[None]] = set()

    def set(self) -> None:
        self._set = True
        for waiter in list(self._waiters):
            release(waiter)

    def is_set(self) -> bool:
        return self._set

    async def wait(self, timeout: float) -> bool:
        loop = asyncio.get_running_loop()
        waiter = loop.create_future()
        timer = None if timeout == math.inf else loop.call_later(timeout, release, waiter)
        self._waiters.add(waiter)
        try:
            if not self._set:
                await waiter
        finally:
            self._waiters.discard(waiter)
            if timer:
                timer.cancel()
        return self._set


class LoopConnection(asyncio.BufferedProtocol):
    def __init__(self) -> None:
        self._loop, self._replies = asyncio.get_running_loop(), Replies()
        self._buffer = memoryview(bytearray(2048))
        self._arrival: asyncio.Future[bool] | None = None
        self._failure: NetworkError | None = None
        self._deadline = self._timer_at = math.inf
        self._timer: asyncio.TimerHandle | None = None  # outlasts a call, because one for each is costly

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def get_buffer(self, sizehint: int) -> memoryview:
        if len(self._replies.data) > len(self._buffer):  # a long reply is parsed only a few times
            self._buffer = memoryview(bytearray(min(2 * len(self._replies.data), 1 << 18)))
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._replies.data += self._buffer[:nbytes]
        self._wake(True)

    def connection_lost(self, exc: Exception | None) -> None:
        self._failure = network_error(exc)
        self._wake(True)

    async def send(self, *commands: Command) -> None:
        if not self._transport.is_closing():
            self._transport.write(b"".join(map(pack, commands)))

    async def receive(self, timeout: float) -> Any:
        arrived = True
        while (reply := self._replies.take()) is PENDING and arrived:
            if self._failure:
                raise self._failure
            self._arrival = self._loop.create_future()
            self._deadline = time.monotonic() + timeout
            if self._timer_at > self._deadline:
                self._set_timer()
            arrived = await self._arrival
        return reply

    def close(self) -> None:
        with suppress(RuntimeError):  # the loop has ended
            self._transport.abort()

    def _set_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer, self._timer_at = (
            self._loop.call_later(self._deadline - time.monotonic(), self._on_timer),
            self._deadline,
        )

    def _on_timer(self) -> None:
        moved = self._deadline > self._timer_at
        self._timer, self._timer_at = None, math.inf
        if moved:
            self._set_timer()
        else:
            self._wake(False)

    def _wake(self, arrived: bool) -> None:
        if self._arrival and not self._arrival.done():
            self._arrival.set_result(arrived)


class LoopIO:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.tasks: set[asyncio.Task[None]] = set()  # the loop holds tasks only weakly

    now = staticmethod(time.monotonic)

    def event(self) -> LoopEvent:
        return LoopEvent()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        try:
            # Not create_task: an eager task factory would start the work under the caller's locks.
            task = asyncio.Task(work, loop=asyncio.get_running_loop())
        except RuntimeError:
            work.close()
            raise
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    async def connect(self, host: str, port: int) -> LoopConnection:
        """As in socket.create_connection, the timeout leaves out the lookup: a silent name server takes 5 s."""
        try:
            *others, last = await resolve(host)
            for ip in others:
                try:
                    return await self._connect(host, ip, port)
                except OSError as error:
                    if isinstance(error, ssl.SSLError):  # the next address must not hide a refusal
                        raise
            return await self._connect(host, last, port)
        except (OSError, UnicodeError) as error:
            raise network_error(error) from error

    async def _connect(self, host: str, ip: str, port: int) -> LoopConnection:
        loop, tls = asyncio.get_running_loop(), self._settings.tls
        name = host if tls else None
        async with asyncio.timeout(self._settings.attempt_timeout):
            return (await loop.create_connection(LoopConnection, ip, port, ssl=tls, server_hostname=name))[1]
