"""Rate limits for Flask."""

from collections.abc import Callable
from functools import wraps
from typing import Any, Unpack

import flask

from . import _http
from ._guard import Guard, GuardOptions, Limit
from ._sync import Client

__all__ = ["ip_key", "rate_limit", "remote_ip"]


def remote_ip(request: flask.Request, proxies: int = 0) -> str:
    """The caller's address, behind that many trusted proxies. For a policy's attribute of type ip."""
    return _http.remote_ip(request.remote_addr, request.headers.get("X-Forwarded-For", ""), proxies)


def ip_key(request: flask.Request, proxies: int = 0) -> str:
    """remote_ip for use in a key: an IPv6 address becomes its /64."""
    return _http.ip_key(remote_ip(request, proxies))


def rate_limit(
    client: Client, limit: Limit[flask.Request], **options: Unpack[GuardOptions]
) -> Callable[[Callable[..., Any]], Callable[..., flask.Response]]:
    """Decorates a view. Put it below the route's decorator.

    limit applies to each address, or is a function from the request to a Call, or to None for no limit.
    """
    guard = Guard(client, limit, ip_key, lambda request: str(request.endpoint), **options)
    guard.require_sync()

    def decorate(view: Callable[..., Any]) -> Callable[..., flask.Response]:
        @wraps(view)
        def limited(*args: Any, **kwargs: Any) -> flask.Response:
            result = guard.enter(flask.request)
            if isinstance(result, _http.Refusal):
                return flask.Response(result.body, result.status, result.headers)
            response = flask.make_response(flask.current_app.ensure_sync(view)(*args, **kwargs))
            for name, value in result.items():
                response.headers.setdefault(name, value)
            return response

        return limited

    return decorate
