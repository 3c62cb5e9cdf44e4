"""Drives pyrate-limiter with a limit of 96,000 a day. Operations: put WEIGHT, and leak PUTS for the first so many."""
import sys

from pyrate_limiter import Rate, RateItem, RedisBucket
from redis import Redis

DAY, START = 86_400_000, 1_700_000_000_000
redis = Redis("127.0.0.1", int(sys.argv[1]))
bucket = RedisBucket.init([Rate(96_000, DAY)], redis, "bucket")

print("pyrate-limiter", flush=True)
for now, line in enumerate(sys.stdin, START + 1):
    _, operation, number = line.split()
    if operation == "put":
        result = bucket.put(RateItem("item", now, int(number)))
    else:
        result = bucket.leak(START + DAY + int(number))
    print(result, bucket.count(), flush=True)
