"""What both clients have in common."""

import math
import os
from abc import ABC, abstractmethod

from ._backlog import Backlog, Stats
from ._cluster import Cluster
from ._lock import process_lock
from ._settings import Settings


class BaseClient(ABC):
    def __init__(self, settings: Settings) -> None:
        self._settings, self._closed = settings, False
        self._own_backlog = Backlog(settings)

    def stats(self) -> Stats:
        """The counters of this process."""
        return self._backlog().stats()

    @abstractmethod
    def _cluster(self) -> Cluster:
        """The view of the running process and event loop."""

    def _backlog(self) -> Backlog:
        if self._own_backlog.pid != os.getpid():
            with process_lock:
                if self._own_backlog.pid != os.getpid():
                    self._own_backlog = Backlog(self._settings)
        return self._own_backlog

    def _begin_close(self, timeout: float) -> None:
        if not 0 <= timeout <= math.inf:
            raise ValueError(f"timeout is {timeout}; pass 0 or more seconds")
        self._closed = True
