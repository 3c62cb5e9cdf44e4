"""The fixture limitd_node gives each test a real node, whose clock moves only when the test says so."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from accounts import create_app
from flask.testing import FlaskClient

from limitd.testing import Node


@pytest.fixture
def browser(limitd_node: Node) -> FlaskClient:
    limitd_node.load(Path(__file__).with_name("policies.toml"))
    return create_app(limitd_node.client).test_client()


def log_in(browser: FlaskClient, password: str = "correct horse") -> int:
    return browser.post("/login", data={"user": "ann", "password": password}).status_code


def order(browser: FlaskClient, title: str = "Sales") -> int:
    return browser.post("/reports", data={"title": title}).status_code


def test_five_failures_lock_for_30_minutes(browser: FlaskClient, limitd_node: Node) -> None:
    assert [log_in(browser) for _ in range(10)] == [200] * 10
    assert [log_in(browser, "wrong") for _ in range(6)] == [401] * 5 + [429]
    limitd_node.advance(timedelta(minutes=29, seconds=59))
    assert log_in(browser) == 429
    limitd_node.advance(1)
    assert log_in(browser) == 200


def test_the_quota_returns_when_the_month_ends(browser: FlaskClient, limitd_node: Node) -> None:
    limitd_node.advance_to(datetime(limitd_node.now().year + 1, 1, 31, 23, 59, 59, tzinfo=UTC))
    log_in(browser)
    assert order(browser, title="") == 422
    assert [order(browser) for _ in range(4)] == [200, 200, 200, 402]
    limitd_node.advance(1)
    assert order(browser) == 200
    assert [row.used for row in limitd_node.client.usage("reports", period="previous")] == [3]
