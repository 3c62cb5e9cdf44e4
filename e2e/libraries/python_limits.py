"""Drives the package limits. README.md has the protocol."""
import sys

from limits import __version__, parse, storage, strategies

from driver import serve

LIMIT = parse("3/day")
store = storage.RedisStorage(f"redis://127.0.0.1:{sys.argv[1]}")
limiters = {f"limits,{__version__},{name}": strategy(store) for name, strategy in strategies.STRATEGIES.items()}


def run(name: str, operation: str, key: str) -> object:
    limiter = limiters[name]
    if operation == "hit":
        return f"{'allow' if limiter.hit(LIMIT, key) else 'deny'} {limiter.get_window_stats(LIMIT, key)[1]}"
    if operation == "peek":
        return limiter.test(LIMIT, key)
    return store.reset() if operation == "reset" else "-"


serve(limiters, run)
