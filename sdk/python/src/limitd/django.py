"""Rate limits for Django."""

from collections.abc import Callable
from functools import wraps
from typing import Any, Unpack

from asgiref.sync import iscoroutinefunction
from django.http import HttpRequest, HttpResponse

from . import _http
from ._async import AsyncClient
from ._guard import Guard, GuardOptions, Headers, Limit
from ._sync import Client

__all__ = ["ip_key", "rate_limit", "remote_ip"]

View = Callable[..., Any]


def remote_ip(request: HttpRequest, proxies: int = 0) -> str:
    """The caller's address, behind that many trusted proxies. For a policy's attribute of type ip."""
    return _http.remote_ip(request.META.get("REMOTE_ADDR"), request.META.get("HTTP_X_FORWARDED_FOR", ""), proxies)


def ip_key(request: HttpRequest, proxies: int = 0) -> str:
    """remote_ip for use in a key: an IPv6 address becomes its /64."""
    return _http.ip_key(remote_ip(request, proxies))


def _view_name(request: HttpRequest) -> str:
    return str(request.resolver_match.view_name) if request.resolver_match else "http"


def _refuse(refusal: _http.Refusal) -> HttpResponse:
    return HttpResponse(refusal.body, status=refusal.status, headers=refusal.headers)


def _add(headers: Headers, response: HttpResponse) -> HttpResponse:
    for name, value in headers.items():
        response.setdefault(name, value)
    return response


def rate_limit(
    client: Client | AsyncClient, limit: Limit[HttpRequest], **options: Unpack[GuardOptions]
) -> Callable[[View], View]:
    """Decorates a view function, or the result of as_view(). An AsyncClient needs an async view.

    limit applies to each address, or is a function from the request to a Call, or to None for no limit.
    """
    guard = Guard(client, limit, ip_key, _view_name, **options)

    def decorate(view: View) -> View:
        async def limited_async(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
            result = await guard.enter_async(request)
            if isinstance(result, _http.Refusal):
                return _refuse(result)
            return _add(result, await view(request, *args, **kwargs))

        def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
            result = guard.enter(request)
            if isinstance(result, _http.Refusal):
                return _refuse(result)
            return _add(result, view(request, *args, **kwargs))

        if iscoroutinefunction(view):
            return wraps(view)(limited_async)
        guard.require_sync()
        return wraps(view)(limited)

    return decorate
