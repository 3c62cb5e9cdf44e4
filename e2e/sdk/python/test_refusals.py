"""Tests of on_refusal and of async functions, on each adapter."""

import uuid
from collections.abc import Callable
from typing import Any

import django.conf
import django.http
import django.test
import django.urls
import fastapi
import flask
import pytest
from fastapi.responses import HTMLResponse
from fastapi.testclient import TestClient
from werkzeug.exceptions import HTTPException

import limitd
import limitd.asgi
import limitd.django
import limitd.fastapi
import limitd.flask
from limitd.testing import Node

urlpatterns: list[Any] = []
django.conf.settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], LOGGING_CONFIG=None)
django.setup()
pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning", "error::pytest.PytestUnraisableExceptionWarning")

PLAIN, AWAITING = ["flask", "django"], ["django-async", "fastapi", "asgi"]


class Site:
    """One route behind an adapter."""

    def __init__(self, adapter: str, client: limitd.Client, limit: Any, **options: Any) -> None:
        self.served = 0
        if adapter == "flask":
            self.app: Any = flask.Flask("app")
            self.app.get("/")(limitd.flask.rate_limit(client, limit, **options)(self.serve))
            self.browser: Any = self.app.test_client()
        elif adapter.startswith("django"):
            view = self.view if adapter == "django" else self.async_view
            urlpatterns[:] = [django.urls.path("", limitd.django.rate_limit(client, limit, **options)(view))]
            django.urls.clear_url_caches()
            self.browser = django.test.Client(raise_request_exception=False)
        else:
            self.app = fastapi.FastAPI()
            if adapter == "asgi":
                self.app.add_middleware(limitd.asgi.RateLimitMiddleware, client=client, limit=limit, **options)
                self.app.get("/")(self.serve)
            else:
                limitd.fastapi.handle_errors(self.app)
                self.app.get("/", dependencies=[limitd.fastapi.rate_limit(client, limit, **options)])(self.serve)
            self.browser = TestClient(self.app, raise_server_exceptions=False)

    def serve(self) -> str:
        self.served += 1
        return "served"

    def view(self, _: Any) -> Any:
        return django.http.HttpResponse(self.serve())

    async def async_view(self, request: Any) -> Any:
        return self.view(request)

    def refusal(self) -> Any:
        """The response to a second request, which must not reach the route."""
        assert self.browser.get("/").status_code == 200
        response = self.browser.get("/")
        assert self.served == 1
        return response


def once() -> Callable[[Any], limitd.Call]:
    key = uuid.uuid4().hex
    return lambda _: limitd.Call(key, "log:1/1h")


def page(adapter: str) -> Callable[[Any, limitd.Refusal], Any]:
    kind = {"flask": flask.Response, "fastapi": HTMLResponse, "asgi": HTMLResponse}.get(adapter)

    def answer(_: Any, refusal: limitd.Refusal) -> Any:
        text, headers = f"wait {refusal.retry_after}", {"Cache-Control": "private"}
        if kind:
            return kind(text, refusal.status, headers)
        return django.http.HttpResponse(text, status=refusal.status, headers=headers)

    return answer


def as_async(function: Callable[..., Any]) -> Callable[..., Any]:
    async def call(*args: Any) -> Any:
        return function(*args)

    return call


def disguised(function: Callable[..., Any]) -> Callable[..., Any]:
    """A plain function that returns a coroutine."""
    return lambda *args: as_async(function)(*args)


def broken(*_: Any) -> None:
    raise RuntimeError("broken")


def assert_page(response: Any) -> None:
    assert (response.status_code, response.text) == (429, "wait 3600")
    got = [response.headers[name] for name in ("Content-Type", "Retry-After", "RateLimit-Remaining", "Cache-Control")]
    assert got == ["text/html; charset=utf-8", "3600", "0", "private"]


@pytest.mark.parametrize("adapter", PLAIN + AWAITING)
def test_the_application_answers(node: Node, adapter: str) -> None:
    assert_page(Site(adapter, node.client, once(), on_refusal=page(adapter)).refusal())
    for status, call in {400: limitd.Call("", "1/h"), 503: limitd.Call(policy="absent")}.items():
        response = Site(adapter, node.client, lambda _, call=call: call, on_refusal=page(adapter)).browser.get("/")
        assert (response.status_code, response.text[:4]) == (status, "wait")


@pytest.mark.parametrize("adapter", PLAIN + AWAITING)
def test_none_keeps_the_default(node: Node, adapter: str) -> None:
    response = Site(adapter, node.client, once(), on_refusal=lambda *_: None).refusal()
    assert (response.status_code, response.headers["Content-Type"]) == (429, "application/problem+json")


@pytest.mark.parametrize("adapter", PLAIN + AWAITING)
@pytest.mark.parametrize("on_refusal", [broken, disguised(broken), lambda *_: True, lambda *_: False])
def test_a_faulty_function_admits_nothing(node: Node, adapter: str, on_refusal: Any) -> None:
    assert Site(adapter, node.client, once(), on_refusal=on_refusal).refusal().status_code == 500


@pytest.mark.parametrize("adapter", AWAITING)
@pytest.mark.parametrize("wrap", [as_async, disguised])
def test_async_functions_are_awaited(node: Node, adapter: str, wrap: Any) -> None:
    assert_page(Site(adapter, node.client, wrap(once()), on_refusal=wrap(page(adapter))).refusal())
    assert Site(adapter, node.client, wrap(lambda _: None)).browser.get("/").status_code == 200
    site = Site(adapter, node.client, wrap(broken))
    assert (site.browser.get("/").status_code, site.served) == (500, 0)


@pytest.mark.parametrize("adapter", PLAIN)
def test_async_functions_are_refused(node: Node, adapter: str, caplog: pytest.LogCaptureFixture) -> None:
    with pytest.raises(TypeError, match="the limit must be a plain function"):
        Site(adapter, node.client, as_async(once()))
    with pytest.raises(TypeError, match="on_refusal must be a plain function"):
        Site(adapter, node.client, once(), on_refusal=as_async(page(adapter)))
    site = Site(adapter, node.client, disguised(once()))
    assert (site.browser.get("/").status_code, site.served) == (500, 0)
    assert "the limit must be a plain function" in caplog.text


def test_flask_error_handlers_answer(node: Node) -> None:
    site = Site("flask", node.client, once(), on_refusal=limitd.flask.raise_refusal)
    site.app.register_error_handler(429, lambda error: (error.description, 429))
    response = site.refusal()
    assert (response.text, response.headers["Retry-After"]) == ("limit exceeded; retry in 3600 s", "3600")

    with flask.Flask("app").app_context(), pytest.raises(HTTPException) as raised:
        limitd.flask.raise_refusal(flask.request, limitd.Refusal(402, {}, b"", "spent"))
    assert (raised.value.get_response().status_code, raised.value.description) == (402, "spent")


def test_fastapi_says_that_it_needs_handle_errors(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    app = fastapi.FastAPI()
    app.get("/", dependencies=[limitd.fastapi.rate_limit(node.client, once(), on_refusal=page("fastapi"))])(lambda: "")
    assert TestClient(app).get("/").status_code == 500
    assert "on_refusal needs limitd.fastapi.handle_errors(app)" in caplog.text
