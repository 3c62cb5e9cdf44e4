"""A FastAPI route that each address may call 5 times in 10 minutes.

    pip install fastapi uvicorn redis
    uvicorn app:app --port 8000

Behind a proxy, pass its address as --forwarded-allow-ips.
"""

import asyncio
import itertools
import math
import os
import time
import uuid

import redis.asyncio as redis
from fastapi import Depends, FastAPI, HTTPException, Request, Response
from redis import exceptions

ADDRS = os.environ.get("LIMITD_ADDR", "127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383")
nodes = itertools.cycle(
    redis.from_url(f"redis://{addr}", password=os.environ.get("LIMITD_PASSWORD"), socket_timeout=2, socket_connect_timeout=1)
    for addr in ADDRS.split(",")
)


def temporary(error: Exception) -> bool:
    kinds = exceptions.ConnectionError, exceptions.TimeoutError, exceptions.ClusterDownError, exceptions.TryAgainError
    codes = "CLUSTERDOWN", "TRYAGAIN", "BUSY", "INDOUBT"
    return not isinstance(error, exceptions.AuthenticationError) and (isinstance(error, kinds) or str(error).startswith(codes))


async def take(key: str, limit: str) -> list[int]:
    call_id = uuid.uuid4().hex  # the same for every try, so the call is charged once
    deadline = time.monotonic() + 5
    while time.monotonic() < deadline:
        try:
            return await next(nodes).execute_command("RL.TAKE", key, limit, "ID", call_id)
        except exceptions.RedisError as error:
            if not temporary(error):
                raise
        await asyncio.sleep(0.05)
    raise HTTPException(503, headers={"Retry-After": "1"})


def rate_limit(name: str, limit: str):
    async def check(request: Request, response: Response):
        allowed, _, remaining, retry_after_ms, *_ = await take(f"{name}:{request.client.host}", limit)
        if not allowed:
            wait = max(1, math.ceil(retry_after_ms / 1000))
            raise HTTPException(429, headers={"Retry-After": str(wait), "Cache-Control": "no-store"})
        response.headers["RateLimit-Remaining"] = str(remaining)

    return Depends(check)


app = FastAPI()


@app.get("/hello", dependencies=[rate_limit("hello", "log:5/10m")])
async def hello():
    return "hello"
