"""Rate limits for Django."""

from collections.abc import Callable
from functools import wraps
from typing import Any, Unpack

from asgiref.sync import iscoroutinefunction
from django.core.exceptions import BadRequest, PermissionDenied, SuspiciousOperation
from django.http import Http404, HttpRequest, HttpResponse
from django.http.multipartparser import MultiPartParserError

from . import _http
from ._async import AsyncClient
from ._guard import Guard, GuardOptions, Headers, Limit
from ._hold import is_cancellation
from ._settle import HOLD, AsyncBody, Body, Ticket, has_body, status_unless_gone
from ._sync import Client

__all__ = ["hold_of", "ip_key", "rate_limit", "remote_ip"]

View = Callable[..., Any]
_STATUSES = {Http404: 404, PermissionDenied: 403, BadRequest: 400, SuspiciousOperation: 400, MultiPartParserError: 400}


def remote_ip(request: HttpRequest, proxies: int = 0) -> str:
    """The caller's address, behind that many trusted proxies. For a policy's attribute of type ip."""
    return _http.remote_ip(request.META.get("REMOTE_ADDR"), request.META.get("HTTP_X_FORWARDED_FOR", ""), proxies)


def ip_key(request: HttpRequest, proxies: int = 0) -> str:
    """remote_ip for use in a key: an IPv6 address becomes its /64."""
    return _http.ip_key(remote_ip(request, proxies))


def hold_of(request: HttpRequest) -> Any:
    """The hold that settle has taken for the request, to report its cost or outcome. None if it is exempt."""
    return request.META.get(HOLD)


def _status_of(error: BaseException) -> int | None:
    """The status with which Django answers an exception."""
    if is_cancellation(error):
        return None
    return next((status for kind, status in _STATUSES.items() if isinstance(error, kind)), 500)


def _hand_over(ticket: Ticket, request: HttpRequest, response: HttpResponse) -> bool:
    """Let a streamed body end the ticket, and return whether there is one."""
    if not response.streaming or not has_body(request.method, response.status_code):
        return False
    body = AsyncBody if getattr(response, "is_async", False) else Body
    response.streaming_content = body(response.streaming_content, ticket, response.status_code)
    return True


def _view_name(request: HttpRequest) -> str:
    return str(request.resolver_match.view_name) if request.resolver_match else "http"


def _refuse(refusal: _http.Refusal, own: HttpResponse | None) -> HttpResponse:
    if own is not None:
        own.status_code = _http.own_status(refusal, own.status_code)
        return _add(_http.shared_headers(refusal), own)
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
    That function and on_refusal may be async if the view is.
    """
    guard = Guard(client, limit, ip_key, _view_name, **options)

    def decorate(view: View) -> View:
        async def limited_async(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
            result, ticket = await guard.enter_async(request)
            if isinstance(result, _http.Refusal):
                return _refuse(result, await guard.own_answer_async(request, result))
            if not ticket:
                return _add(result, await view(request, *args, **kwargs))
            ticket.attach(request.META, getattr(request, "scope", None))
            try:
                response = _add(result, await view(request, *args, **kwargs))
                if not _hand_over(ticket, request, response):
                    await ticket.end_async(status_unless_gone(request.META, response.status_code))
            except BaseException as error:
                await ticket.end_async(_status_of(error))
                raise
            return response

        def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
            result, ticket = guard.enter(request)
            if isinstance(result, _http.Refusal):
                return _refuse(result, guard.own_answer(request, result))
            if not ticket:
                return _add(result, view(request, *args, **kwargs))
            ticket.attach(request.META, getattr(request, "scope", None))
            try:
                response = _add(result, view(request, *args, **kwargs))
                if not _hand_over(ticket, request, response):
                    ticket.end(status_unless_gone(request.META, response.status_code))
            except BaseException as error:
                ticket.end(_status_of(error))
                raise
            return response

        if iscoroutinefunction(view):
            return wraps(view)(limited_async)
        guard.require_sync()
        return wraps(view)(limited)

    return decorate
