"""Tests of the option settle and of mocks, on each framework under a real server."""

import asyncio
import http.client
import socket
import threading
import time
import uuid
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any
from unittest import mock

import django.conf
import django.core.asgi
import django.core.wsgi
import django.http
import django.test
import django.urls
import fastapi
import flask
import pytest
import uvicorn
from fastapi.responses import StreamingResponse
from fastapi.testclient import TestClient
from werkzeug.serving import make_server

import limitd
import limitd.asgi
import limitd.django
import limitd.fastapi
import limitd.flask
from limitd.testing import Node

urlpatterns: list[Any] = []
django.conf.settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], LOGGING_CONFIG=None)
gates: dict[str, threading.Event] = defaultdict(threading.Event)  # by user
arrived: list[str] = []
judged: list[int] = []


def eventually(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def settle(status: int) -> Any:
    judged.append(status)
    return 1 / 0 if status == 418 else {200: "ok", 404: "free", 409: None, 422: "free"}.get(status, "fail")


def describe(headers: Any) -> limitd.Call:
    return limitd.Call(policy=headers["policy"], attributes={"user": headers["user"]})


def limits_of(options: Any, headers_of: Callable[[Any], Any]) -> list[tuple[Any, Any]]:
    """The arguments of an application's limits, outermost first. The option inner adds a second limit."""
    options = dict(options)
    inner = options.pop("inner", None)
    outer = lambda request: describe(headers_of(request)), options
    return [outer, (lambda _: inner, options)] if inner else [outer]


def work(headers: Any, hold: Any, not_found: Exception) -> int:
    """What every handler does. The header do says what."""
    arrived.append(headers["user"])
    do = headers["do"].split()
    if "wait" in do:
        gates[headers["user"]].wait(20)
    if "report" in do:
        hold.report(7, ok=False)
    if "apart" in do:
        hold.report(ok=False)
        hold.report(7)
    if "outcome" in do:
        hold.report(ok=False)
    if "invalid" in do:
        hold.report(-1)
    if "raise" in do:
        raise RuntimeError("the handler is broken")
    if "abort" in do:
        raise not_found
    return int(headers["status"])


def chunks(user: str, do: str) -> Iterator[bytes]:
    yield b"first"
    while not gates[user].wait(0.01):
        yield b"."
    if "break" in do:
        raise RuntimeError("the stream is broken")


async def async_chunks(user: str, do: str) -> AsyncIterator[bytes]:
    source = chunks(user, do)
    while chunk := await asyncio.to_thread(next, source, b""):
        yield chunk


def flask_app(client: Any, options: Any) -> Any:
    app = flask.Flask("app")

    def view() -> Any:
        headers = flask.request.headers
        status = work(headers, limitd.flask.hold_of(flask.request), LookupError())
        return chunks(headers["user"], headers["do"]) if "stream" in headers["do"] else "done", status

    for limit, rest in reversed(limits_of(options, lambda request: request.headers)):
        view = limitd.flask.rate_limit(client, limit, **rest)(view)
    app.get("/")(view)
    app.register_error_handler(LookupError, lambda _: ("missing", 404))
    return app


def django_app(client: Any, options: Any, asynchronous: bool) -> Any:
    def view(request: Any) -> Any:
        headers = request.headers
        status = work(headers, limitd.django.hold_of(request), django.http.Http404())
        if "stream" not in headers["do"]:
            return django.http.HttpResponse("done", status=status)
        source = (async_chunks if asynchronous else chunks)(headers["user"], headers["do"])
        return django.http.StreamingHttpResponse(source, status=status)

    async def async_view(request: Any) -> Any:
        return await asyncio.to_thread(view, request)

    limited = async_view if asynchronous else view
    for limit, rest in reversed(limits_of(options, lambda request: request.headers)):
        limited = limitd.django.rate_limit(client, limit, **rest)(limited)
    urlpatterns[:] = [django.urls.path("", limited)]
    django.urls.clear_url_caches()
    return django.core.asgi.get_asgi_application() if asynchronous else django.core.wsgi.get_wsgi_application()


def fastapi_app(client: Any, options: Any, middleware: bool) -> Any:
    app, dependencies = fastapi.FastAPI(), []

    if middleware:
        for limit, rest in reversed(limits_of(options, lambda scope: fastapi.Request(scope).headers)):
            app.add_middleware(limitd.asgi.RateLimitMiddleware, client=client, limit=limit, **rest)
    else:
        limitd.fastapi.handle_errors(app)
        limits = limits_of(options, lambda request: request.headers)
        dependencies = [limitd.fastapi.rate_limit(client, limit, **rest) for limit, rest in limits]

    @app.get("/", dependencies=dependencies)
    def view(request: fastapi.Request, page: int = 1) -> Any:
        headers = request.headers
        status = work(headers, limitd.fastapi.hold_of(request), fastapi.HTTPException(404))
        if "stream" in headers["do"]:
            return StreamingResponse(async_chunks(headers["user"], headers["do"]), status)
        return fastapi.Response("done", status)

    return app


# The application, whether it is for ASGI, and its kind of client.
STACKS: dict[str, tuple[Callable[[Any, Any], Any], bool, type]] = {
    "flask": (flask_app, False, limitd.Client),
    "django": (lambda *args: django_app(*args, False), False, limitd.Client),
    "django-async": (lambda *args: django_app(*args, True), True, limitd.AsyncClient),
    "django-async-threads": (lambda *args: django_app(*args, True), True, limitd.Client),
    "fastapi": (lambda *args: fastapi_app(*args, False), True, limitd.AsyncClient),
    "fastapi-threads": (lambda *args: fastapi_app(*args, False), True, limitd.Client),
    "asgi": (lambda *args: fastapi_app(*args, True), True, limitd.AsyncClient),
}


@dataclass
class Site:
    """A server, whose application a test can replace, and one user of it."""

    name: str
    port: int = 0
    app: Any = None
    client: Any = None
    user: str = ""

    def install(self, client: Any, **options: Any) -> None:
        self.app = STACKS[self.name][0](client, options)

    def begin(self, policy: str, status: int = 200, do: str = "", path: str = "/") -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
        connection.request(
            "GET", path, headers={"policy": policy, "user": self.user, "status": status, "do": do or "-"}
        )
        return connection

    def get(self, *args: Any, **kwargs: Any) -> int:
        connection = self.begin(*args, **kwargs)
        self.response = response = connection.getresponse()
        self.body = response.read()
        connection.close()
        return response.status


@pytest.fixture(scope="module", params=STACKS)
def server(request: pytest.FixtureRequest, node: Node) -> Iterator[Site]:
    site, (_, asgi, kind) = Site(request.param), STACKS[request.param]
    site.client = (node.new_client if kind is limitd.Client else node.new_async_client)(timeout=20)
    if asgi:

        async def app(scope: Any, receive: Any, send: Any) -> None:
            await site.app(scope, receive, send)

        listener = socket.create_server(("127.0.0.1", 0))
        runner = uvicorn.Server(uvicorn.Config(app, lifespan="off", log_config=None, ws="none"))
        site.port, run = listener.getsockname()[1], lambda: runner.run([listener])
    else:
        wsgi = make_server("127.0.0.1", 0, lambda *args: site.app(*args), threaded=True)
        site.port, run = wsgi.server_port, lambda: wsgi.serve_forever(0.01)
    threading.Thread(target=run, daemon=True).start()
    yield site
    if asgi:
        runner.should_exit = True
    else:
        wsgi.shutdown()


@pytest.fixture
def site(server: Site) -> Iterator[Site]:
    server.user = uuid.uuid4().hex
    server.install(server.client, settle=settle)
    judged.clear()
    yield server
    gates[server.user].set()


def usage(node: Node, site: Site, policy: str) -> tuple[int, int]:
    """The units that are used and held."""
    rows = node.client.usage(policy, {"user": site.user})
    return sum(row.used for row in rows), sum(row.held for row in rows)


def test_only_failures_count(site: Site) -> None:
    statuses = [200] * 4 + [401, 401, 200, 401, 422, 401, 401]
    assert [site.get("login", status) for status in statuses] == statuses
    assert (site.get("login"), judged) == (429, statuses)


def test_a_422_is_free(site: Site, node: Node) -> None:
    assert [site.get("paid", status) for status in (422, 200, 401, 422)] == [422, 200, 401, 422]
    assert usage(node, site, "paid") == (2, 0)
    if site.name.startswith("fastapi"):  # a route's own Response gets no headers
        assert site.get("paid", path="/?page=x") == 422
        assert (usage(node, site, "paid"), judged[-1]) == ((2, 0), 422)
    else:
        assert site.response.getheader("RateLimit-Remaining") == "97"


def test_an_exception_counts_by_its_response(site: Site, node: Node) -> None:
    assert [site.get("login", do=do) for do in ("abort", "raise")] == [404, 500]
    assert (judged, usage(node, site, "login")) == ([404, 500], (1, 0))


@pytest.mark.parametrize("status", [418, 409])
def test_a_broken_function_fails(site: Site, node: Node, caplog: pytest.LogCaptureFixture, status: int) -> None:
    assert (site.get("login", status), usage(node, site, "login")) == (status, (1, 0))
    assert f"settle({status}) failed" in caplog.text


def test_the_handlers_report_wins(site: Site, node: Node) -> None:
    assert [site.get("login", 200, "report"), site.get("paid", 422, "report")] == [200, 422]
    assert (usage(node, site, "login"), usage(node, site, "paid")) == ((1, 0), (7, 0))


@pytest.mark.parametrize(("do", "cost"), [("outcome", 1), ("apart", 7), ("apart outcome", 7), ("invalid", 1)])
def test_an_outcome_reaches_all_holds(site: Site, node: Node, do: str, cost: int) -> None:
    inner = limitd.Call(site.user, "log:100/1h")
    site.install(site.client, settle=lambda _: "free", inner=inner)
    assert (site.get("login", do=do) >= 500) == (do == "invalid")
    eventually(lambda: usage(node, site, "login") == (1, 0))
    assert node.client.peek(inner.key, inner.limit).remaining == 100 - cost


def test_parallel_guesses_get_no_more_tries(site: Site, node: Node) -> None:
    with ThreadPoolExecutor(12) as threads:
        guesses = [threads.submit(site.get, "login", 401, "wait") for _ in range(12)]
        eventually(lambda: sum(guess.done() for guess in guesses) == 9)
        gates[site.user].set()
    assert sorted(guess.result() for guess in guesses) == [401] * 3 + [429] * 9
    assert usage(node, site, "login") == (3, 0)


@pytest.mark.parametrize("do", ["wait", "stream"])
def test_a_hang_up_fails(site: Site, node: Node, do: str) -> None:
    connection = site.begin("login", 422, do)
    eventually(lambda: site.user in arrived)
    if do == "stream":
        with connection.getresponse() as response:
            assert response.read(5) == b"first"
    connection.close()
    if do == "wait":
        site.get("paid", 200, "report")  # meanwhile, the server notices
        judged.clear()
        gates[site.user].set()
    eventually(lambda: usage(node, site, "login") == (1, 0))
    assert judged == []


def test_a_stream_keeps_its_permit(site: Site, node: Node) -> None:
    with site.begin("jobs", do="stream").getresponse() as response:
        assert (response.read(5), site.get("jobs"), judged) == (b"first", 429, [])
        gates[site.user].set()
        response.read()
    assert judged == [200]
    assert [site.get("jobs") for _ in range(3)] == [200] * 3


def test_a_broken_stream_fails(site: Site, node: Node) -> None:
    gates[site.user].set()
    connection = site.begin("login", do="stream break")
    eventually(lambda: usage(node, site, "login") == (1, 0))
    connection.close()


def test_a_rule_without_settle_is_a_setup_error(site: Site, node: Node, caplog: pytest.LogCaptureFixture) -> None:
    new = node.new_client if isinstance(site.client, limitd.Client) else node.new_async_client
    site.install(new(fallback=limitd.ADMIT_ALL, fallback_timeout=20, timeout=20))
    assert site.get("login") == 500
    assert b'"setup_error"' in site.body and b"guesses" not in site.body
    assert "rule guesses" in caplog.text and "add the option settle" in caplog.text
    assert (site.get("paid", 422), usage(node, site, "paid")) == (422, (1, 0))


def test_mocks_and_patches(site: Site) -> None:
    kind, denial = type(site.client), limitd.Decision(False, 5, 0, retry_after=9)
    plain = mock.Mock if kind is limitd.Client else mock.AsyncMock
    for client in plain(), mock.create_autospec(kind), mock.create_autospec(kind, instance=True):
        site.install(client)
        assert site.get("login") == 200
        client.check.assert_called_once_with("login", {"user": site.user})
        client.check.return_value = denial
        assert (site.get("login"), site.response.getheader("Retry-After")) == (429, "9")
        site.install(client, settle=settle)
        assert [site.get("login", 200), site.get("login", 422)] == [200, 422]
        client.acquire.side_effect = limitd.Denied(denial)
        assert site.get("login") == 429
    site.install(site.client)
    with mock.patch.object(site.client, "check", return_value=denial):
        assert site.get("paid") == 429


def test_flask_honours_a_patched_take(node: Node) -> None:
    app = flask.Flask("app")
    app.get("/")(limitd.flask.rate_limit(node.client, "5/min", name="n")(lambda: "ok"))
    with mock.patch.object(limitd.Client, "take", return_value=limitd.Decision(False, 5, 0)) as take:
        assert app.test_client().get("/").status_code == 429
    take.assert_called_once_with("n:127.0.0.1", "5/min")


def test_flask_in_testing_mode(node: Node) -> None:
    """Exceptions pass through Flask, and the test client closes no response."""
    app = flask.Flask("app")
    app.testing = True
    limited = limitd.flask.rate_limit(node.client, "concurrent:1", settle=settle, name="testing")
    app.get("/raise", endpoint="raise")(limited(lambda: 1 / 0))
    app.get("/abort", endpoint="abort")(limited(lambda: flask.abort(422)))
    app.get("/stream", endpoint="stream")(limited(lambda: iter(["a"])))
    judged.clear()
    with pytest.raises(ZeroDivisionError):
        app.test_client().get("/raise")
    responses = [app.test_client().get("/abort"), app.test_client().head("/stream")]
    assert ([response.status_code for response in responses], judged) == ([422, 200], [500, 422, 200])


def test_the_hold_is_renewed(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    client, app = node.new_client(), flask.Flask("app")
    call = limitd.Call(policy="jobs", attributes={"user": "ann"})

    @app.get("/")
    @limitd.flask.rate_limit(client, lambda _: call, settle=settle, ttl=4.5)
    def view() -> str:
        with mock.patch.object(client._cluster(), "send", wraps=client._cluster().send) as send:
            eventually(lambda: any(c.args[0][0] == "RL.RENEW" for c in send.await_args_list))
        with pytest.raises(limitd.InvalidCall):
            limitd.flask.hold_of(flask.request).stream([])
        return "ok"

    assert (app.test_client().get("/").status_code, caplog.text) == (200, "")


def test_an_unread_body_fails(node: Node) -> None:
    """After a hang-up, Django under ASGI may neither read nor close a response."""
    client, users = node.new_client(), []

    def respond(source: Any) -> Any:
        users.append({"user": uuid.uuid4().hex})
        call = limitd.Call(policy="login", attributes=users[-1])
        limited = limitd.django.rate_limit(client, lambda _: call, settle=settle, ttl=3)
        return limited(lambda _: django.http.StreamingHttpResponse(source))(django.test.RequestFactory().get("/"))

    def failures() -> list[int]:
        return [sum(row.used for row in node.client.usage("login", user)) for user in users]

    def slow() -> Iterator[bytes]:
        yield b"first"
        eventually(lambda: failures()[1:] == [1] * 4)
        yield b"last"

    async def main() -> None:
        working = respond(slow())  # the oldest, but a body that waits for its source is not unread
        responses = [respond(source("unread", "")) for source in (chunks, chunks, async_chunks, async_chunks)]
        begun, async_begun = iter(responses[1]), aiter(responses[3])
        assert (next(begun), await anext(async_begun)) == (b"first", b"first")
        assert list(working) == [b"first", b"last"]
        with pytest.raises(limitd.HoldLost):
            next(begun)
        with pytest.raises(limitd.HoldLost):
            await anext(async_begun)

    asyncio.run(main())
    assert failures() == [0, 1, 1, 1, 1]


@pytest.mark.parametrize(("report", "failures"), [({"cost": 1}, 1), ({"ok": True}, 0)])
@pytest.mark.parametrize("inner", [False, True])
@pytest.mark.parametrize("block", [False, True])
def test_an_early_commit_fails_without_an_outcome(
    node: Node, report: Any, failures: int, inner: bool, block: bool
) -> None:
    app, user = flask.Flask("app"), {"user": uuid.uuid4().hex}

    @app.get("/")
    @limitd.flask.rate_limit(node.client, lambda _: limitd.Call(policy="login", attributes=user), settle=lambda _: "ok")
    @limitd.flask.rate_limit(node.client, lambda _: limitd.Call("inner", "99/1s") if inner else None, settle=settle)
    def view() -> Any:
        if block:
            with limitd.flask.hold_of(flask.request) as hold:
                hold.report(**report)
        else:
            limitd.flask.hold_of(flask.request).report(**report)
            limitd.flask.hold_of(flask.request).commit()
        with pytest.raises(limitd.InvalidCall):
            limitd.flask.hold_of(flask.request).report(ok=True)
        return "wrong", 401

    assert app.test_client().get("/").status_code == 401
    assert sum(row.used for row in node.client.usage("login", user)) == failures


def test_a_websocket_holds_its_permit(node: Node) -> None:
    app = fastapi.FastAPI()
    app.add_middleware(limitd.asgi.RateLimitMiddleware, client=node.client, limit="concurrent:1", settle=settle)
    app.get("/")(lambda: "ok")

    @app.websocket("/")
    async def echo(connection: fastapi.WebSocket) -> None:
        await connection.accept()
        await connection.receive()

    judged.clear()
    with TestClient(app) as browser:
        with browser.websocket_connect("/"):
            assert browser.get("/").status_code == 429
        eventually(lambda: browser.get("/").status_code == 200)
    assert judged == [101, 200]


def test_a_caller_may_leave_after_the_declared_length(node: Node) -> None:
    """Starlette's BaseHTTPMiddleware sends an empty last part, after the client has all that it waits for."""
    sent: list[Any] = []

    async def app(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"2")]})
        await send({"type": "http.response.body", "body": b"ok", "more_body": True})
        await send({"type": "http.response.body"})

    async def receive() -> Any:
        return {"type": "http.disconnect"} if len(sent) > 1 else await asyncio.Future()

    judged.clear()
    limited = limitd.asgi.RateLimitMiddleware(app, node.client, "9/h", settle=settle)
    asyncio.run(limited({"type": "http", "method": "GET", "headers": []}, receive, mock.AsyncMock(wraps=sent.append)))
    assert (judged, len(sent)) == ([200], 3)


def test_a_cancelled_admission_holds_nothing(node: Node) -> None:
    client, call = node.new_client(), limitd.Call("cancelled", "concurrent:1", max_wait=20)
    limited = limitd.asgi.RateLimitMiddleware(mock.AsyncMock(), client, lambda _: call, settle=settle)

    async def main() -> None:
        with node.client.acquire(call.key, call.limit):
            request = asyncio.create_task(limited({"type": "http"}, mock.Mock(), mock.Mock()))
            await asyncio.to_thread(eventually, lambda: client._backlog().in_flight)
            request.cancel()
        await asyncio.to_thread(eventually, lambda: client.stats().allowed and client.peek(call.key, call.limit))

    asyncio.run(main())


def test_setup_errors(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    for limit, options in ("concurrent:1", {}), ("leaky:1/s", {"settle": settle}), ("1/s", {"ttl": 5}):
        with pytest.raises(ValueError, match="settle"):
            limitd.flask.rate_limit(node.client, limit, **options)
    app = fastapi.FastAPI()
    app.get("/", dependencies=[limitd.fastapi.rate_limit(node.client, "1/s", settle=settle)])(lambda: "ok")
    assert TestClient(app).get("/").status_code == 500
    assert "handle_errors" in caplog.text


def test_a_fallback_admits_but_hides_no_setup_error() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        client = limitd.Client(f"127.0.0.1:{closed.getsockname()[1]}", fallback=limitd.ADMIT_ALL, fallback_timeout=0.01)
        app, call = flask.Flask("app"), limitd.Call(limits=[("a", "1/s"), ("b", "concurrent:1")])
        app.get("/with", endpoint="a")(limitd.flask.rate_limit(client, lambda _: call, settle=settle)(lambda: "ok"))
        app.get("/without", endpoint="b")(limitd.flask.rate_limit(client, lambda _: call)(lambda: "ok"))
        assert [app.test_client().get(path).status_code for path in ("/with", "/without")] == [200, 500]
        assert (client.stats().fallbacks, client.stats().errors) == (1, 1)
        client.close(0)
