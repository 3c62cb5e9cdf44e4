"""Drives pyrate-limiter with a limit of 96,000 a day. Operations: put WEIGHT, and leak PUTS for the first so many."""
import sys

from pyrate_limiter import Rate, RateItem, RedisBucket
from redis import Redis, ResponseError

DAY, START = 86_400_000, 1_700_000_000_000
redis = Redis("127.0.0.1", int(sys.argv[1]))
bucket = RedisBucket.init([Rate(96_000, DAY)], redis, "bucket")


def put(item: RateItem, retries: int = 3) -> object:
    """Retries if a stalled machine has used up the script's time. The script has then written nothing."""
    try:
        return bucket.put(item)
    except ResponseError as error:
        if retries == 0 or "budget of 50ms" not in str(error):
            raise
        return put(item, retries - 1)


print("pyrate-limiter", flush=True)
for now, line in enumerate(sys.stdin, START + 1):
    _, operation, number = line.split()
    if operation == "put":
        result = put(RateItem("item", now, int(number)))
    else:
        result = bucket.leak(START + DAY + int(number))
    print(result, bucket.count(), flush=True)
