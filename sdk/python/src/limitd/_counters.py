"""Counts the results of charging calls."""

import threading

from ._call import Decision


class Counters:
    def __init__(self) -> None:
        self._lock = threading.RLock()  # a signal handler can make a call
        self.allowed = self.denied = self.fallbacks = self.errors = 0

    def add(self, decision: Decision | None) -> None:
        """None stands for an error."""
        with self._lock:
            if decision is None:
                self.errors += 1
            elif decision.reason == "fallback":
                self.fallbacks += 1
            elif decision.allowed:
                self.allowed += 1
            else:
                self.denied += 1
