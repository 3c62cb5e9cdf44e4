"""Tests of the further calls, the counters and limitd.testing, with both clients."""

import asyncio
import inspect
import math
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

import limitd
from limitd.testing import Node


class Awaiting:
    """Calls an AsyncClient like a Client."""

    def __init__(self, client: limitd.AsyncClient, runner: asyncio.Runner) -> None:
        self.client, self.runner = client, runner

    def __getattr__(self, name: str) -> Any:
        return lambda *args, **kwargs: self.runner.run(getattr(self.client, name)(*args, **kwargs))


@pytest.fixture(params=["sync", "asyncio"])
def limits(request: pytest.FixtureRequest, node: Node) -> Iterator[Any]:
    with asyncio.Runner() as runner:
        client: Any = node.new_client() if request.param == "sync" else Awaiting(node.new_async_client(), runner)
        yield client
        client.close()


@pytest.fixture
def key() -> str:
    return uuid.uuid4().hex


def test_both_clients_have_the_same_calls() -> None:
    names = [{name for name in dir(kind) if not name.startswith("_")} for kind in (limitd.Client, limitd.AsyncClient)]
    assert names[0] == names[1]
    assert not any(inspect.iscoroutinefunction(getattr(limitd.Client, name)) for name in names[0])


def test_peek_refund_reset_and_drain(limits: Any, key: str) -> None:
    charge = limits.take(key, "10/h", cost=6)
    assert [limits.peek(key, "10/h", cost=cost).allowed for cost in (4, 4, 5)] == [True, True, False]
    for _ in range(2):
        refund = limits.refund(key, "10/h", cost=2, id=charge.id)
        assert (refund.units, refund.decision.remaining) == (2, 6)
    assert limits.refund(key, "10/h").decision.remaining == 7
    assert [limits.drain(key, "10/h", to=to).remaining for to in (3, 5)] == [3, 3]
    limits.drain(key, "10/h", duration=1800)
    assert limits.take(key, "10/h").retry_after == 1800
    assert (limits.reset(key), limits.peek(key, "10/h").remaining) == (1, 10)
    assert limits.peek(key, "concurrent:1").allowed
    assert limits.peek(policy="login", attributes={"user": key}).rule == "guesses"


def test_several_limits(limits: Any, node: Node, key: str) -> None:
    both = [(key + "a", "log:5/1h"), (key + "b", "log:100/1h", 60)]
    first, second = limits.take_all(both, cost=2), limits.take_all(both)
    assert (first.allowed, first.remaining, [part.remaining for part in first.limits]) == (True, 3, [3, 40])
    assert (second.allowed, second.denied_by, second.limit, second.retry_after) == (False, 1, 100, 3600)
    assert [part.allowed for part in second.limits] == [True, False]
    with node.client.acquire(limits=[(key + "a", "log:5/1h"), (key, "concurrent:1")]):
        assert not limits.peek(limits=[(key, "concurrent:1")]).allowed
    assert limits.peek(key + "a", "log:5/1h").remaining == 2


def test_refunds_under_a_policy(limits: Any, node: Node, key: str) -> None:
    call = {"policy": "api", "attributes": {"user": key}, "cost": 3}
    ids = [limits.check(**call).id]
    for max_wait in 0, 1:
        with node.client.reserve(**call, max_wait=max_wait, ttl=7) as hold:
            ids.append(hold.decision.id)
    assert [limits.refund(**call, id=id) for id in ids] == [limitd.Refund(True, 3)] * 3
    assert not limits.refund(**call, id=ids[0]).refunded
    assert limits.peek(**call).remaining == 10
    with pytest.raises(limitd.ReplyError, match="is not that of"):
        limits.refund(**call, id="unknown")


@pytest.mark.parametrize("form", ["{}", '"{} b"', "{} user=b", "\0{}", "é\r\n{}", "x" * 64 + "{0}#{0}"])
def test_billing_names_the_caller_of_a_check(limits: Any, key: str, form: str) -> None:
    who = {"user": form.format(key)}
    assert limits.check("api", who, cost=10).allowed
    grant = limits.grant_credits("api", "quota", who, 5, ttl=3600, id=key, note="paid")
    assert (grant.granted, grant.expires_in, grant.note, grant.time.tzinfo) == (True, 3600, "paid", UTC)
    assert not limits.grant_credits("api", "quota", who, 5, id=key).granted
    assert limits.check("api", who, cost=2).remaining == 3
    assert [credit.remaining for credit in limits.list_credits("api", "quota", who)] == [3]
    (row,) = limits.usage("api", who, rule="quota")
    assert (row.used, row.credits_used, row.period_start.day, row.blocked_until) == (12, 2, 1, None)
    assert (limits.revoke_credits("api", "quota", who, key), limits.check("api", who).allowed) == (3, False)

    assert limits.set_override("api", "quota", who, "fixed:50/month", ttl=math.inf) == ""
    assert [(o.key, o.limits, o.expires_in) for o in limits.list_overrides()] == [
        (row.key, ("fixed:50/month",), math.inf)
    ]
    assert limits.check("api", who).allowed
    assert (limits.delete_override("api", "quota", who), limits.check("api", who).allowed) == (1, False)
    assert (limits.reset(policy="api", attributes=who, rule="quota"), limits.check("api", who).allowed) == (1, True)

    assert limits.ban("api", who, ttl=60, note="spam") == ""
    assert [(ban.expires_in, ban.note) for ban in limits.list_bans()] == [(60, "spam")]
    assert limits.check("api", who).reason == "banned"
    assert (limits.unban("api", who), limits.list_bans("api"), limits.check("api", who).allowed) == (1, [], True)


def test_warnings_and_signals(limits: Any, key: str) -> None:
    assert "note that" in limits.ban("paid", {"user": key + "*"})
    limits.unban("paid", {"user": key + "*"})
    assert "drops" in limits.set_override("jobs", "running", {"user": key}, ["5/s"], ttl=5)
    limits.delete_override("jobs", "running", {"user": key})
    for load, reason in (2.5, "overload"), (0, "ok"):
        limits.signal("db", load=load)
        assert limits.check("busy", {"priority": 4}).reason == reason


def test_listings_follow_cursors(limitd_node: Node) -> None:
    limitd_node.load(Path(__file__).with_name("policies.toml"))
    limits = limitd_node.client
    for n in range(1200):
        limits.check("api", {"user": n}, cost=9 if n < 250 else 1)
        limits.ban("paid", {"user": n}, note="n" * 256)
    assert len({row.key for row in limits.usage("api")}) == 1200
    assert len(limits.usage("api", over=80)) == 250
    assert len(limits.usage("api", period=limitd_node.now().date())) == 1200
    with asyncio.Runner() as runner:
        tasks = Awaiting(limitd_node.new_async_client(), runner)
        assert len(limits.list_bans()) == len(tasks.list_bans()) == 1200
        tasks.close()


def test_an_export_takes_dates(limitd_node: Node) -> None:
    limitd_node.load(Path(__file__).with_name("policies.toml"))
    limits, first = limitd_node.client, limitd_node.now().date()
    limits.check("api", {"user": "ann"}, cost=7)
    limitd_node.advance(35 * 86400)
    limits.check("api", {"user": "ann"})
    assert [row.used for row in limits.usage("api", ended_from=first, ended_before=limitd_node.now().date())] == [7]
    assert [row.used for row in limits.usage("api", ended=True)] == [7]


def test_bad_arguments(limits: Any, key: str) -> None:
    for call in [
        lambda: limits.take_all([]),
        lambda: limits.take_all([key, "1/s"]),
        lambda: limits.take_all([("", "1/s")]),
        lambda: limits.take_all([(key, "1/s")] * 33),
        lambda: limits.peek(key, "1/s", limits=[(key, "1/s")]),
        lambda: limits.refund(policy="api", attributes={"user": key}),
        lambda: limits.reset(key, rule="quota"),
        lambda: limits.usage("api", {"user": None}),
        lambda: limits.drain(key, "1/s", duration=-1),
        lambda: limits.ban("api", {"user": key}, ttl=0),
        lambda: limits.ban("api", {"user": key}, note="n" * 100_000),
        lambda: limits.revoke_credits("api", "quota", {"user": key}, None),
        lambda: limits.usage("api", ended="2027-04-01"),
        lambda: limits.usage("api", ended_from="", ended_before=""),
        lambda: limits.usage("api", ended_from=datetime(2027, 4, 1, 12, tzinfo=UTC), ended_before="2027-05-01"),
        lambda: limits.grant_credits("api", "quota", {"user": key}, 5, id=""),
        lambda: limits.refund(key, "1/s", id=""),
        lambda: limits.take(key, "1/s", id=""),
        lambda: limits.check("api", {"user": key}, id=""),
        lambda: limitd.Call(key, "1/s", id=""),
    ]:
        with pytest.raises(limitd.InvalidCall):
            call()


@contextmanager
def losing_one_reply(node: Node, command: bytes) -> Iterator[limitd.Client]:
    """A client behind a proxy that closes the connection in place of the first reply to the command."""
    lost = threading.Event()

    def relay(near: socket.socket) -> None:
        with near, socket.create_connection(("127.0.0.1", int(node.addr.rpartition(":")[2]))) as far:
            while request := near.recv(65536):
                far.sendall(request)
                reply = far.recv(65536)
                if command in request and not lost.is_set():
                    return lost.set()
                near.sendall(reply)

    def accept() -> None:
        while True:
            try:
                threading.Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()
            except OSError:
                return

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        with limitd.Client(f"127.0.0.1:{listener.getsockname()[1]}", fallback=limitd.ADMIT_ALL) as client:
            yield client
    assert lost.is_set()


def test_only_safe_changes_are_repeated(node: Node, key: str) -> None:
    node.client.take(key, "log:10/1h", cost=5)
    with losing_one_reply(node, b"RL.REFUND") as limits, pytest.raises(limitd.Unavailable) as raised:
        limits.refund(key, "log:10/1h")
    assert (raised.value.in_doubt, node.client.peek(key, "log:10/1h").remaining) == (True, 6)
    with losing_one_reply(node, b"RL.RESET") as limits, pytest.raises(limitd.Unavailable):
        limits.reset(key)
    user = {"user": key}
    for change in [
        lambda: limits.ban("api", user),
        lambda: limits.unban("api", user),
        lambda: limits.set_override("api", "quota", user, "unlimited", ttl=60),
        lambda: limits.delete_override("api", "quota", user),
        lambda: limits.revoke_credits("api", "quota", user, "pay"),
    ]:
        with losing_one_reply(node, key.encode()) as limits, pytest.raises(limitd.Unavailable) as raised:
            change()
        assert raised.value.in_doubt
    with losing_one_reply(node, b"RL.CREDIT") as limits:
        assert limits.grant_credits("api", "quota", {"user": key}, 5).granted
        assert len(limits.list_credits("api", "quota", {"user": key})) == 1


def test_counters_are_exact(node: Node, key: str) -> None:
    limits = node.new_client()
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda _: limits.take(key, "log:150/1h"), range(400)))
    limits.peek(key, "log:150/1h")
    limits.reserve(key, "1/h").cancel()
    for call in lambda: limits.reserve(key, "log:150/1h", max_wait=0.02), lambda: limits.take(key, "bad"):
        with pytest.raises(limitd.Error):
            call()
    stats = limits.stats()
    assert (stats.allowed, stats.denied, stats.fallbacks, stats.errors) == (151, 251, 0, 1)


def test_the_clock(limitd_node: Node) -> None:
    day = date(limitd_node.now().year + 2, 3, 1)
    limitd_node.advance_to(day)
    limitd_node.advance(timedelta(milliseconds=1500))
    assert limitd_node.now() == datetime(day.year, 3, 1, 0, 0, 1, 500_000, UTC)
    for moment in day, datetime(2200, 1, 1):
        with pytest.raises(ValueError):
            limitd_node.advance_to(moment)


def test_advance_waits_for_commits(node: Node, key: str) -> None:
    state = node.client.reserve(key, "log:1/1h")._state
    state.choose(commit=True)
    state.queue()
    node.advance(3600)
    assert node.client.take(key, "log:1/1h").allowed


def test_a_node_that_cannot_start(node: Node, tmp_path: Path) -> None:
    (tmp_path / "p.toml").write_text("policy.a.rules = 1")
    for start in Node, node.load:
        with pytest.raises(limitd.Error, match='unknown key "rules"'):
            start(tmp_path / "p.toml")
    with mock.patch.dict("os.environ", LIMITD_BIN="", PATH=""), pytest.raises(limitd.Error, match="LIMITD_BIN"):
        Node()


@pytest.mark.parametrize("end", ["node.stop(); input()", "pass", "os.kill(os.getpid(), 9)"])
def test_no_process_is_left(end: str) -> None:
    program = f"import os, limitd.testing as t; node = t.Node(); print(node.addr, flush=True); {end}"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as tests:
        port, deadline = int(tests.stdout.readline().rpartition(b":")[2]), time.monotonic() + 20
        with pytest.raises(ConnectionError):
            while time.monotonic() < deadline:
                socket.create_connection(("127.0.0.1", port)).close()
                time.sleep(0.01)
        tests.kill()
