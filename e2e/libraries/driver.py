"""Speaks the protocol in README.md."""
import sys
from collections.abc import Callable, Iterable


def serve(names: Iterable[str], run: Callable[[str, str, str], object]) -> None:
    print(*names, flush=True)
    for line in sys.stdin:
        try:
            print(run(*line.split()), flush=True)
        except Exception as error:
            print("error", repr(error), flush=True)
