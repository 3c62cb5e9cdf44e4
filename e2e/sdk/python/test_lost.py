"""Work that goes on after its hold is lost. The node's clock stands still."""

import asyncio
import hashlib
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import flask
import pytest

import limitd
from limitd.flask import rate_limit
from limitd.testing import Node


@pytest.fixture
def user() -> Iterator[str]:
    with mock.patch("limitd._hold.LOST_WORK_TIME", 0.01):
        yield uuid.uuid4().hex


def eventually(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def lose(hold: Any) -> None:
    hold._state._lose(limitd.HoldLost("in this test"))


def charged(node: Node, policy: str, user: str) -> list[tuple[int, int]]:
    return [(row.used, row.held) for row in node.client.usage(policy, {"user": user})]


def test_a_block_is_committed_in_time(node: Node, user: str) -> None:
    with pytest.raises(limitd.HoldLost), node.client.acquire(policy="paid", attributes={"user": user}) as hold:
        hold.report(7)
        lose(hold)
        eventually(lambda: charged(node, "paid", user) == [(7, 0)])
        hold.report(9)
        pytest.fail("the late report was accepted")
    assert charged(node, "paid", user) == [(7, 0)]


def test_an_async_block_is_committed_in_time(node: Node, user: str) -> None:
    async def main() -> None:
        limits = limitd.AsyncClient(node.addr)
        async with limits, limits.acquire(policy="paid", attributes={"user": user}) as hold:
            hold.report(7)
            lose(hold)
            await asyncio.to_thread(eventually, lambda: charged(node, "paid", user) == [(7, 0)])

    with pytest.raises(limitd.HoldLost):
        asyncio.run(main())


def test_a_response_counts_as_a_failure_in_time(node: Node, user: str) -> None:
    app = flask.Flask(__name__)

    @app.get("/")
    @rate_limit(node.client, lambda _: limitd.Call(policy="login", attributes={"user": user}), settle=lambda _: "ok")
    def view() -> str:
        lose(flask.request.environ["limitd.hold"])
        eventually(lambda: charged(node, "login", user) == [(1, 0)])
        return "done"

    assert app.test_client().get("/").text == "done"
    assert charged(node, "login", user) == [(1, 0)]


def test_the_loss_of_an_inner_hold_fails_the_outer_one(node: Node, user: str) -> None:
    app = flask.Flask(__name__)

    @app.get("/")
    @rate_limit(node.client, lambda _: limitd.Call(policy="login", attributes={"user": user}), settle=lambda _: "ok")
    @rate_limit(node.client, lambda _: limitd.Call(policy="jobs", attributes={"user": user}), settle=lambda _: "ok")
    def view() -> str:
        lose(flask.request.environ["limitd.hold"])
        return "done"

    assert app.test_client().get("/").text == "done"
    eventually(lambda: charged(node, "login", user) == [(1, 0)])


def test_the_log_hashes_text_attributes(node: Node, user: str, caplog: pytest.LogCaptureFixture) -> None:
    with limitd.Client(node.addr) as limits:
        hold = limits.reserve(policy="paid", attributes={"user": user})
        node.advance(200)
        with pytest.raises(limitd.Error):
            hold.commit()
    assert f"user=sha256:{hashlib.sha256(user.encode()).hexdigest()}" in caplog.text
    assert user not in caplog.text
