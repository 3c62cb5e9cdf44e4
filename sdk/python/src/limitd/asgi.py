"""Rate limits for any ASGI application."""

from typing import Any, Unpack

from . import _http
from ._asgi_watch import App, Message, Receive, Scope, Send, Watch
from ._async import AsyncClient
from ._guard import Guard, GuardOptions, Headers, Limit
from ._settle import HOLD
from ._sync import Client

__all__ = ["RateLimitMiddleware", "hold_of", "ip_key", "remote_ip"]


def hold_of(scope: Scope) -> Any:
    """The hold that settle has taken for the request, to report its cost or outcome. None if it is exempt."""
    return scope.get(HOLD)


def remote_ip(scope: Scope, proxies: int = 0) -> str:
    """The caller's address, behind that many trusted proxies. For a policy's attribute of type ip."""
    forwarded = b",".join(value for name, value in scope["headers"] if name.lower() == b"x-forwarded-for")
    peer, *_ = scope.get("client") or [None]
    return _http.remote_ip(peer, forwarded.decode("latin-1"), proxies)


def ip_key(scope: Scope, proxies: int = 0) -> str:
    """remote_ip for use in a key: an IPv6 address becomes its /64."""
    return _http.ip_key(remote_ip(scope, proxies))


def _encode(headers: Headers) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode(), value.encode()) for name, value in headers.items()]


def _adding(headers: Headers, send: Send) -> Send:
    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            own = list(message.get("headers", []))
            names = {name.lower() for name, _ in own}  # a route's own limit says more
            message = {**message, "headers": own + [h for h in _encode(headers) if h[0] not in names]}
        await send(message)

    return send_with_headers


class RateLimitMiddleware:
    """Limits HTTP requests and WebSocket handshakes.

    limit applies to each address, or is a function from the scope to a Call, or to None for no limit.
    on_refusal gets the scope, and returns an ASGI application such as Starlette's HTMLResponse; a refused WebSocket is
    closed without it. Both functions may be async.
    """

    def __init__(
        self, app: App, client: Client | AsyncClient, limit: Limit[Scope], **options: Unpack[GuardOptions]
    ) -> None:
        self._app, self._guard = app, Guard(client, limit, ip_key, lambda _: "http", **options)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            return await self._app(scope, receive, send)
        result, ticket = await self._guard.enter_async(scope)
        if isinstance(result, _http.Refusal):
            await self._refuse(result, scope, receive, send)
        elif ticket:
            ticket.attach(scope)
            await Watch(scope, receive, _adding(result, send), [ticket]).run(self._app)
        else:
            await self._app(scope, receive, _adding(result, send))

    async def _refuse(self, refusal: _http.Refusal, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "websocket":
            return await send({"type": "websocket.close"})

        async def send_own(message: Message) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "status": _http.own_status(refusal, message["status"])}
            await send(message)

        own: App | None = await self._guard.own_answer_async(scope, refusal)
        if own is not None:
            return await own(scope, receive, _adding(_http.shared_headers(refusal), send_own))
        headers = _encode(refusal.headers | {"Content-Length": str(len(refusal.body))})
        await send({"type": "http.response.start", "status": refusal.status, "headers": headers})
        await send({"type": "http.response.body", "body": refusal.body})
