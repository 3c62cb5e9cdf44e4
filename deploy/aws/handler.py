import os

from limits import parse, storage, strategies

store = storage.RedisStorage("redis://127.0.0.1:6380", password=os.environ["REDIS_PASSWORD"])
limiter = strategies.FixedWindowRateLimiter(store)
limit = parse("10000/day")


def handler(event: dict[str, str], _context: object) -> dict[str, int]:
    allowed = limiter.hit(limit, event["user"])
    remaining = limiter.get_window_stats(limit, event["user"]).remaining
    return {"statusCode": 200 if allowed else 429, "remaining": remaining}
