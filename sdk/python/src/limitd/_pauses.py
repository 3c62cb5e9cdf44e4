"""The pauses that providers have asked this process for."""

import math
import time
from collections.abc import Hashable, Iterable
from dataclasses import dataclass

from ._lock import process_lock

MAX_PAUSES = 10_000


@dataclass
class Pause:
    until: float
    shared_at: float = math.inf
    """From this time on, the cluster's decisions include the pause."""


_pauses: dict[Hashable, Pause] = {}


def begin(name: Hashable, until: float) -> Pause:
    """The latest end wins."""
    pause = Pause(until)
    with process_lock:
        if name not in _pauses or _pauses[name].until < until:
            _pauses.pop(name, None)
            _pauses[name] = pause
        if len(_pauses) > MAX_PAUSES:
            del _pauses[min(_pauses, key=lambda other: _pauses[other].until)]
    return pause


def left(names: Iterable[Hashable], asked_at: float) -> float:
    """The rest of the pauses that a decision may have missed if the cluster was asked for it at that time."""
    ends = [pause.until for pause in map(_pauses.get, names) if pause and asked_at < pause.shared_at]
    return max(0, max(ends, default=0) - time.monotonic())
