"""Drives Dramatiq's rate limiters. README.md has the protocol."""
import sys
from contextlib import ExitStack
from functools import partial

from dramatiq.rate_limits import BucketRateLimiter, ConcurrentRateLimiter, WindowRateLimiter
from dramatiq.rate_limits.backends import RedisBackend

from driver import serve

DAY_MS = 86_400_000
backend = RedisBackend(url=f"redis://127.0.0.1:{sys.argv[1]}")
limiters = {
    "Dramatiq,bucket": partial(BucketRateLimiter, bucket=DAY_MS),
    "Dramatiq,concurrent": partial(ConcurrentRateLimiter, ttl=DAY_MS),
    "Dramatiq,window,300": partial(WindowRateLimiter, window=300),
    "Dramatiq,window,3600": partial(WindowRateLimiter, window=3600),
}
running: dict[str, list[ExitStack]] = {}  # the admitted jobs of each key


def run(name: str, operation: str, key: str) -> str:
    if operation == "refund":
        running[key].pop().close()
        return "released"
    if operation != "hit":
        return "-"
    with ExitStack() as job:
        if not job.enter_context(limiters[name](backend, key, limit=3).acquire(raise_on_failure=False)):
            return "deny"
        running.setdefault(key, []).append(job.pop_all())
    return "allow"


serve(limiters, run)
