"""Decisions in memory, for when the cluster does not answer."""

import math
from collections import OrderedDict

from ._call import Call, Decision, pairs
from ._lock import process_lock

MAX_KEYS = 100_000
SWEEP = 8  # buckets that a new key inspects when there is no room


class Fallback:
    """Admits every call and counts nothing."""

    def decide(self, call: Call, now: float) -> Decision:
        return Decision(True, -1, -1, reason="fallback", policy=call.policy, id=call.id)


ADMIT_ALL = Fallback()


class LocalLimit(Fallback):
    """Allows each key count units at once, and count in period seconds on average.

    Each process counts alone, so pass its share of the real limit. Beyond 100,000 keys, new ones share one bucket.
    """

    def __init__(self, count: int, period: float) -> None:
        if not (1 <= count <= 1 << 53 and 0 < period < math.inf):
            raise ValueError(f"LocalLimit({count}, {period}) needs a positive count and period")
        self.count, self.period = count, period
        self._buckets: OrderedDict[int | None, tuple[float, float]] = OrderedDict()  # units used, and when

    def decide(self, call: Call, now: float) -> Decision:
        with process_lock:
            slot = self._slot(call, now)
            now = max(now, self._buckets.get(slot, (0, now))[1])  # a later call may have got the lock first
            used = self._used(slot, now)
            allowed = used + call.cost <= self.count
            if allowed:
                used += call.cost
                self._buckets[slot] = used, now
        interval = self.period / self.count
        wait = math.inf if call.cost > self.count else (used + call.cost - self.count) * interval
        return Decision(
            allowed=allowed,
            limit=self.count,
            remaining=int(self.count - used),
            retry_after=0 if allowed else wait,
            reset_after=used * interval,
            reason="fallback",
            policy=call.policy,
            id=call.id,
        )

    def _used(self, slot: int | None, now: float) -> float:
        used, at = self._buckets.get(slot, (0, now))
        return max(0, used - (now - at) * self.count / self.period)

    def _slot(self, call: Call, now: float) -> int | None:
        """A bucket in use is never evicted, which would reset it."""
        keys = [part[0] for part in call.limits]
        slot = hash(call.fallback_key or (call.key, call.policy, *pairs(call.attributes), *keys))
        if slot in self._buckets:
            return slot
        for _ in range(SWEEP):
            if len(self._buckets) - (None in self._buckets) < MAX_KEYS:
                return slot
            oldest = next(iter(self._buckets))
            if self._used(oldest, now):
                self._buckets.move_to_end(oldest)
            else:
                del self._buckets[oldest]
        return None
