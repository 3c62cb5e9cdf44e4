"""Fixtures of the tests that run under pytest."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from limitd.testing import Node


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with Node(Path(__file__).with_name("policies.toml")) as started:
        yield started
