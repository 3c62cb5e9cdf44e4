"""Tests of the transports. The provider is a function, and the node's clock stands still."""

import asyncio
import socket
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import httpx
import pytest

import limitd
from limitd import Call
from limitd.httpx import AsyncTransport, Transport
from limitd.testing import Node

LIMIT, URL = "1000/s", "http://provider.invalid/"
Send = Callable[..., httpx.Response]


class Provider(httpx.BaseTransport, httpx.AsyncBaseTransport):
    """Gives its answers in turn, and repeats the last."""

    def __init__(self, status: int, *later: int, **headers: str) -> None:
        self.statuses, self.times = [status, *later], []
        self.headers = {name.replace("_", "-"): value for name, value in headers.items()}

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        self.times.append(time.monotonic())
        return httpx.Response(self.statuses[min(len(self.times), len(self.statuses)) - 1], headers=self.headers)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        return self.handle_request(request)


@pytest.fixture
def key() -> str:
    return uuid.uuid4().hex


@pytest.fixture(params=["sync", "asyncio"])
def send(request: pytest.FixtureRequest, node: Node) -> Iterator[Send]:
    def blocking(call: Call, provider: Provider, method: str = "GET", client: Any = None, **options: Any) -> Any:
        with limitd.Client(**client or {"addrs": node.addr}) as limits:
            transport = Transport(limits, call, transport=provider, **options)
            return httpx.Client(transport=transport).request(method, URL)

    async def waiting(call: Call, provider: Provider, method: str = "GET", client: Any = None, **options: Any) -> Any:
        async with limitd.AsyncClient(**client or {"addrs": node.addr}) as limits:
            transport = AsyncTransport(limits, lambda _: call, transport=provider, **options)
            return await httpx.AsyncClient(transport=transport).request(method, URL)

    with mock.patch("limitd._pacer.random") as random:
        random.uniform.return_value = 0
        yield blocking if request.param == "sync" else lambda *args, **kwargs: asyncio.run(waiting(*args, **kwargs))


@pytest.mark.parametrize(
    ("status", "method", "tries", "headers", "pause"),
    [
        (429, "GET", 1, {"retry_after": "30"}, 30),
        (429, "GET", 1, {"retry_after": "30.5"}, 30.5),
        (429, "GET", 5, {"retry_after": "61"}, 61),
        (429, "GET", 5, {"retry_after": "9" * 400}, 3600),
        (503, "POST", 5, {"retry_after": "30"}, 30),
        (429, "GET", 5, {"retry_after": "Tue, 01 Jan 2019 00:02:00 GMT", "date": "Tue, 01 Jan 2019 00:00:00 GMT"}, 120),
        (429, "GET", 1, {"retry_after": "soon"}, 0),
    ],
)
def test_a_returned_refusal_is_shared(
    send: Send, node: Node, key: str, status: int, method: str, tries: int, headers: dict[str, str], pause: float
) -> None:
    provider, call = Provider(status, **headers), Call(limits=[(key + "n", "fixed:9/1d"), (key, LIMIT)])
    assert (send(call, provider, method, max_tries=tries).status_code, len(provider.times)) == (status, 1)
    after = node.client.peek(key, LIMIT)
    assert not after.allowed and pause * 0.7 < after.retry_after <= pause + 0.001
    assert node.client.peek(key + "n", "fixed:9/1d").remaining == 8
    with pytest.raises(limitd.Denied):
        send(Call(key, LIMIT, max_wait=0.01), provider)
    node.client.reset(key)  # the cluster's word counts, once it knows of the pause
    assert send(call, Provider(200)).status_code == 200


@pytest.mark.parametrize(("status", "tries", "pause"), [(420, 1, 20), (200, 5, 20), (429, 1, 30)])
def test_a_function_reads_another_signal(send: Send, node: Node, key: str, status: int, tries: int, pause: int) -> None:
    provider, call = Provider(status, retry_after="30"), Call(key, LIMIT)
    response = send(call, provider, max_tries=tries, pause=lambda r: None if r.status_code == 429 else 20)
    assert (response.status_code, len(provider.times), response.headers.get("X-Should-Retry")) == (status, 1, None)
    assert pause - 9 < node.client.peek(key, LIMIT).retry_after <= pause + 0.001


def test_a_function_must_return_seconds(send: Send, key: str) -> None:
    with pytest.raises(TypeError, match="pause must return"):
        send(Call(key, LIMIT), Provider(200), pause=lambda _: "30")


def test_other_answers_pass(send: Send, node: Node, key: str) -> None:
    assert [send(Call(key, LIMIT, id="same"), Provider(status)).status_code for status in (500, 503)] == [500, 503]
    assert node.client.peek(key, LIMIT).remaining == 998


def test_each_try_is_charged(send: Send, node: Node, key: str, caplog: pytest.LogCaptureFixture) -> None:
    provider = Provider(429)
    assert (send(Call(policy="paid", attributes={"user": key}), provider).status_code, len(provider.times)) == (429, 5)
    assert node.client.usage("paid", {"user": key})[0].used == 5
    assert caplog.text.count("will not follow") == 1


def test_a_retry_is_never_early(send: Send, key: str) -> None:
    provider = Provider(503, 200, retry_after="1")
    assert send(Call(key, "log:9/1h"), provider).status_code == 200
    assert provider.times[1] - provider.times[0] >= 1


def test_a_fallback_keeps_the_pause(send: Send, key: str) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        client = {"addrs": f"127.0.0.1:{closed.getsockname()[1]}", "timeout": 0.05, "fallback": limitd.ADMIT_ALL}
        provider = Provider(429, retry_after="900")
        assert send(Call(key, LIMIT), provider, client=client).status_code == 429
        with pytest.raises(limitd.Denied):
            send(Call(key, LIMIT), provider, client=client)
    assert len(provider.times) == 1


def test_a_policy_pauses_by_the_fallback_key(send: Send, key: str) -> None:
    provider = Provider(429, retry_after="900")
    assert send(Call(policy="paid", attributes={"user": key + "1"}, fallback_key=key), provider).status_code == 429
    with pytest.raises(limitd.Denied):
        send(Call(policy="paid", attributes={"user": key + "2"}, fallback_key=key), provider)
    assert len(provider.times) == 1


def test_a_streamed_body_is_not_repeated(node: Node, key: str) -> None:
    provider = Provider(429, retry_after="30")
    web = httpx.Client(transport=Transport(node.client, Call(key, LIMIT), transport=provider))
    assert (web.post(URL, content=iter([b"once"])).status_code, len(provider.times)) == (429, 1)
    assert node.client.peek(key, LIMIT).retry_after > 20


def test_a_cancelled_caller_still_shares(node: Node, key: str) -> None:
    async def provider(_: httpx.Request) -> httpx.Response:
        asyncio.current_task().cancel()
        return httpx.Response(429, headers={"Retry-After": "30"})

    async def main() -> None:
        async with limitd.AsyncClient(node.addr) as limits:
            transport = AsyncTransport(limits, Call(key, LIMIT), transport=httpx.MockTransport(provider))
            async with httpx.AsyncClient(transport=transport) as web:
                await web.get(URL)

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(main())
    assert node.client.peek(key, LIMIT).retry_after > 20
