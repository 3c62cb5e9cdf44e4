"""Rate limits for FastAPI."""

from typing import Any, Unpack

from fastapi import Depends, FastAPI, HTTPException, Request, Response

from . import asgi
from ._async import AsyncClient
from ._errors import Error
from ._guard import Guard, GuardOptions, Limit
from ._http import Refusal, refusal
from ._sync import Client

__all__ = ["handle_errors", "ip_key", "rate_limit", "remote_ip"]


class _Refused(HTTPException):
    def __init__(self, response: Refusal) -> None:
        super().__init__(response.status, response.message, response.headers)
        self.response = response


def remote_ip(request: Request, proxies: int = 0) -> str:
    """The caller's address, behind that many trusted proxies. For a policy's attribute of type ip."""
    return asgi.remote_ip(request.scope, proxies)


def ip_key(request: Request, proxies: int = 0) -> str:
    """remote_ip for use in a key: an IPv6 address becomes its /64."""
    return asgi.ip_key(request.scope, proxies)


def _view_name(request: Request) -> str:
    view = request.scope["endpoint"]
    return f"{view.__module__}.{getattr(view, '__qualname__', type(view).__name__)}"


def rate_limit(client: Client | AsyncClient, limit: Limit[Request], **options: Unpack[GuardOptions]) -> Any:
    """An entry for the dependencies of a route, router or application.

    limit applies to each address, or is a function from the request to a Call, or to None for no limit.
    """
    guard = Guard(client, limit, ip_key, _view_name, **options)

    async def dependency(request: Request, response: Response) -> None:
        result = await guard.enter_async(request)
        if isinstance(result, Refusal):
            raise _Refused(result)
        response.headers.update(result)

    return Depends(dependency)


def handle_errors(app: FastAPI, *, retry_after_only: bool = False) -> None:
    """Answer refusals with the whole problem document, and likewise a Denied or other Error that a route raises."""

    async def respond(_: Request, error: Any) -> Response:
        response = error.response if isinstance(error, _Refused) else refusal(error, retry_after_only=retry_after_only)
        return Response(response.body, response.status, response.headers)

    app.add_exception_handler(_Refused, respond)
    app.add_exception_handler(Error, respond)
