"""Rate limits for Flask."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from functools import wraps
from typing import Any, NoReturn, Unpack

import flask
from werkzeug.exceptions import HTTPException
from werkzeug.wsgi import ClosingIterator

from . import _http
from ._guard import Guard, GuardOptions, Limit
from ._hold import is_cancellation
from ._settle import HOLD, Body, Ticket, has_body, status_unless_gone
from ._sync import Client

__all__ = ["hold_of", "ip_key", "raise_refusal", "rate_limit", "remote_ip"]

_TICKETS = "limitd.tickets"  # in the environ: those whose views have ended


def remote_ip(request: flask.Request, proxies: int = 0) -> str:
    """The caller's address, behind that many trusted proxies. For a policy's attribute of type ip."""
    return _http.remote_ip(request.remote_addr, request.headers.get("X-Forwarded-For", ""), proxies)


def ip_key(request: flask.Request, proxies: int = 0) -> str:
    """remote_ip for use in a key: an IPv6 address becomes its /64."""
    return _http.ip_key(remote_ip(request, proxies))


def hold_of(request: flask.Request) -> Any:
    """The hold that settle has taken for the request, to report its cost or outcome. None if it is exempt."""
    return request.environ.get(HOLD)


def raise_refusal(request: flask.Request, refusal: _http.Refusal) -> NoReturn:
    """Pass this as on_refusal to let the application's errorhandler answer, such as errorhandler(429)."""
    if refusal.status in flask.current_app.aborter.mapping:
        flask.abort(refusal.status, description=refusal.message)
    error = HTTPException(refusal.message)  # Werkzeug has no class for 402
    error.code = refusal.status
    raise error


def _refuse(guard: Guard[flask.Request], refusal: _http.Refusal) -> flask.Response:
    def complete(response: flask.Response) -> flask.Response:
        for name, value in _http.shared_headers(refusal).items():
            response.headers.setdefault(name, value)
        response.status_code = _http.own_status(refusal, response.status_code)
        return response

    flask.after_this_request(complete)  # for the response of an error handler
    answer = guard.own_answer(flask.request, refusal)
    if answer is None:
        return flask.Response(refusal.body, refusal.status, refusal.headers)
    return complete(flask.make_response(answer))  # before an outer limit sees its status


def _on_response(_: object, response: flask.Response, **__: object) -> None:
    """Sees the response after the error handlers and the after_request functions."""
    request = flask.request
    for ticket in request.environ.pop(_TICKETS, ()):
        # Flask wraps the finished page of an HTTPException in an iterator.
        page = isinstance(response.response, ClosingIterator) and response.content_length is not None
        if response.is_streamed and not page and has_body(request.method, response.status_code):
            response.response = Body(response.response, ticket, response.status_code)
        else:
            ticket.end(status_unless_gone(request.environ, response.status_code))


def _on_teardown(_: object, **__: object) -> None:
    """Tickets are left if an exception has passed through Flask to the server."""
    for ticket in flask.request.environ.pop(_TICKETS, ()):
        ticket.end(500)


@contextmanager
def _holding(ticket: Ticket) -> Iterator[None]:
    environ = flask.request.environ
    ticket.attach(environ)
    try:
        yield
    except BaseException as error:
        if is_cancellation(error):
            ticket.end(None)
        raise
    finally:
        environ.setdefault(_TICKETS, []).append(ticket)


def rate_limit(
    client: Client, limit: Limit[flask.Request], **options: Unpack[GuardOptions]
) -> Callable[[Callable[..., Any]], Callable[..., flask.Response]]:
    """Decorates a view. Put it below the route's decorator.

    limit applies to each address, or is a function from the request to a Call, or to None for no limit.

    In Flask 2.2, settle needs the package blinker.
    """
    guard = Guard(client, limit, ip_key, lambda request: str(request.endpoint), **options)
    guard.require_sync()
    if options.get("settle"):
        flask.request_finished.connect(_on_response)
        flask.request_tearing_down.connect(_on_teardown)

    def decorate(view: Callable[..., Any]) -> Callable[..., flask.Response]:
        @wraps(view)
        def limited(*args: Any, **kwargs: Any) -> flask.Response:
            result, ticket = guard.enter(flask.request)
            if isinstance(result, _http.Refusal):
                return _refuse(guard, result)
            with _holding(ticket) if ticket else nullcontext():
                response = flask.make_response(flask.current_app.ensure_sync(view)(*args, **kwargs))
            for name, value in result.items():
                response.headers.setdefault(name, value)
            return response

        return limited

    return decorate
