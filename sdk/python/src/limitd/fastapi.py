"""Rate limits for FastAPI."""

from contextlib import suppress
from typing import Any, Unpack

from fastapi import Depends, FastAPI, HTTPException, Request, Response

from . import asgi
from ._asgi_watch import TICKETS, App, Receive, Scope, Send, Watch
from ._async import AsyncClient
from ._errors import Error, SetupError
from ._guard import Guard, GuardOptions, Limit
from ._http import Refusal, own_status, refusal, shared_headers
from ._settle import HOLD
from ._sync import Client

__all__ = ["handle_errors", "hold_of", "ip_key", "rate_limit", "remote_ip"]


class _Refused(HTTPException):
    def __init__(self, response: Refusal) -> None:
        super().__init__(response.status, response.message, response.headers)
        self.response = response


class _Answered(Exception):
    """Carries the response of on_refusal. It is no HTTPException, which a handler for its status would take."""

    def __init__(self, response: Response) -> None:
        super().__init__("on_refusal needs limitd.fastapi.handle_errors(app)")
        self.response = response


def remote_ip(request: Request, proxies: int = 0) -> str:
    """The caller's address, behind that many trusted proxies. For a policy's attribute of type ip."""
    return asgi.remote_ip(request.scope, proxies)


def ip_key(request: Request, proxies: int = 0) -> str:
    """remote_ip for use in a key: an IPv6 address becomes its /64."""
    return asgi.ip_key(request.scope, proxies)


def hold_of(request: Request) -> Any:
    """The hold that settle has taken for the request, to report its cost or outcome. None if it is exempt."""
    return request.scope.get(HOLD)


class _Watcher:
    """A dependency cannot see the response, so this settles its holds."""

    def __init__(self, app: App) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http":
            await Watch(scope, receive, send, []).run(self._app)
        else:
            await self._app(scope, receive, send)


def _view_name(request: Request) -> str:
    view = request.scope["endpoint"]
    return f"{view.__module__}.{getattr(view, '__qualname__', type(view).__name__)}"


def _refusing(refusal: Refusal, own: object) -> Exception:
    """The exception with which the dependency ends the request."""
    if own is None:
        return _Refused(refusal)
    if not isinstance(own, Response):
        return TypeError(f"on_refusal returned {own!r:.64}; return a Response, or None for the default")
    for name, value in shared_headers(refusal).items():
        own.headers.setdefault(name, value)
    own.status_code = own_status(refusal, own.status_code)
    return _Answered(own)


def rate_limit(client: Client | AsyncClient, limit: Limit[Request], **options: Unpack[GuardOptions]) -> Any:
    """An entry for the dependencies of a route, router or application.

    limit applies to each address, or is a function from the request to a Call, or to None for no limit.
    That function and on_refusal may be async. settle and on_refusal need handle_errors(app).

    A refusal's body has only the field detail until you call handle_errors(app). A route that
    returns its own Response gets no headers.
    """
    guard = Guard(client, limit, ip_key, _view_name, **options)

    async def dependency(request: Request, response: Response) -> None:
        for option in "settle", "on_refusal":
            if options.get(option) and TICKETS not in request.scope:
                raise _Refused(guard.refuse(SetupError(f"{option} needs limitd.fastapi.handle_errors(app)")))
        result, ticket = await guard.enter_async(request)
        if isinstance(result, Refusal):
            raise _refusing(result, await guard.own_answer_async(request, result))
        if ticket:
            ticket.attach(request.scope)
            request.scope[TICKETS].append(ticket)
        response.headers.update(result)

    return Depends(dependency)


def handle_errors(app: FastAPI, *, retry_after_only: bool = False) -> None:
    """Answer refusals with the whole problem document, and likewise a Denied or other Error that a route raises.

    It also adds the middleware that shows responses to the option settle.
    """

    async def respond(_: Request, error: Any) -> Response:
        response = error.response if isinstance(error, _Refused) else refusal(error, retry_after_only=retry_after_only)
        return Response(response.body, response.status, response.headers)

    async def pass_on(_: Request, answered: Any) -> Any:
        return answered.response

    app.add_exception_handler(_Answered, pass_on)
    app.add_exception_handler(_Refused, respond)
    app.add_exception_handler(Error, respond)
    with suppress(RuntimeError):  # the application has started; a dependency with settle says what is missing
        app.add_middleware(_Watcher)
