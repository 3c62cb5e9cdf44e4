"""Commits and cancels that are sent in the background."""

import atexit
import logging
import math
import os
import random
import threading
from collections import OrderedDict
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Protocol

from ._call import Command
from ._cluster import Cluster
from ._counters import Counters
from ._errors import Closed, Error, ReplyError, Unavailable
from ._io import IO
from ._settings import Settings
from ._threads import ThreadIO, run

MAX_ENTRIES = 10_000
MAX_WORKERS = 8
CLOSE_TIMEOUT = 15
CLEAN_UP_TIMEOUT = 5  # for the source of a stream


@dataclass(frozen=True)
class Stats:
    """The counters of a client in this process."""

    pending_commits: int
    """Commits that are being retried in the background."""
    lost_commits: int
    """Commits that were given up. Each was logged."""
    # These are left out of comparisons, so that stats() == Stats(0, 0) still means that all commits have arrived.
    allowed: int = field(default=0, compare=False)
    """Charging calls that the cluster admitted. Each call counts once, however often it asked."""
    denied: int = field(default=0, compare=False)
    fallbacks: int = field(default=0, compare=False)
    """Charging calls that the fallback decided, either way."""
    errors: int = field(default=0, compare=False)
    """Charging calls that raised an Error other than Denied."""


@dataclass(eq=False)
class Settlement:
    """A commit or a cancel."""

    command: Command
    plain: Command
    """What to send if the cluster refuses the command: the estimate, or a cancel without ABANDON."""
    about: str = ""
    until: float = math.inf
    refusal: ReplyError | None = field(default=None, init=False)
    """Of the command, once plain has replaced it."""
    lost: bool = field(default=False, init=False)

    @property
    def commits(self) -> bool:
        return self.command[0] == "RL.COMMIT"

    async def send(self, cluster: Cluster, timeout: float = math.inf) -> None:
        if not self.refusal:
            try:
                await cluster.send(self.command, timeout)
                return
            except ReplyError as error:
                if self.command == self.plain or (self.commits and error.code != "ERR") or cluster.refusal:
                    raise
                self.refusal = error
        await cluster.send(self.plain, timeout)


def unanswered(error: Error, cluster: Cluster) -> bool:
    """Whether a settlement may succeed later. A refused login says nothing about the hold."""
    if isinstance(error, ReplyError):
        return error.code in ("OOM", "NOAUTH", "WRONGPASS") or cluster.refusal is not None
    return isinstance(error, Unavailable | Closed)


class OpenBlock(Protocol):
    def give_up(self) -> None:
        """Queue the commit without waiting for the work."""


class OpenStream(OpenBlock, Protocol):
    def interrupt(self, cause: Error) -> None:
        """Begin to end the stream. Any thread may call this."""


class Backlog:
    """One for each client and process. It has its own threads and connections, so it outlasts an event loop."""

    def __init__(self, settings: Settings) -> None:
        self.pid = os.getpid()
        self.streams: set[OpenStream] = set()
        self.blocks: set[OpenBlock] = set()  # that are running and have no stream
        self.in_flight: set[object] = set()  # reserves and settlements, which may yet add an entry
        self.draining = False
        self.counters = Counters()
        self._cluster = Cluster(settings, ThreadIO(settings))
        self._lock = threading.RLock()  # the garbage collector can end a hold at any point
        self._commits: OrderedDict[Settlement, None] = OrderedDict()
        self._cancels: OrderedDict[Settlement, None] = OrderedDict()
        self._sending: set[Settlement] = set()
        self._workers = self._lost = 0
        self._closed = False

    def stats(self) -> Stats:
        with self._lock:
            calls = self.counters
            return Stats(len(self._commits), self._lost, calls.allowed, calls.denied, calls.fallbacks, calls.errors)

    def settling(self) -> bool:
        """Whether a commit or cancel is on its way."""
        return any(isinstance(work, Settlement) for work in list(self.in_flight)) or len(self) > 0

    def add(self, entry: Settlement) -> None:
        with self._lock:
            if entry in self._commits or entry in self._cancels:
                return
            if entry.commits and self._cancels and len(self) >= MAX_ENTRIES:
                self._cancels.popitem(last=False)
            if self._closed or len(self) >= MAX_ENTRIES:
                self.lose(entry, "the client is closed" if self._closed else f"{MAX_ENTRIES} commits are pending")
                return
            (self._commits if entry.commits else self._cancels)[entry] = None
            in_use.add(self)
            if self._workers < min(len(self), MAX_WORKERS):
                with suppress(RuntimeError):  # no thread is to be had; a later entry or drain tries again
                    self._cluster.io.spawn(self._work())
                    self._workers += 1

    def remove(self, entry: Settlement) -> None:
        with self._lock:
            self._commits.pop(entry, None)
            self._cancels.pop(entry, None)

    def lose(self, entry: Settlement, cause: object) -> None:
        with self._lock:
            self.remove(entry)
            if entry.lost or not entry.commits:
                return
            entry.lost = True
            self._lost += 1
        logging.getLogger("limitd").error("commit lost: %s cause=%r", entry.about, str(cause))

    def track(self, stream: OpenStream) -> None:
        with self._lock:
            self.streams.add(stream)
            in_use.add(self)

    def enter(self, block: OpenBlock) -> None:
        with self._lock:
            self.blocks.add(block)
            in_use.add(self)

    def leave(self, block: OpenBlock) -> None:
        self.blocks.discard(block)
        self.release()

    def __len__(self) -> int:
        return len(self._commits) + len(self._cancels)

    async def close(self, io: IO, timeout: float) -> None:
        """End the streams, wait for the blocks and send what is queued, within timeout."""
        try:
            await self._drain(io, timeout, everything=True)
        finally:
            self._closed = True
            self._cluster.close()
            self._drop("the client was closed")

    def exit(self) -> None:
        """Unlike close, it waits only briefly for cancels, and leaves the client usable for other exit handlers."""
        try:
            run(self._drain(self._cluster.io, CLOSE_TIMEOUT, everything=False))
        finally:
            self._drop("the process exited")

    async def _drain(self, io: IO, timeout: float, everything: bool) -> None:
        began, never = io.now(), io.event()
        self.draining = True
        while True:
            for stream in list(self.streams):  # each time, because a running block can still tie one
                stream.interrupt(Closed("the client is closed"))
            if (waited := io.now() - began) >= timeout:
                return
            if waited >= min(timeout / 2, CLEAN_UP_TIMEOUT):
                for stream in list(self.streams):
                    stream.give_up()
            if not everything or waited >= timeout / 2:  # at exit, only daemon threads have blocks
                for block in list(self.blocks):
                    block.give_up()
            # In the order in which work passes through them, so that none is missed.
            working = self.blocks or self.streams
            if not (working or ((everything or waited < 1) and (self.in_flight or len(self))) or self._commits):
                return
            if not self._workers and not everything and (entry := self._next()):  # Python starts no thread at exit
                await self._send(entry, timeout - waited if entry.commits else 1)
            await never.wait(0.005)

    def _drop(self, cause: str) -> None:
        for work in [*self.blocks, *self.streams]:
            work.give_up()
        with self._lock:
            left = [*self._commits, *self._cancels]
            in_use.discard(self)
        for entry in left:
            self.lose(entry, cause)

    def _next(self) -> Settlement | None:
        with self._lock:
            for entries in self._commits, self._cancels:
                if entry := next((entry for entry in entries if entry not in self._sending), None):
                    entries.move_to_end(entry)
                    self._sending.add(entry)
                    return entry
            return None

    async def _work(self) -> None:
        pause = 0.05
        while True:
            with self._lock:
                entry = self._next()
                if not entry:
                    self._workers -= 1
                    self.release()
                    return
            if await self._send(entry, math.inf):
                pause = 0.05
                continue
            with suppress(Closed):
                await self._cluster.sleep(random.uniform(pause / 2, pause))
            pause = min(2 * pause, 1)

    def release(self) -> None:
        """Let an idle backlog be collected with its client."""
        with self._lock:
            if not self.streams and not self.blocks and not len(self):
                in_use.discard(self)

    async def _send(self, entry: Settlement, timeout: float) -> bool:
        """Return whether the entry is done with."""
        try:
            if (left := entry.until - self._cluster.io.now()) > 0:
                await entry.send(self._cluster, min(timeout, left))
            self.remove(entry)
            if entry.refusal and entry.commits:
                log = logging.getLogger("limitd")
                log.error("report refused, estimate committed: %s cause=%r", entry.about, str(entry.refusal))
        except Error as error:
            if unanswered(error, self._cluster):
                return False
            self.lose(entry, error)
        finally:
            self._sending.discard(entry)
        return True


in_use: set[Backlog] = set()


@atexit.register
def _at_exit() -> None:
    for backlog in list(in_use):
        if backlog.pid == os.getpid():  # what a child has inherited is its parent's to send
            backlog.exit()
