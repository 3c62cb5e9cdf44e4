"""Tests of the adapters, the examples and the manual, on real frameworks and the cluster at $LIMITD_ADDR."""

import contextlib
import io
import os
import re
import runpy
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

import django.conf
import django.http
import django.test
import django.urls
import django.views
import fastapi
import flask
import prometheus_client
from fastapi.testclient import TestClient
from starlette.websockets import WebSocketDisconnect

import limitd
import limitd.asgi
import limitd.django
import limitd.fastapi
import limitd.flask
import limitd.testing

ADDR, CHECKOUT = os.environ["LIMITD_ADDR"], Path(os.environ["CHECKOUT"])
LIMIT = "log:2/1h"
limits, async_limits = limitd.Client(ADDR, timeout=50), limitd.AsyncClient(ADDR, timeout=50)
urlpatterns: list[Any] = []


class Adapters(unittest.TestCase):
    def assert_limits(self, get: Callable[..., Any], path: str) -> None:
        """The path has LIMIT for each address, behind one proxy."""
        hops = ["198.51.100.1, 192.0.2.1", "198.51.100.2, 192.0.2.1", "192.0.2.1", "192.0.2.2"]
        responses = [get(path, headers={"X-Forwarded-For": hop}) for hop in hops]
        got = [(r.status_code, r.headers["RateLimit-Remaining"], "Retry-After" in r.headers) for r in responses]
        self.assertEqual(got, [(200, "1", False), (200, "0", False), (429, "0", True), (200, "1", False)], path)
        self.assertEqual(responses[2].headers["Content-Type"], "application/problem+json")

    def test_flask(self) -> None:
        app, limited = flask.Flask("app"), limitd.flask.rate_limit(limits, LIMIT, proxies=1)
        app.add_url_rule("/a/<int:n>", "a", limited(lambda n: {"n": n}))
        app.add_url_rule("/b", "b", limited(lambda: "b"))
        hidden = limitd.flask.rate_limit(limits, "log:1/1h", retry_after_only=True)
        app.add_url_rule("/login", "login", hidden(lambda: ""))
        app.add_url_rule("/free", "free", limitd.flask.rate_limit(limits, lambda _: None)(lambda: "free"))
        get = app.test_client().get
        self.assert_limits(get, "/a/1")
        self.assert_limits(get, "/b")
        self.assertEqual(get("/a/7").json, {"n": 7})
        self.assertEqual(get("/free").text, "free")
        for status in 200, 429:
            response = get("/login")
            self.assertEqual((response.status_code, "RateLimit" in response.headers), (status, False))
        self.assertRaises(TypeError, limitd.flask.rate_limit, async_limits, LIMIT)

    def test_django(self) -> None:
        class Page(django.views.View):
            def get(self, request: Any) -> Any:
                return django.http.HttpResponse()

        def plain(request: Any) -> Any:
            return django.http.HttpResponse()

        async def waiting(request: Any) -> Any:
            return django.http.HttpResponse()

        django.conf.settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["testserver"], LOGGING_CONFIG=None)
        django.setup()
        views = {
            "plain": limitd.django.rate_limit(limits, LIMIT, proxies=1)(plain),
            "class": limitd.django.rate_limit(limits, LIMIT, proxies=1)(Page.as_view()),
            "thread": limitd.django.rate_limit(limits, LIMIT, proxies=1)(waiting),
            "task": limitd.django.rate_limit(async_limits, LIMIT, proxies=1, name="task")(waiting),
        }
        urlpatterns.extend(django.urls.path(path, view) for path, view in views.items())
        for path in views:
            self.assert_limits(django.test.Client().get, "/" + path)
        self.assertRaises(TypeError, limitd.django.rate_limit(async_limits, LIMIT), plain)

    def test_fastapi(self) -> None:
        app = fastapi.FastAPI()
        limitd.fastapi.handle_errors(app)

        @app.get("/task", dependencies=[limitd.fastapi.rate_limit(async_limits, LIMIT, proxies=1)])
        async def task() -> None: ...

        @app.get("/thread", dependencies=[limitd.fastapi.rate_limit(limits, LIMIT, proxies=1)])
        def thread() -> None: ...

        by_header = limitd.fastapi.rate_limit(limits, lambda r: limitd.Call(r.headers.get("Key"), LIMIT))
        app.get("/key", dependencies=[by_header])(task)
        with TestClient(app) as browser:
            self.assert_limits(browser.get, "/task")
            self.assert_limits(browser.get, "/thread")
            self.assertEqual(browser.get("/key").json()["error"]["code"], "invalid_request")
            self.assertEqual(browser.get("/key", headers={"Key": "k"}).status_code, 200)

    def test_handle_errors_hides_what_the_policy_hides(self) -> None:
        app = fastapi.FastAPI()
        limitd.fastapi.handle_errors(app)

        @app.get("/")
        def login() -> None:
            limits.reserve(policy="login", attributes={"user": "ann", "device": None}).commit()

        with TestClient(app) as browser:
            self.assertEqual(browser.get("/").status_code, 200)
            denial = browser.get("/")
        self.assertEqual((denial.status_code, "Retry-After" in denial.headers), (429, True))
        self.assertNotRegex(f"{denial.headers.items()} {denial.text}", "(?i)guesses|login|ratelimit")

    def test_asgi(self) -> None:
        app = fastapi.FastAPI()
        app.add_middleware(limitd.asgi.RateLimitMiddleware, client=async_limits, limit=LIMIT, proxies=1)
        app.get("/")(lambda: "ok")

        @app.websocket("/socket")
        async def socket(connection: fastapi.WebSocket) -> None:
            await connection.accept()
            await connection.send_text("hello")

        with TestClient(app) as browser:
            self.assert_limits(browser.get, "/")
            with browser.websocket_connect("/socket", headers={"X-Forwarded-For": "192.0.2.2"}) as connection:
                self.assertEqual(connection.receive_text(), "hello")
            with self.assertRaises(WebSocketDisconnect):
                self.enterContext(browser.websocket_connect("/socket", headers={"X-Forwarded-For": "192.0.2.2"}))


class Examples(unittest.TestCase):
    def test_endpoint(self) -> None:
        browser = runpy.run_path(str(CHECKOUT / "examples/python/app.py"))["app"].test_client()
        self.assertEqual([browser.get("/hello").status_code for _ in range(6)], [200] * 5 + [429])

    def test_manual(self) -> None:
        text = (CHECKOUT / "docs/python.md").read_text() + (CHECKOUT / "sdk/python/README.md").read_text()
        blocks = re.findall(r"```python\n(.*?)```", re.sub(r"127.0.0.1:6381,[^\"]*", ADDR, text), re.DOTALL)
        self.assertEqual(len(blocks), 10)
        for block in blocks:
            names: dict[str, Any] = {"__name__": "manual", "limits": limits}
            with contextlib.redirect_stdout(io.StringIO()) as out:
                exec(block, names)
            self.assertEqual(out.getvalue().splitlines(), re.findall(r"print\(.*  # (.*)", block))
            if "test_the_hour_ends" in names:
                names["test_the_hour_ends"](self.enterContext(limitd.testing.Node()))
            if "REGISTRY" in names:
                sample = prometheus_client.REGISTRY.get_sample_value
                self.assertEqual(sample("limitd_sdk_calls_total", {"result": "allowed"}), limits.stats().allowed)
                self.assertEqual(sample("limitd_sdk_calls_total", {"result": "fallback"}), 0)
                self.assertEqual(sample("limitd_sdk_lost_commits_total"), 0)
            if app := names.get("app"):
                self.assertLessEqual(
                    len([line for line in block.splitlines() if line]), 14 if "stream" in block else 10
                )
                browser = app.test_client() if isinstance(app, flask.Flask) else self.enterContext(TestClient(app))
                self.assertEqual([browser.get("/hello").status_code for _ in range(6)], [200] * 5 + [429])
