"""Runs the Python code of docs/login-recipes.md."""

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
PAGE = (CHECKOUT / "docs/login-recipes.md").read_text()
DJANGO, FLASK_API, FLASK_FORM, FASTAPI_API, FASTAPI_FORM = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
RECIPES = {"flask-api": FLASK_API, "flask-form": FLASK_FORM, "fastapi-api": FASTAPI_API, "fastapi-form": FASTAPI_FORM}

LogIn = Callable[[str | None, str], str]
"""Takes a user and a password, and returns "right", "wrong" or "locked", or else the status."""


def meaning(response: Any, is_form: bool) -> str:
    if response.status_code == 429:
        assert response.headers["Retry-After"] == "1800"
        assert response.headers["Content-Type"].startswith("text/html" if is_form else "application/problem+json")
        assert not is_form or response.text == "<p>Cannot log in: limit exceeded; retry in 1800 s.</p>"
        return "locked"
    answer = response.headers.get("Location") or str(response.status_code)
    known = {"/": "right", "/login?failed": "wrong"} if is_form else {"200": "right", "401": "wrong"}
    return known.get(answer, answer)


@pytest.fixture(params=RECIPES)
def log_in(request: pytest.FixtureRequest) -> Iterator[LogIn]:
    is_flask, is_form = request.param.startswith("flask"), request.param.endswith("form")
    with Node(CHECKOUT / "examples/policies/01-login.toml") as node:
        app: Any = flask.Flask("app") if is_flask else fastapi.FastAPI()
        names = {"app": app, "limits": node.client, "password_matches": lambda _, password: password == "right"}
        exec(RECIPES[request.param], names)
        browser = app.test_client() if is_flask else TestClient(app, client=("192.0.2.1", 1), follow_redirects=False)

        def post(user: str | None, password: str) -> str:
            fields = {"user": user, "password": password}
            response = browser.post("/login", data=fields) if is_form else browser.post("/api/login", json=fields)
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


def test_the_django_recipe_is_the_example() -> None:
    assert DJANGO in (CHECKOUT / "examples/python/django_login/urls.py").read_text()
