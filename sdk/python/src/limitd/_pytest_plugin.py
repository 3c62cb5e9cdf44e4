"""The fixture that pytest finds through the package's entry point."""

from collections.abc import Iterator

import pytest

from .testing import Node


@pytest.fixture
def limitd_node() -> Iterator[Node]:
    """A limitd.testing.Node of this test's own, with a manual clock and no policies."""
    with Node() as node:
        yield node
