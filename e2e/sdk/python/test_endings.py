"""Every kind of source with every ending of its stream, on the node at $LIMITD_ADDR, which has the policy llm."""

import asyncio
import itertools
import os
import secrets
import threading
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any
from unittest import mock

import limitd
from limitd._cluster import Cluster

ADDR = os.environ["LIMITD_ADDR"]
PATIENCE = 30
SOURCES = "normal", "silent", "slow to close", "fails first", "fails later"
FAILED = ["OUTCOME", "fail"]
ENDINGS: dict[str, tuple[list[str], Any]] = {  # the outcome, and the reader's error
    "end": ([], None),
    "consumer stops": (FAILED, None),
    "consumer cancelled": (FAILED, None),
    "hold lost": (FAILED, limitd.HoldLost),
    "client closed": (FAILED, limitd.Closed),
}


async def until(condition: Callable[[], bool]) -> None:
    while not condition():  # noqa: ASYNC110 - the events are those of threads
        await asyncio.sleep(0.001)


class Plan:
    """A source with one item, unless it fails first. What follows depends on its kind."""

    def __init__(self, kind: str) -> None:
        self.kind, self.begun, self.name = kind, False, secrets.token_hex(8)
        self.call: Any = {"policy": "llm", "attributes": {"tenant": self.name, "tokens": 60}, "ttl": 600}
        self.hold: Any = None
        self.events: list[Any] = []
        self.waiting, self.spoken = threading.Event(), threading.Event()

    def has_item(self) -> bool:
        if self.kind == "fails first" or (self.kind == "fails later" and self.begun):
            raise KeyError
        if self.kind == "silent" and self.begun:
            self.waiting.set()
        first, self.begun = not self.begun, True
        return first

    def note_close(self) -> None:
        if self.kind == "slow to close":
            self.hold.report(costs={"tokens": 25})
        self.events.append("closed")

    def expected(self, ending: str) -> tuple[list[Any], Any]:
        """The events, and the reader's error."""
        if self.kind.startswith("fails"):
            return ["closed", ["RL.CANCEL" if self.kind == "fails first" else "RL.COMMIT"]], KeyError
        outcome, error = ENDINGS[ending]
        return ["closed", ["RL.COMMIT", *(["tokens=25"] if self.kind == "slow to close" else []), *outcome]], error


class Source(Plan):
    def __iter__(self) -> "Source":
        return self

    def __next__(self) -> int:
        if self.has_item():
            return 1
        if self.kind == "silent":
            self.spoken.wait(2 * PATIENCE)
        raise StopIteration

    def close(self) -> None:
        time.sleep(0.03 if self.kind == "slow to close" else 0)
        self.note_close()


class AsyncSource(Plan):
    def __aiter__(self) -> "AsyncSource":
        return self

    async def __anext__(self) -> int:
        if self.has_item():
            return 1
        if self.kind == "silent":
            await until(self.spoken.is_set)
        raise StopAsyncIteration

    async def aclose(self) -> None:
        await asyncio.sleep(0.03 if self.kind == "slow to close" else 0)
        while self.kind == "never closes" and not self.spoken.is_set():
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(0.001)
        self.note_close()


def lose(hold: Any) -> None:
    hold._state._lose(limitd.HoldLost("in this test"))


class Endings(unittest.TestCase):
    def setUp(self) -> None:
        send = Cluster.send

        async def record(cluster: Cluster, command: list[Any], *rest: Any) -> Any:
            if command[0] in ("RL.COMMIT", "RL.CANCEL"):
                self.source.events.append([command[0], *command[2:]])
            return await send(cluster, command, *rest)

        self.source = Plan("")
        self.enterContext(mock.patch.object(Cluster, "send", record))
        self.threads = self.enterContext(ThreadPoolExecutor(2))

    def assert_settled(self, client: Any, events: list[Any]) -> None:
        self.assertEqual(self.source.events, events)
        self.assertEqual((client.stats(), client._backlog().streams), (limitd.Stats(0, 0), set()))

    def test_threads(self) -> None:
        for kind, ending in itertools.product(SOURCES, ENDINGS):
            with self.subTest(source=kind, ending=ending):
                self.with_threads(Source(kind), ending)

    def with_threads(self, source: Source, ending: str) -> None:
        self.source, client = source, limitd.Client(ADDR, timeout=50)
        events, error = source.expected(ending)
        with client.acquire(**source.call) as hold:
            source.hold, stream = hold, hold.stream(source)
        watcher, reader = self.threads.submit(hold.wait_lost, 2 * PATIENCE), None
        if source.kind != "fails first":
            next(stream)
        if source.kind in ("silent", "fails first", "fails later") or ending == "end":
            reader = self.threads.submit(list, stream)
            if source.kind == "silent":
                self.assertTrue(source.waiting.wait(PATIENCE))
            else:
                reader.exception(PATIENCE)

        if ending == "consumer stops":
            stream.close()
        elif ending == "consumer cancelled":
            hold.__exit__(KeyboardInterrupt, KeyboardInterrupt())
        elif ending == "hold lost":
            lose(hold)
            deadline = time.monotonic() + PATIENCE
            while not stream._tie.ending and time.monotonic() < deadline:
                time.sleep(0.001)
        elif ending == "client closed" and source.kind == "silent":
            with mock.patch("limitd._backlog.CLEAN_UP_TIMEOUT", 0.01):
                client.close(50)
            watcher.result(PATIENCE)
            events.reverse()  # a thread that waits for its source cannot be interrupted
        elif ending == "client closed":
            client.close(50)
        source.spoken.set()

        self.assertEqual(watcher.result(PATIENCE), ending == "hold lost" and error is not KeyError)
        failure = (reader or self.threads.submit(list, stream)).exception(PATIENCE)
        self.assertIsInstance(failure, error or type(None))
        stream.close()
        client.close(50)
        self.assert_settled(client, events)

    def test_asyncio(self) -> None:
        for kind, ending in itertools.product(SOURCES, ENDINGS):
            with self.subTest(source=kind, ending=ending):
                asyncio.run(asyncio.wait_for(self.with_asyncio(AsyncSource(kind), ending), PATIENCE))

    def test_a_source_that_never_closes(self) -> None:
        for ending in ENDINGS:
            with self.subTest(ending=ending), mock.patch("limitd._async_stream.CLEAN_UP_TIMEOUT", 0.01):
                asyncio.run(asyncio.wait_for(self.with_asyncio(AsyncSource("never closes"), ending), PATIENCE))

    def test_a_close_without_time_still_ends_a_silent_source(self) -> None:
        async def scenario(source: AsyncSource) -> None:
            client = limitd.AsyncClient(ADDR, timeout=50)
            async with client.acquire(**source.call) as hold:
                stream = hold.stream(source)
            await anext(stream)
            reader = asyncio.ensure_future(anext(stream))
            await until(source.waiting.is_set)
            with mock.patch("logging.Logger.error"):  # the commit may be lost
                await client.close(0)
            with self.assertRaises(limitd.Closed):
                await reader
            self.assertEqual(source.events, ["closed"])

        asyncio.run(asyncio.wait_for(scenario(AsyncSource("silent")), PATIENCE))

    async def with_asyncio(self, source: AsyncSource, ending: str) -> None:
        async def read_rest() -> None:
            while await anext(stream, None):
                pass

        self.source, client = source, limitd.AsyncClient(ADDR, timeout=50)
        events, error = source.expected(ending)
        async with client.acquire(**source.call) as hold:
            source.hold, stream = hold, hold.stream(source)
        watcher, reader = asyncio.create_task(hold.wait_lost()), None
        try:
            if source.kind != "fails first":
                await anext(stream)
            if source.kind in ("silent", "fails first", "fails later") or ending == "end":
                reader = asyncio.create_task(read_rest())
                await until(lambda: reader.done() or source.waiting.is_set())

            if ending == "end" and source.kind == "silent":
                source.spoken.set()
            elif ending == "consumer stops":
                await stream.aclose()
            elif ending == "consumer cancelled" and reader:
                error = asyncio.CancelledError if reader.cancel() else error
            elif ending == "consumer cancelled":
                await hold._state.exit(asyncio.CancelledError())  # as its block would
            elif ending == "hold lost":
                lose(hold)
            elif ending == "client closed":
                await client.close(50)

            self.assertEqual(await watcher, ending == "hold lost" and error is not KeyError)
            [failure] = await asyncio.gather(reader or read_rest(), return_exceptions=True)
            self.assertIsInstance(failure, error or type(None))
            await client.close(50)
            self.assert_settled(client, events[1:] if source.kind == "never closes" else events)
        finally:
            source.spoken.set()
