"""Calls through the proxy until its input ends, and prints the outcomes and the counts.

One caller is the tutorial's Flask application. The other connects for each call, as PHP does.
"""

import collections
import json
import select
import sys
import time

import redis
from flask import Flask
from flask_limiter import Limiter
from flask_limiter.util import get_remote_address

URL = "redis://127.0.0.1:6379"
app = Flask(__name__)
app.testing = True  # an exception takes the place of a 500
app.add_url_rule("/hello", "hello", lambda: "hello")
limiter = Limiter(get_remote_address, app=app, default_limits=["1000000/hour"], storage_uri=URL)


def call(caller: str) -> None:
    if caller == "flask":
        app.test_client().get("/hello")
    else:
        with redis.Redis.from_url(URL) as once:
            once.incr("once/calls")


caller = sys.argv[1]
call(caller)
print("calling", flush=True)
answered, longest = 1, 0.0
errors: collections.Counter[str] = collections.Counter()
while not select.select([sys.stdin], [], [], 0.005)[0]:
    began = time.monotonic()
    try:
        call(caller)
        answered += 1
    except redis.RedisError as e:
        errors[str(e)] += 1
    longest = max(longest, time.monotonic() - began)

client = redis.Redis.from_url(URL)
(key,) = client.scan_iter("LIMITS*" if caller == "flask" else "once/*")
charged = client.incrby(key, 0)
print(json.dumps({"answered": answered, "charged": charged, "errors": errors, "longest": longest}))
