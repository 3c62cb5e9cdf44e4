"""The client for threads."""

import math
import os
import socket
import ssl
import threading
import time
from collections.abc import Coroutine, Sequence
from typing import Any, Self, TypeVar, Unpack

import redis

from ._admit import admit
from ._call import Attributes, Call, CallOptions, Command, Decision, encode
from ._cluster import Cluster
from ._hold import BaseHold, reserve
from ._io import PENDING
from ._lock import process_lock
from ._redis import connection_options, translated
from ._settings import Options, Settings, parse_addrs

T = TypeVar("T")


def run(work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine of the core on ThreadIO, which never suspends it."""
    try:
        work.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise AssertionError("the core suspended without an event loop")


class ThreadEvent:
    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    async def wait(self, timeout: float) -> bool:
        return self._event.wait(None if timeout >= threading.TIMEOUT_MAX else timeout)


class RedisConnection(redis.Connection):
    """redis.SSLConnection accepts no SSLContext, and builds a new one for each connection."""

    tls: ssl.SSLContext | None = None

    def _connect(self) -> socket.socket:
        plain: socket.socket = super()._connect()  # type: ignore[no-untyped-call]
        return self.tls.wrap_socket(plain, server_hostname=self.host) if self.tls else plain


class ThreadConnection:
    def __init__(self, connection: Any) -> None:
        self._connection = connection

    async def send(self, command: Command) -> None:
        with translated():
            self._connection.send_command(*map(encode, command))

    async def receive(self, timeout: float) -> Any:
        with translated():
            return self._connection.read_response() if self._connection.can_read(timeout) else PENDING

    def close(self) -> None:
        self._connection.disconnect()


class ThreadIO:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings

    def now(self) -> float:
        return time.monotonic()

    def event(self) -> ThreadEvent:
        return ThreadEvent()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        threading.Thread(target=run, args=(work,), name="limitd", daemon=True).start()

    async def connect(self, host: str, port: int) -> ThreadConnection:
        options = connection_options(self._settings, host, port)
        options["socket_timeout"] = self._settings.attempt_timeout
        connection: Any = RedisConnection(**options)  # type: ignore[no-untyped-call]
        connection.tls = self._settings.tls
        with translated():
            connection.connect()
        return ThreadConnection(connection)


class Hold(BaseHold):
    """A cost that is set aside. A with block commits it, or cancels it on an exception before any report."""

    def commit(self) -> None:
        """End the hold now, and charge what was reported or else the estimate."""
        run(self._state.settle(commit=True))

    def cancel(self) -> None:
        """End the hold now, and charge nothing."""
        run(self._state.settle(commit=False))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        run(self._state.exit(failed=kind is not None))


class Permit(Hold):
    """A hold that renews itself. If it is lost, the with block ends with HoldLost."""

    @property
    def lost(self) -> bool:
        """Whether others may be using the permit's units. If so, stop the work."""
        return self._state.lost

    def wait_lost(self, timeout: float = math.inf) -> bool:
        """Wait until the permit is lost or has ended, and return lost."""
        return run(self._state.wait_lost(timeout))


class Client:
    """Calls a cluster. Share one client between threads; it also works after a fork.

    addrs has the host:port of each node's RESP listener, as a list or with commas. It connects on first use.
    """

    def __init__(self, addrs: str | Sequence[str], **options: Unpack[Options]) -> None:
        self._settings = Settings(parse_addrs(addrs), **options)
        self._view = os.getpid(), Cluster(self._settings, ThreadIO(self._settings))
        self._closed = False

    def take(self, key: str, limit: str, **options: Unpack[CallOptions]) -> Decision:
        """Charge a key if it is within its limit, such as "100/min". A denial is not an error."""
        return run(admit(self._cluster(), Call(key, limit, **options)))[0]

    def check(self, policy: str, attributes: Attributes, **options: Unpack[CallOptions]) -> Decision:
        """Charge a call if a policy allows it."""
        return run(admit(self._cluster(), Call(policy=policy, attributes=attributes, **options)))[0]

    def reserve(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        ttl: float = 60,
        **options: Unpack[CallOptions],
    ) -> Hold:
        """Set the cost aside for ttl seconds, or raise Denied."""
        call = Call(key, limit, policy=policy, attributes=attributes, **options)
        return Hold(run(reserve(self._cluster, call, ttl, renew=False)))

    def acquire(
        self,
        key: str = "",
        limit: str = "",
        *,
        policy: str = "",
        attributes: Attributes | None = None,
        ttl: float = 30,
        **options: Unpack[CallOptions],
    ) -> Permit:
        """Like reserve, but renew the hold every third of ttl. For limits such as "concurrent:10"."""
        call = Call(key, limit, policy=policy, attributes=attributes, **options)
        return Permit(run(reserve(self._cluster, call, ttl, renew=True)))

    def close(self) -> None:
        """End all calls and close the connections. Unsettled holds expire."""
        self._closed = True
        self._cluster().close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _cluster(self) -> Cluster:
        """A forked child has none of the parent's threads, and must not use its connections."""
        with process_lock:
            if self._view[0] != os.getpid():
                self._view = os.getpid(), Cluster(self._settings, ThreadIO(self._settings))
                if self._closed:
                    self._view[1].close()
            return self._view[1]
