"""Django's LoginView behind the example policy, on a real node."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import django
import pytest
from django.conf import settings
from django.contrib.auth import get_user_model
from django.test import Client
from django.test.utils import setup_databases, setup_test_environment

from limitd.testing import Node


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node(Path(__file__).parents[2] / "policies/01-login.toml") as started:
        os.environ.update(DJANGO_SETTINGS_MODULE="settings", LIMITD_ADDR=started.addr)
        django.setup()
        settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]  # quick
        setup_test_environment()
        setup_databases(verbosity=0, interactive=False)
        get_user_model().objects.create_user("ann", password="correct horse")
        yield started


@pytest.fixture(autouse=True)
def forget_earlier_tests(node: Node) -> None:
    node.advance(7 * 86400)


def log_in(password: str = "correct horse", username: str = "ann", device: str = "") -> Any:
    browser = Client()
    if device:
        browser.cookies["device"] = device
    return browser.post("/login/", {"username": username, "password": password})


def test_wrong_passwords_lock_the_name_for_30_minutes(node: Node) -> None:
    assert [log_in("wrong").status_code for _ in range(12)] == [200] * 5 + [429] * 7
    assert log_in().status_code == 429
    node.advance(1800)
    assert log_in().status_code == 302


def test_correct_logins_never_lock() -> None:
    assert [log_in().status_code for _ in range(25)] == [302] * 25
    assert b"Hello, ann." in log_in().client.get("/").content


def test_a_correct_login_clears_the_count() -> None:
    for _ in range(3):
        assert [log_in("wrong").status_code for _ in range(4)] == [200] * 4
        assert log_in().status_code == 302


def test_a_locked_out_browser_gets_a_page() -> None:
    page = [log_in("wrong") for _ in range(6)][-1]
    assert (page["Content-Type"], page["Retry-After"]) == ("text/html; charset=utf-8", "1800")
    assert b"<p>Cannot log in: limit exceeded; retry in 1800 s.</p>" in page.content
    assert Client().get("/login/").status_code == 200


def test_other_spellings_share_the_tries() -> None:
    spellings = [" ann", "ann\t", "\N{FULLWIDTH LATIN SMALL LETTER A}nn", "a\N{SUPERSCRIPT LATIN SMALL LETTER N}n"]
    assert [log_in(username=name).status_code for name in spellings] == [302] * 4
    assert [log_in("wrong", name).status_code for name in spellings * 2] == [200] * 5 + [429] * 3


def test_only_the_owners_cookie_passes_the_lock() -> None:
    for name in ("eve", "Ann"):
        get_user_model().objects.create_user(name, password="correct horse")
    owner, *others = [log_in(username=name).cookies["device"].value for name in ("ann", "eve", "Ann")]
    others += ["known", owner[:-1], ""]
    assert not any("device" in log_in("wrong", device=device).cookies for device in others)
    assert [log_in(device=device).status_code for device in others] == [429] * 5
    assert log_in(device=owner).status_code == 302
