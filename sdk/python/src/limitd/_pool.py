"""The connections to one node."""

import threading
from collections import deque
from collections.abc import Awaitable, Callable
from copy import copy
from dataclasses import dataclass

from ._errors import Error
from ._io import IO, Connection, Event


@dataclass(eq=False)
class Waiter:
    ready: Event
    result: Connection | Error | None = None


class Pool:
    """Connects in the background, so that no deadline depends on DNS, TLS or a login."""

    def __init__(self, io: IO, connect: Callable[[], Awaitable[Connection]], size: int, max_idle: int) -> None:
        self._io, self._open_one, self._size, self._max_idle = io, connect, size, max_idle
        self._lock = threading.RLock()  # the garbage collector can end a hold at any point
        self._idle: list[Connection] = []
        self._waiters: deque[Waiter] = deque()
        self._open = self._connecting = 0
        self._closed = False

    async def get(self, patience: Callable[[], float]) -> Connection:
        """patience returns how long to wait before it is asked again, or raises."""
        with self._lock:
            if self._idle:
                return self._idle.pop()
            waiter = Waiter(self._io.event())
            self._waiters.append(waiter)
        try:
            if not self._grow():
                await self._connect_here()
            while not await waiter.ready.wait(patience()):
                pass
        except BaseException:
            self._withdraw(waiter)
            raise
        assert waiter.result is not None
        if isinstance(waiter.result, Error):
            raise waiter.result
        return waiter.result

    @property
    def connecting(self) -> bool:
        return self._connecting > 0

    def put(self, connection: Connection) -> None:
        with self._lock:
            if self._hand_over(connection):
                return
            if not self._closed and len(self._idle) < self._max_idle:
                self._idle.append(connection)
                return
        self.discard(connection)

    def discard(self, connection: Connection) -> None:
        connection.close()
        with self._lock:
            self._open -= 1
        self._grow()

    def discard_idle(self) -> None:
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            self.discard(connection)

    def close(self) -> None:
        self._closed = True
        self.discard_idle()

    def _hand_over(self, result: Connection | Error) -> bool:
        if not self._waiters:
            return False
        waiter = self._waiters.popleft()
        waiter.result = result
        waiter.ready.set()
        return True

    def _withdraw(self, waiter: Waiter) -> None:
        with self._lock:
            if waiter.result is None:
                self._waiters.remove(waiter)
        if waiter.result is not None and not isinstance(waiter.result, Error):
            self.put(waiter.result)

    def _grow(self) -> bool:
        """Return False if no thread is to be had. The first connection goes alone, because its login may be refused."""
        with self._lock:
            wanted = min(len(self._waiters), self._size - self._open if self._open else 1)
            while not self._closed and self._connecting < wanted:
                try:
                    self._io.spawn(self._connect())
                except RuntimeError:
                    return False
                self._connecting += 1
        return True

    async def _connect_here(self) -> None:
        with self._lock:
            self._connecting += 1
        await self._connect()

    async def _connect(self) -> None:
        try:
            connection = await self._open_one()
        except Error as error:
            with self._lock:
                self._connecting -= 1
                while self._hand_over(copy(error)) and not self._open:
                    pass
            self._grow()
        except BaseException:
            with self._lock:
                self._connecting -= 1
            raise
        else:
            with self._lock:
                self._connecting -= 1
                self._open += 1
            self.put(connection)
            self._grow()
