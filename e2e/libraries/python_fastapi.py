"""Drives the rate limiter of fastapi-redis-sdk. README.md has the protocol."""
import os
import sys

from fastapi import Depends, FastAPI
from fastapi.testclient import TestClient
from redis_fastapi import FastAPIRedis, rate_limit

os.environ["REDIS_URL"] = f"redis://127.0.0.1:{sys.argv[1]}"
app = FastAPI()
FastAPIRedis(app).lifespan().rate_limiting()
limit = rate_limit("3/day", identifier=lambda request: request.headers["key"])
app.get("/", dependencies=[Depends(limit)])(lambda: "")


def hit(client: TestClient, key: str) -> str:
    response = client.get("/", headers={"key": key})
    verdict = {200: "allow", 429: "deny"}.get(response.status_code, "error")
    return f"{verdict} {response.headers.get('X-RateLimit-Remaining')}"


with TestClient(app) as started:
    print("fastapi-redis-sdk", flush=True)
    for line in sys.stdin:
        _, operation, key = line.split()
        print(hit(started, key) if operation == "hit" else "-", flush=True)
