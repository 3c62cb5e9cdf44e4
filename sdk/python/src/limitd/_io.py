"""What the core needs from the outside world.

The core (_pool, _node, _cluster, _admit and _hold) has no sockets, threads or clock. It is written as coroutines over
IO. Under asyncio they are awaited. With threads, IO blocks instead of suspending, so they finish in one step.
"""

from collections.abc import Coroutine
from typing import Any, Protocol

from ._call import Command

PENDING = object()


class Event(Protocol):
    def set(self) -> None: ...

    def is_set(self) -> bool: ...

    async def wait(self, timeout: float) -> bool:
        """Wait until the event is set or the time is up, and return whether it is set."""


class Connection(Protocol):
    """The methods raise NetworkError or ReplyError."""

    async def send(self, *commands: Command) -> None: ...

    async def receive(self, timeout: float) -> Any:
        """Return the reply, or PENDING if it has not arrived yet."""

    def close(self) -> None: ...


class IO(Protocol):
    def now(self) -> float: ...

    def event(self) -> Event: ...

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Start the work, or raise RuntimeError."""

    async def connect(self, host: str, port: int) -> Connection: ...
