"""IO that blocks, for threads."""

import socket
import ssl
import threading
import time
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any, TypeVar

from ._call import Command
from ._io import PENDING
from ._resp import Replies, network_error, pack
from ._settings import Settings

T = TypeVar("T")
SMALL_WRITE = 4096  # fits the buffer of an idle socket, so its timeout does not matter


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


class ThreadConnection:
    def __init__(self, opened: socket.socket, write_timeout: float) -> None:
        self._socket, self._write_timeout, self._replies = opened, write_timeout, Replies()

    async def send(self, *commands: Command) -> None:
        data = b"".join(map(pack, commands))
        try:
            if len(data) > SMALL_WRITE:
                self._socket.settimeout(self._write_timeout)
            self._socket.sendall(data)
        except TimeoutError as error:
            raise network_error(error) from error
        except OSError:
            self._clear_tls_error()  # receive fails too, but first reads why the node has closed the connection

    async def receive(self, timeout: float) -> Any:
        while (reply := self._replies.take()) is PENDING:
            try:
                if self._socket.gettimeout() != timeout:
                    self._socket.settimeout(max(timeout, 0.001))
                data = self._socket.recv(16384 + len(self._replies.data))  # a long reply is parsed only a few times
            except OSError as error:
                if isinstance(error, TimeoutError) and error.errno is None:  # ours, not that of TCP
                    break
                self._clear_tls_error()
                raise network_error(error) from error
            if not data:
                raise network_error(None)
            self._replies.data += data
        return reply

    def _clear_tls_error(self) -> None:
        """Some versions of Python leave a socket's error in the thread's OpenSSL queue, where it fails the
        reads of every other connection. Making a TLS object clears the queue."""
        if isinstance(self._socket, ssl.SSLSocket):
            self._socket.context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="limitd")

    def close(self) -> None:
        with suppress(OSError):
            self._socket.close()

    __del__ = close


class ThreadIO:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings

    now = staticmethod(time.monotonic)

    def event(self) -> ThreadEvent:
        return ThreadEvent()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        try:
            threading.Thread(target=run, args=(work,), name="limitd", daemon=True).start()
        except RuntimeError:
            work.close()
            raise

    async def connect(self, host: str, port: int) -> ThreadConnection:
        timeout, tls = self._settings.attempt_timeout, self._settings.tls
        try:
            opened = socket.create_connection((host, port), timeout)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return ThreadConnection(tls.wrap_socket(opened, server_hostname=host) if tls else opened, timeout)
        except (OSError, UnicodeError) as error:
            raise network_error(error) from error
