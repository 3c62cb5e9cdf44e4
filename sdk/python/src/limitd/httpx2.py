"""The transports of limitd.httpx for httpx2, which current releases of openai and anthropic use."""

import httpx2

from ._pacer import AsyncPacer, SyncPacer

__all__ = ["AsyncTransport", "Transport"]


class Transport(SyncPacer[httpx2.Request, httpx2.Response], httpx2.BaseTransport):
    """limitd.httpx.Transport for httpx2."""

    _library = httpx2


class AsyncTransport(AsyncPacer[httpx2.Request, httpx2.Response], httpx2.AsyncBaseTransport):
    """limitd.httpx.AsyncTransport for httpx2."""

    _library = httpx2
