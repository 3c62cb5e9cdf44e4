"""Usage: callers.py threads|asyncio limitd|redis ADDRS CALLERS WARMUP_SECONDS SECONDS. See bench/run/sdk.go."""

import asyncio
import random
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import limits
import limits.aio

import limitd

MODE, SERVER, ADDRS = sys.argv[1:4]
CALLERS, WARMUP, SECONDS = int(sys.argv[4]), float(sys.argv[5]), float(sys.argv[6])
HOURLY = limits.parse("1000/hour")


def key() -> str:
    return f"key:{random.randrange(100_000)}"


def decider() -> Callable[[], Any]:
    if SERVER == "limitd":
        client = (limitd.Client if MODE == "threads" else limitd.AsyncClient)(ADDRS)
        return lambda: client.take(key(), "1000/1h")
    if MODE == "threads":
        window = limits.strategies.FixedWindowRateLimiter(limits.storage.RedisStorage("redis://" + ADDRS))
    else:
        storage = limits.aio.storage.RedisStorage("async+redis://" + ADDRS, implementation="redispy")
        window = limits.aio.strategies.FixedWindowRateLimiter(storage)
    return lambda: window.hit(HOURLY, key())


def call_until(end: float) -> int:
    calls = 0
    while time.monotonic() < end:
        if not take():
            raise RuntimeError("a call was denied")
        calls += 1
    return calls


async def await_until(end: float) -> int:
    calls = 0
    while time.monotonic() < end:
        if not await take():
            raise RuntimeError("a call was denied")
        calls += 1
    return calls


async def gather(ends: list[float]) -> list[int]:
    return await asyncio.gather(*map(await_until, ends))


take = decider()
with ThreadPoolExecutor(CALLERS) as threads, asyncio.Runner() as loop:
    for span in WARMUP, SECONDS:
        began, cpu = time.monotonic(), time.process_time()
        ends = [began + span] * CALLERS
        calls = sum(threads.map(call_until, ends) if MODE == "threads" else loop.run(gather(ends)))
    print(calls, time.monotonic() - began, time.process_time() - cpu)
