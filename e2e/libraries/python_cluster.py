"""Counts through redis-py's cluster client. e2e/shards/drivers_test.go has the protocol."""
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

import redis
from limits import parse, storage, strategies

LIMIT = 10_000
_, port, password = sys.argv[1:]


def throttle(client: Any, key: str) -> object:
    return LIMIT - client.execute_command("CL.THROTTLE", key, LIMIT - 1, 1, 3600)[2]


def takeall(client: Any, key: str) -> object:
    return LIMIT - client.execute_command("RL.TAKEALL", 2, key, "10000/365d", f"{key}:2", "10000/365d")[4][1]


def batch(client: Any, key: str, transaction: bool) -> object:
    with client.pipeline(transaction=transaction) as pipe:
        return pipe.incr(key).expire(key, 3600).execute()[0]


def pipeline(client: Any, key: str) -> object:
    return batch(client, key, transaction=False)


def multi(client: Any, key: str) -> object:
    return batch(client, key, transaction=True)


def limits(limiter: Any, key: str) -> object:
    limit = parse(f"{LIMIT}/day")
    limiter.hit(limit, key)
    return LIMIT - limiter.get_window_stats(limit, key)[1]


uses: dict[str, Callable[[str], object]] = {
    use.__name__: partial(use, redis.RedisCluster("127.0.0.1", int(port), password=password)) for use in (throttle, takeall, pipeline, multi)
}
store = storage.storage_from_string(f"redis+cluster://:{password}@127.0.0.1:{port}")
uses["limits"] = partial(limits, strategies.MovingWindowRateLimiter(store))

print(*uses, flush=True)
for line in sys.stdin:
    name, _, key = line.split()
    try:
        print(uses[name](key), flush=True)
    except Exception as err:
        print("error", type(err).__name__, repr(str(err)), flush=True)
