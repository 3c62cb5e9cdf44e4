"""Tests of streams and of the backlog, on real servers and the node at $LIMITD_ADDR."""

import asyncio
import gc
import os
import secrets
import socket
import subprocess
import sys
import threading
import time
import unittest
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any
from unittest import mock

import django.conf
import django.core.asgi
import django.core.wsgi
import django.http
import django.urls
import fastapi
import flask
import uvicorn
from fastapi.responses import StreamingResponse
from werkzeug.serving import WSGIRequestHandler, make_server

import limitd
import limitd.fastapi

ADDR = os.environ["LIMITD_ADDR"]
LIMIT = "log:100/1h"
ESTIMATE, REPORT = 60, 25
HOLD: dict[str, Any] = {"limit": LIMIT, "cost": ESTIMATE, "ttl": 600}
limits, async_limits = limitd.Client(ADDR, timeout=50), limitd.AsyncClient(ADDR, timeout=50)
events: dict[str, list[str]] = {}  # by key


def eventually(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out: {what}")
        time.sleep(0.01)


def left(key: str) -> int:
    return limits.take(key, LIMIT, cost=101).remaining


def await_commit(key: str) -> int:
    """Return the charge. Unlike a held cost, it resets in an hour."""
    eventually(f"{key} is charged", lambda: limits.take(key, LIMIT, cost=101).reset_after > 3000)
    return 100 - left(key)


def new_key(case: str = "") -> str:
    key = f"{case}-{secrets.token_hex(8)}"
    events[key] = []
    return key


def items(key: str) -> Iterator[bytes]:
    """Under "send", they fill the socket, so that the hang-up finds the server writing."""
    while True:
        yield b"x" * (1 << 20 if key.startswith("send") else 1)
        if key.startswith("end"):
            return


def source(key: str, hold: Any) -> Iterator[bytes]:
    events[key].append("opened")
    try:
        for item in items(key):
            yield item
            time.sleep(0.01)
    finally:
        hold.report(REPORT)
        events[key].append("closed")


async def async_source(key: str, hold: Any) -> AsyncIterator[bytes]:
    events[key].append("opened")
    try:
        for item in items(key):
            yield item
            if key.startswith("source"):
                await asyncio.Future()
    finally:
        await asyncio.sleep(0.01)  # would not survive in a task that Starlette has cancelled
        hold.report(REPORT)
        events[key].append("closed")


def streamed(key: str) -> Any:
    with limits.reserve(key, **HOLD) as hold:
        return hold.stream(source(key, hold))


async def async_streamed(key: str) -> Any:
    async with async_limits.reserve(key, **HOLD) as hold:
        return hold.stream(async_source(key, hold))


async def django_async(request: Any, key: str) -> Any:
    return django.http.StreamingHttpResponse(await async_streamed(key))


urlpatterns = [
    django.urls.path("sync/<key>", lambda _, key: django.http.StreamingHttpResponse(streamed(key))),
    django.urls.path("async/<key>", django_async),
]
django.conf.settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], LOGGING_CONFIG=None)


class QuietHandler(WSGIRequestHandler):
    def log(self, *_: Any) -> None:
        pass


class HangUps(unittest.TestCase):
    def setUp(self) -> None:
        gc.disable()  # a hang-up must not wait for a collection
        self.addCleanup(gc.enable)

    def serve_asgi(self, app: Any) -> int:
        listener = socket.create_server(("127.0.0.1", 0))
        server = uvicorn.Server(uvicorn.Config(app, lifespan="off", log_level="critical"))
        threading.Thread(target=server.run, args=([listener],), daemon=True).start()
        self.addCleanup(setattr, server, "should_exit", True)
        return listener.getsockname()[1]

    def serve_wsgi(self, app: Any) -> int:
        server = make_server("127.0.0.1", 0, app, threaded=True, request_handler=QuietHandler)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return server.port

    def get(self, port: int, path: str) -> socket.socket:
        connection = socket.create_connection(("127.0.0.1", port), 30)
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n".encode())
        return connection

    def assert_settles(self, port: int, path: str, *cases: str) -> None:
        for case in cases:
            key = new_key(case)
            with self.subTest(path=path, case=case):
                with self.get(port, f"{path}/{key}") as connection, connection.makefile("rb") as response:
                    if case != "early":
                        self.assertIn(b" 200 ", response.readline())
                        eventually("the source is opened", lambda key=key: events[key])
                    if case == "end":
                        response.read()
                self.assertIn((await_commit(key), events[key]), [(ESTIMATE, []), (REPORT, ["opened", "closed"])])

    def fastapi_app(self) -> fastapi.FastAPI:
        app = fastapi.FastAPI()
        limitd.fastapi.handle_errors(app)

        @app.get("/async/{key}")
        async def with_tasks(key: str) -> StreamingResponse:
            async with async_limits.reserve(key, **HOLD) as hold:
                return StreamingResponse(hold.stream(async_source(key, hold)))

        @app.get("/sync/{key}")
        def with_threads(key: str) -> StreamingResponse:
            return StreamingResponse(streamed(key))

        @app.get("/inside/{key}")
        async def inside(key: str) -> StreamingResponse:
            async def chunks() -> AsyncIterator[bytes]:
                async with async_limits.reserve(key, **HOLD):
                    for item in items(key):
                        yield item
                        await asyncio.sleep(600 if key.startswith("source") else 0)

            return StreamingResponse(chunks())

        return app

    def test_fastapi(self) -> None:
        port = self.serve_asgi(self.fastapi_app())
        self.assert_settles(port, "/async", "end", "early", "source", "send")
        self.assert_settles(port, "/sync", "end", "early", "source", "send")
        key = new_key()
        limits.take(key, LIMIT, cost=50)
        with self.get(port, "/async/" + key) as connection:
            self.assertIn(b" 429 ", connection.recv(100))

    def test_fastapi_behind_middleware(self) -> None:
        app = self.fastapi_app()
        app.middleware("http")(lambda request, call_next: call_next(request))
        self.assert_settles(self.serve_asgi(app), "/async", "end", "early", "source", "send")

    def test_a_hold_inside_the_generator_is_charged(self) -> None:
        port = self.serve_asgi(self.fastapi_app())
        for key in new_key("source"), new_key("send"):
            with self.get(port, "/inside/" + key):
                eventually("the hold is taken", lambda key=key: left(key) < 100)
            self.assertEqual(await_commit(key), ESTIMATE)

    def test_flask(self) -> None:
        app = flask.Flask("app")
        app.get("/sync/<key>")(streamed)
        self.assert_settles(self.serve_wsgi(app), "/sync", "end", "early", "source", "send")

    def test_django(self) -> None:
        cases = "end", "source", "send"  # after an earlier hang-up, its ASGI handler does not run the view
        self.assert_settles(self.serve_wsgi(django.core.wsgi.get_wsgi_application()), "/sync", "early", *cases)
        self.assert_settles(self.serve_asgi(django.core.asgi.get_asgi_application()), "/async", *cases)


class Endings(unittest.TestCase):
    def test_an_unread_stream_ends_after_its_ttl(self) -> None:
        key = new_key()
        with limits.reserve(key, **HOLD | {"ttl": 0.3}) as hold:
            stream = hold.stream(source(key, hold))
        self.assertEqual(await_commit(key), ESTIMATE)
        self.assertRaises(limitd.HoldLost, next, stream)

    def test_an_unread_stream_is_renewed_while_its_source_closes(self) -> None:
        key, seen = new_key(), []

        def closing() -> Iterator[int]:
            try:
                yield 1
            finally:
                time.sleep(2.5)
                seen.append(left(key))

        with limits.reserve(key, **HOLD | {"ttl": 3}) as hold:
            stream = hold.stream(closing())
        next(stream)
        self.assertEqual((await_commit(key), seen), (ESTIMATE, [100 - ESTIMATE]))

    def test_a_stream_that_is_tied_to_a_lost_permit_is_committed(self) -> None:
        key = new_key()
        with limits.reserve(key, **HOLD) as hold:
            hold.report(REPORT)
            hold._state.keep()
            hold._state._lose(limitd.HoldLost("in this test"))
            time.sleep(0.05)  # lets the renewals end first, which is the case of interest
            stream = hold.stream(iter([1]))
        self.assertEqual(await_commit(key), REPORT)
        self.assertRaises(limitd.HoldLost, next, stream)

    def test_a_source_that_has_ended_has_limited_time_to_close(self) -> None:
        class Hanging(AsyncIterator[int]):
            async def __anext__(self) -> int:
                raise StopAsyncIteration

            async def aclose(self) -> None:
                await asyncio.sleep(30)
                closed.append(True)

        async def scenario() -> list[int]:
            async with limitd.AsyncClient(ADDR, timeout=50) as client:
                async with client.reserve(key, **HOLD) as hold:
                    stream = hold.stream(Hanging())
                return [item async for item in stream]

        key, closed = new_key(), []
        with mock.patch("limitd._async_stream.CLEAN_UP_TIMEOUT", 0.05):
            self.assertEqual((asyncio.run(scenario()), closed, await_commit(key)), ([], [], ESTIMATE))

    def test_a_slow_source_is_renewed(self) -> None:
        async def slow() -> AsyncIterator[int]:
            await asyncio.sleep(4.5)
            yield left(key)

        async def scenario() -> list[int]:
            async with limitd.AsyncClient(ADDR) as client:
                async with client.reserve(key, **HOLD | {"ttl": 3}) as hold:
                    stream = hold.stream(slow())
                return [item async for item in stream]

        key = new_key()
        self.assertEqual(asyncio.run(scenario()), [100 - ESTIMATE])

    def test_an_error_in_the_block_closes_the_source(self) -> None:
        key = new_key()
        with self.assertRaises(KeyError), limits.reserve(key, **HOLD) as hold:
            stream = hold.stream(source(key, hold))
            self.assertRaises(limitd.InvalidCall, hold.stream, [])
            next(stream)
            raise KeyError
        self.assertEqual((events[key], left(key)), (["opened", "closed"], 100 - REPORT))

    def test_close_and_the_end_of_the_loop_settle_open_streams(self) -> None:
        async def scenario(key: str, close: bool) -> Any:
            client = limitd.AsyncClient(ADDR, timeout=50)
            async with client.reserve(key, **HOLD) as hold:
                stream = hold.stream(async_source(key, hold))
            await anext(stream)
            if close:
                await client.close()
                self.assertEqual(left(key), 100 - REPORT)
            return stream

        for close in True, False:
            key = new_key()
            stream = asyncio.run(scenario(key, close))
            self.assertEqual(await_commit(key), REPORT)
            del stream

    def test_a_stream_that_is_tied_during_close_is_ended(self) -> None:
        key, client = new_key(), limitd.Client(ADDR, timeout=50)
        closing = threading.Thread(target=client.close, args=(100,))
        with client.reserve(key, **HOLD) as hold:
            closing.start()
            while not client._backlog().draining:
                time.sleep(0.001)
            stream = hold.stream(source(key, hold))
        closing.join()
        self.assertRaises(limitd.Closed, next, stream)
        self.assertEqual(left(key), 40)

    def test_close_does_not_wait_for_a_source_that_hangs_in_its_clean_up(self) -> None:
        key, client, closed = new_key(), limitd.Client(ADDR, timeout=50), threading.Event()

        def hanging() -> Iterator[int]:
            try:
                yield 1
            finally:
                late.append(closed.wait(20))

        late: list[bool] = []
        with client.reserve(key, **HOLD) as hold:
            stream = hold.stream(hanging())
        next(stream)
        client.close(4)
        self.assertEqual((late, client.stats().lost_commits, left(key)), ([], 0, 40))
        closed.set()

    def run_program(self, program: str) -> str:
        prelude = f"import limitd, os, sys\nlimits = limitd.Client({ADDR!r}, timeout=50)\nHOLD = {HOLD!r}\n"
        return subprocess.run(
            [sys.executable, "-c", prelude + program], capture_output=True, text=True, check=True
        ).stderr

    def test_exit_commits_an_open_stream_and_a_child_does_not(self) -> None:
        key = new_key()
        program = f"""
hold = limits.reserve({key!r}, **HOLD)
stream = hold.stream([1])
if os.fork() == 0:
    sys.exit()
os.wait()
hold.report({REPORT})
"""
        self.assertNotIn("commit lost", self.run_program(program))
        self.assertEqual(left(key), 100 - REPORT)

    def test_a_commit_that_is_left_at_close_is_logged(self) -> None:
        key, client = new_key(), limitd.Client(ADDR, timeout=50)
        with (
            self.assertLogs("limitd", "ERROR") as logs,
            self.assertRaises(limitd.HoldLost),
            client.reserve(key, **HOLD) as hold,
        ):
            hold.report(REPORT)
            client.close(0)
        self.assertEqual(client.stats(), limitd.Stats(pending_commits=0, lost_commits=1))
        self.assertIn(f"hold={hold.decision.id!r} key={key!r} estimate=60 report=['COST', '25']", logs.output[0])
