"""Follows an ASGI response to its end."""

import asyncio
import math
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from ._hold import is_cancellation
from ._settle import Ticket, has_body

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]

TICKETS = "limitd.tickets"  # in the scope: a list to which a FastAPI dependency adds its own
BODIES = "http.response.body", "http.response.pathsend", "http.response.zerocopysend"


class Watch:
    """Ends tickets just before the last bytes of the response, so that the caller's next request finds them settled."""

    def __init__(self, scope: Scope, receive: Receive, send: Send, tickets: list[Ticket]) -> None:
        self._scope, self._receive, self._send, self._tickets = scope, receive, send, tickets
        self._status = 0
        self._left = math.inf  # bytes of the body
        self._gone = False
        self._listeners = 0
        scope[TICKETS] = tickets

    async def run(self, app: App) -> None:
        try:
            await app(self._scope, self._listen, self._forward)
        except BaseException as error:
            self._gone = self._gone or is_cancellation(error)
            raise
        finally:
            if self._scope["type"] == "websocket" and self._status:  # a disconnect is its usual end
                await self._end(self._status)
            else:
                await self._end(None if self._status else 500)

    async def _listen(self) -> Message:
        self._listeners += 1
        try:
            message = await self._receive()
        finally:
            self._listeners -= 1
        self._gone = self._gone or message["type"] == "http.disconnect"
        return message

    async def _forward(self, message: Message) -> None:
        if self._tickets and self._is_last(message):
            await self._end(self._status)
        await self._send(message)

    def _is_last(self, message: Message) -> bool:
        kind = message["type"]
        if kind == "http.response.start":
            self._status = message["status"]
            for name, value in message.get("headers", ()):
                if name.lower() == b"content-length" and value.isdigit():
                    self._left = int(value)
            return self._left == 0 or not has_body(self._scope["method"], self._status)
        if kind in BODIES:
            self._left -= len(message.get("body", b""))
            return self._left <= 0 or not message.get("more_body")
        if kind.startswith("websocket.") and not self._status:
            self._status = message.get("status", 101 if kind == "websocket.accept" else 403)
        return False

    async def _end(self, status: int | None) -> None:
        http = self._scope["type"] == "http"
        try:
            if http and self._tickets and status and not self._gone and not self._listeners:
                await self._poll()
            while self._tickets:
                await self._tickets.pop().end_async(None if self._gone and (http or not self._status) else status)
        finally:
            while self._tickets:  # the task was cancelled
                self._tickets.pop().end(None, wait=False)

    async def _poll(self) -> None:
        """A server reports a hang-up only to an application that listens."""
        listening = asyncio.ensure_future(self._listen())
        try:
            await asyncio.sleep(0)
        finally:
            if not listening.cancel() and not listening.cancelled():
                listening.exception()  # not this request's concern any more
