"""Drives django-ratelimit on Django's own Redis cache. README.md has the protocol."""
import sys

from django.conf import settings
from django.test import RequestFactory
from django_ratelimit.core import get_usage

from driver import serve

settings.configure(CACHES={
    "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": f"redis://127.0.0.1:{sys.argv[1]}"},
})


def run(_name: str, operation: str, key: str) -> str:
    if operation not in ("hit", "peek"):
        return "-"
    request = RequestFactory().get("/", headers={"key": key})
    # Each key's window ends at its own time, so a long one keeps those ends out of the tests.
    usage = get_usage(request, group="test", key="header:key", rate="3/365d", increment=operation == "hit")
    return f"{'deny' if usage['should_limit'] else 'allow'} {usage['count']}"


serve(["django-ratelimit"], run)
