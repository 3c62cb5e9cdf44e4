"""impatient.py PORT on|off RATE KEY_PREFIX

Calls with redis-py and a timeout of 100 ms until SIGTERM, with or without its retries.
"""

import itertools
import json
import os
import signal
import sys
import threading
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

port, retries, rate, prefix = sys.argv[1:]
if retries == "on":
    client = redis.Redis("127.0.0.1", int(port), password="pw", socket_timeout=0.1)
else:
    never = Retry(NoBackoff(), 0)
    client = redis.Redis("127.0.0.1", int(port), password="pw", socket_timeout=0.1, retry=never)


def call(key: str) -> None:
    due, error = time.time() * 1000, ""
    try:
        client.execute_command("CL.THROTTLE", key, 99, 1, 3600)  # type: ignore[no-untyped-call]
    except redis.RedisError as e:
        error = repr(e)
    result = {"key": key, "due": due, "ended": time.time() * 1000, "error": error}
    os.write(1, (json.dumps(result) + "\n").encode())


signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # which waits for the threads
for n in itertools.count():
    threading.Thread(target=call, args=(f"{prefix}{n}",)).start()
    time.sleep(1 / int(rate))
