"""Runs the Python code of examples/login-recipes.md."""

import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import fastapi
import flask
import pytest
from fastapi.testclient import TestClient

from limitd.testing import Node

CHECKOUT = Path(os.environ["CHECKOUT"])
PAGE = (CHECKOUT / "examples/login-recipes.md").read_text()
DJANGO, SHARED, *BLOCKS = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
RECIPES = dict(zip(["flask-api", "flask-form", "fastapi-api", "fastapi-form"], BLOCKS, strict=True))

LogIn = Callable[..., str]
"""Takes a user, a password and optionally a cookie. Returns "right", "wrong" or "locked", or else the status."""


def meaning(response: Any, is_form: bool) -> str:
    if response.status_code == 429:
        assert response.headers["Retry-After"] == "1800"
        assert response.headers["Content-Type"].startswith("text/html" if is_form else "application/problem+json")
        assert not is_form or response.text == "<p>Cannot log in: limit exceeded; retry in 1800 s.</p>"
        return "locked"
    answer = response.headers.get("Location") or str(response.status_code)
    known = {"/": "right", "/login?failed": "wrong"} if is_form else {"200": "right", "401": "wrong"}
    return known.get(answer, answer)


@pytest.fixture
def cookies() -> list[str]:
    """The cookies that the application has set."""
    return []


@pytest.fixture(params=RECIPES)
def log_in(request: pytest.FixtureRequest, cookies: list[str]) -> Iterator[LogIn]:
    is_flask, is_form = request.param.startswith("flask"), request.param.endswith("form")
    with Node(CHECKOUT / "examples/policies/01-login.toml") as node:
        app: Any = flask.Flask("app") if is_flask else fastapi.FastAPI()
        names = {"app": app, "limits": node.client, "password_matches": lambda _, password: password == "right"}
        exec(SHARED + RECIPES[request.param], names | {"DEVICE_SECRET": os.urandom(32)})
        if is_flask:
            browser = app.test_client(use_cookies=False)
        else:
            browser = TestClient(app, client=("192.0.2.1", 1), follow_redirects=False)

        def post(user: str | None, password: str, cookie: str = "") -> str:
            fields = {"user": user, "password": password}
            content = {"data" if is_form else "json": fields}
            response = browser.post("/login" if is_form else "/api/login", headers={"Cookie": cookie}, **content)
            if "Set-Cookie" in response.headers:
                cookies.append(response.headers["Set-Cookie"].partition(";")[0])
            return meaning(response, is_form)

        yield post
        for body in () if is_form else ("", "[]", "null", "{"):
            content = {"data" if is_flask else "content": body}
            response = browser.post("/api/login", headers={"Content-Type": "application/json"}, **content)
            assert response.status_code in (400, 422), body


def test_only_wrong_passwords_count(log_in: LogIn) -> None:
    assert [log_in("ann", "guess") for _ in range(4)] == ["wrong"] * 4
    assert [log_in("ann", "right") for _ in range(25)] == ["right"] * 25
    assert [log_in("ann", "guess") for _ in range(12)] == ["wrong"] * 5 + ["locked"] * 7
    assert [log_in("ann", "right"), log_in("bob", "right")] == ["locked", "right"]
    assert log_in(None, "right") == "400"


def test_only_the_owners_cookie_passes_the_lock(log_in: LogIn, cookies: list[str]) -> None:
    assert [log_in(user, "right") for user in ("ann", "eve", "Ann")] == ["right"] * 3
    owner, *others = cookies
    others += ["device=known", owner[:-1], r'device="\351"']
    assert [log_in("ann", "guess", cookie) for cookie in others] == ["wrong"] * 5
    assert [log_in("ann", "right", cookie) for cookie in others] == ["locked"] * 5
    assert len(cookies) == 3
    assert log_in("ann", "right", owner) == "right"


def test_the_django_recipe_is_the_example() -> None:
    assert DJANGO in (CHECKOUT / "examples/python/django_login/urls.py").read_text()
