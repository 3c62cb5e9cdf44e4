"""Transports for httpx that keep all workers together within a provider's limit."""

import httpx

from ._pacer import AsyncPacer, SyncPacer

__all__ = ["AsyncTransport", "Transport"]


class Transport(SyncPacer[httpx.Request, httpx.Response], httpx.BaseTransport):
    """Waits for a turn before each try, and shares a provider's pause with all workers.

    describe is a Call, or a function from the request to a Call, or to None for no limit. A turn that does not come
    within the call's max_wait, or else 10 minutes, raises Denied; the openai and anthropic clients get a 429 instead.
    transport sends the requests. A refused request is retried if its body is bytes, the pause is at most
    max_retry_after and, after a 5xx other than 529, it is idempotent. pause returns the seconds that a response asks
    for, or None to leave it to the signals in docs/providers.md.
    """

    _library = httpx


class AsyncTransport(AsyncPacer[httpx.Request, httpx.Response], httpx.AsyncBaseTransport):
    """Transport for asyncio. Its pause may be an async function."""

    _library = httpx
