"""Tests of the core, on a scripted cluster and a clock that only waiting moves."""

import math
import unittest
from collections.abc import Callable, Coroutine
from typing import Any

import limitd
from limitd import Call, _admit, _backlog, _cluster, _fallback, _hold, _http, _resp
from limitd._base import BaseClient
from limitd._errors import NetworkError
from limitd._io import PENDING
from limitd._settings import Settings
from limitd._threads import run

CALL = Call("k", "10/s")
ALLOWED = [1, 10, 9, 0, 100, 0]


class Event:
    def __init__(self, io: "ScriptedIO") -> None:
        self.io, self.flag = io, False

    def set(self) -> None:
        self.flag = True

    def is_set(self) -> bool:
        return self.flag

    async def wait(self, timeout: float) -> bool:
        while self.io.jobs:
            run(self.io.jobs.pop())
        if not self.flag:
            self.io.time += timeout
        return self.flag


class ScriptedIO(BaseClient):
    """Also serves as the client and every connection. It runs the jobs that a call waits for, and drops the others."""

    def __init__(self, reply: Callable[[list[Any]], Any], **options: Any) -> None:
        self.time, self.reply, self.sent, self.jobs = 0.0, reply, [], []
        super().__init__(Settings([("a", 1), ("b", 1)], **options))
        self.cluster = self._own_backlog._cluster = _cluster.Cluster(self._settings, self)

    def _cluster(self) -> Any:
        return self.cluster

    def take(self, call: Call = CALL) -> limitd.Decision:
        return run(_admit.Admission(self.cluster, call).decide())

    def hold(self, policy: str = "", name: str = "h") -> limitd.Hold:
        call = Call(policy=policy, id=name) if policy else Call("k", "10/s", id=name)
        return limitd.Hold(_hold.HoldState(self, call, limitd.Decision(True, 1, 0, policy=policy, id=name), 60, 0))

    def send_backlog(self) -> None:
        run(self._backlog()._work())

    def now(self) -> float:
        return self.time

    def event(self) -> Event:
        return Event(self)

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        if work.__name__ == "_connect":
            self.jobs.append(work)
        else:
            work.close()

    async def connect(self, host: str, port: int) -> "ScriptedIO":
        return self

    async def send(self, command: list[Any]) -> None:
        self.last = command
        if command != ["PING"]:
            self.sent.append(command)

    async def receive(self, timeout: float) -> Any:
        reply = b"PONG" if self.last == ["PING"] else self.reply(self.last)
        if isinstance(reply, Exception):
            raise reply
        if reply is PENDING:
            self.time += timeout
        return reply

    def close(self) -> None:
        pass


class Waiting(unittest.TestCase):
    def test_jitter_and_backoff_fill_their_bounds(self) -> None:
        for draw, bound in [
            (lambda: _admit.jitter(0, 60), 0.005),
            (lambda: _admit.jitter(3, 60), 0.04),
            (lambda: _admit.jitter(10_000, math.inf), 1.28),
            (lambda: _admit.jitter(8, 0.1), 0.05),
            (lambda: _cluster.backoff(0), 0.025),
            (lambda: _cluster.backoff(10_000), 0.4),
        ]:
            draws = [draw() for _ in range(1000)]
            self.assertTrue(0 <= min(draws) < bound * 0.1 and bound * 0.9 < max(draws) <= bound, bound)

    def test_a_long_wait_is_split_into_requests(self) -> None:
        def deny(command: list[Any]) -> list[int]:
            io.time += int(command[-1].removesuffix("ms")) / 1000 if "WAIT" in command else 0
            return [0, 10, 0, 1000, 1000, 0]

        io = ScriptedIO(deny)
        self.assertFalse(io.take(Call("k", "1/s", max_wait=1300)))
        self.assertEqual([command[7:8] for command in io.sent], [[], ["WAIT"], ["WAIT"], ["WAIT"]])
        self.assertEqual(io.sent[1][8], "600000ms")
        self.assertAlmostEqual(io.time, 1300, delta=0.002)

    def test_a_policy_call_asks_a_responding_node_before_it_falls_back(self) -> None:
        io = ScriptedIO(lambda _: limitd.ReplyError("CLUSTERDOWN", "no leader"), fallback=limitd.ADMIT_ALL)
        io.cluster._outage, io.cluster._nodes[0].responds = _cluster.Outage(-60, 0), True
        with self.assertLogs("limitd"):
            self.assertEqual(io.take(Call("k", "1/s")).reason, "fallback")
            self.assertEqual(io.take(Call(policy="p")).reason, "fallback")
        self.assertEqual([command[0] for command in io.sent], ["RL.CHECK"])

    def test_too_many_waiters_are_no_outage(self) -> None:
        busy = limitd.ReplyError("BUSY", "10000 calls are already waiting on this node")
        io = ScriptedIO(lambda c: busy if "WAIT" in c else [0, 10, 0, 1000, 1000, 0], fallback=limitd.ADMIT_ALL)
        self.assertEqual(io.take(Call("k", "1/s", max_wait=30)).reason, "rate")
        self.assertAlmostEqual(io.time, 30)

    def test_a_wait_at_a_silent_node_falls_back_in_the_usual_time(self) -> None:
        io = ScriptedIO(lambda _: PENDING, fallback=limitd.ADMIT_ALL)
        with self.assertLogs("limitd"):
            state = run(_hold.reserve(io, Call("k", "concurrent:1", max_wait=60), 30, renew=False))
        self.assertAlmostEqual(io.time, 0.2)
        io.reply = lambda command: limitd.ReplyError("ERR", "wrong number") if "ABANDON" in command else 0
        io.send_backlog()
        self.assertEqual(io.sent[1:], [["RL.CANCEL", state.decision.id, *rest] for rest in (["ABANDON"], [])])

    def test_a_stall_of_the_process_is_no_silence_of_the_node(self) -> None:
        def reply(_: list[Any]) -> Any:
            if not io.time:
                io.time = 5
            return PENDING if io.time < 5.1 else [1, -1, 0, 0, [1, 0, 0, 0, 0]]

        io = ScriptedIO(reply, fallback=limitd.ADMIT_ALL)
        state = run(_hold.reserve(io, Call("k", "concurrent:1", max_wait=60), 30, renew=False))
        self.assertEqual((state.decision.reason, len(io.sent)), ("ok", 1))

    def test_a_recorded_denial_ends_the_wait(self) -> None:
        io = ScriptedIO(lambda _: [0, 10, 0, 9000, 9000, 0, 1234, b"r", b"rate", []])
        self.assertFalse(io.take(Call(policy="p", max_wait=60)))
        self.assertEqual(len(io.sent), 2)
        self.assertLessEqual(io.time, 0.01)


class Failures(unittest.TestCase):
    def test_retries_keep_the_id_and_the_timeout(self) -> None:
        for reply, in_doubt in [
            (PENDING, True),
            (NetworkError("reset"), True),
            (limitd.ReplyError("INDOUBT", ""), True),
            (limitd.ReplyError("CLUSTERDOWN", ""), False),
        ]:
            io = ScriptedIO(lambda _, reply=reply: reply)
            with self.assertRaises(limitd.Unavailable) as caught:
                io.take()
            self.assertEqual(caught.exception.in_doubt, in_doubt)
            self.assertAlmostEqual(io.time, 5)
            self.assertTrue(3 <= len(io.sent) < 200)
            self.assertEqual(io.sent[0][-2], "NEWID")
            self.assertEqual(io.sent[1:], [[*io.sent[0][:-2], "ID", io.sent[0][-1]]] * (len(io.sent) - 1))

    def test_a_fallback_waits_200_ms_and_logs_once_in_10_s(self) -> None:
        io = ScriptedIO(lambda _: PENDING, fallback=limitd.ADMIT_ALL)
        with self.assertLogs("limitd") as logs:
            for calls in range(1, 76):
                self.assertEqual(io.take().reason, "fallback")
                self.assertAlmostEqual(io.time, calls * 0.2)
        self.assertEqual(len(logs.output), 2)

    def test_a_fallback_covers_oom_but_no_refusal(self) -> None:
        with self.assertLogs("limitd"):
            self.assertTrue(ScriptedIO(lambda _: limitd.ReplyError("OOM", ""), fallback=limitd.ADMIT_ALL).take())
        for reply in limitd.ReplyError("NOPERM", ""), b"OK", [1], None:
            with self.assertRaises(limitd.Error):
                ScriptedIO(lambda _, reply=reply: reply, fallback=limitd.ADMIT_ALL).take()

    def test_a_slow_first_connection_is_awaited_before_a_fallback(self) -> None:
        class Slow(ScriptedIO):
            def spawn(self, work: Coroutine[Any, Any, None]) -> None:
                work.close()

        for password, first in (None, 0.2), ("secret", 1.5):
            io = Slow(lambda _: PENDING, fallback=limitd.ADMIT_ALL, password=password)
            with self.assertLogs("limitd"):
                for end in first, first + 0.2:
                    self.assertEqual(io.take().reason, "fallback")
                    self.assertAlmostEqual(io.time, end, delta=0.02)

    def test_an_old_node_is_asked_without_withheaders(self) -> None:
        old = limitd.ReplyError("ERR", 'unknown option "WITHHEADERS"')
        io = ScriptedIO(lambda command: old if "WITHHEADERS" in command else [*ALLOWED, 1, b"r", b"ok", []])
        for io.time in 0, 59, 61:
            self.assertTrue(io.take(Call(policy="p")))
        self.assertEqual(["WITHHEADERS" in command for command in io.sent], [True, False, False, True, False])

    def test_an_old_node_is_asked_without_newid(self) -> None:
        old = limitd.ReplyError("ERR", 'unknown option "NEWID"')
        io = ScriptedIO(lambda command: old if "NEWID" in command else ALLOWED)
        for io.time in 0, 59, 61:
            self.assertTrue(io.take())
        self.assertEqual([command[-2] for command in io.sent], ["NEWID", "ID", "ID", "NEWID", "ID"])

    def test_only_the_first_try_shortens_a_crowded_id(self) -> None:
        replies = iter([NetworkError("reset"), ALLOWED, ALLOWED])
        io = ScriptedIO(lambda _: next(replies))
        info = dict(user_ids=5, max_ids=10, feature_level=3, request_timeout_ms=1000, id_ttl_ms=60000, max_hold_ms=9000)
        io.cluster._note_ids({name: str(n) for name, n in info.items()})
        io.take()
        io.take(Call("k", "10/s", id="mine"))
        self.assertEqual(io.sent[0], [*io.sent[1][:-2], "NEWID", io.sent[1][-1], "IDTTL", "7000ms"])
        self.assertEqual(io.sent[2][-2:], ["ID", "mine"])

    def test_an_unanswered_commit_is_not_replaced_by_a_cancel(self) -> None:
        io = ScriptedIO(lambda _: PENDING)
        hold = io.hold()
        hold.report(7)
        self.assertRaises(limitd.Unavailable, hold.commit)
        self.assertEqual(io.stats(), limitd.Stats(1, 0))
        io.reply = lambda _: 1
        hold.cancel()
        self.assertEqual(io.sent[-1], ["RL.COMMIT", "h", "COST", "7"])
        self.assertEqual(io.stats(), limitd.Stats(0, 0))

    def test_a_cancel_outlasts_the_ttl_unless_the_caller_named_the_hold(self) -> None:
        io = ScriptedIO(lambda _: 0)
        for name in "h", "own":
            state = io.hold(policy="p", name=name)._state
            state.named = name == "own"
            state.choose(commit=False)
            state.queue()
        io.time += 3600
        io.send_backlog()
        self.assertEqual(io.sent, [["RL.CANCEL", "h"]])

    def test_a_full_backlog_drops_cancels_and_then_counts_commits(self) -> None:
        io, most = ScriptedIO(lambda _: 1), _backlog.MAX_ENTRIES
        with self.assertLogs("limitd") as logs:
            for i in range(most + 7):
                state = io.hold(name=f"h{i}")._state
                state.choose(commit=i >= 5)
                state.queue()
        self.assertEqual((io.stats(), len(logs.output)), (limitd.Stats(most, 2), 2))
        self.assertIn(f"hold='h{most + 6}' key='k' estimate=1", logs.output[1])
        io.send_backlog()
        self.assertEqual(sorted(io.sent), sorted(["RL.COMMIT", f"h{i}"] for i in range(5, most + 5)))

    def test_cancellations_commit_a_failure_and_other_errors_cancel(self) -> None:
        gone = type("ClientDisconnect", (Exception,), {})()
        for error in GeneratorExit(), KeyboardInterrupt(), SystemExit(), gone, ExceptionGroup("", [gone]), KeyError():
            io = ScriptedIO(lambda _: 1)
            with self.assertRaises(type(error)), io.hold("p"):
                raise error
            failure = ["RL.COMMIT", "h", "OUTCOME", "fail"]
            self.assertEqual(io.sent, [["RL.CANCEL", "h"] if isinstance(error, KeyError) else failure])

    def test_a_refused_commit_charges_the_estimate(self) -> None:
        io = ScriptedIO(lambda command: limitd.ReplyError("ERR", "") if "typo=7" in command else 1)
        with io.hold("p") as hold:
            hold.report(costs={"typo": 7}, ok=False)
            self.assertRaises(limitd.ReplyError, hold.commit)
        self.assertEqual(io.sent[1:], [["RL.COMMIT", "h", "OUTCOME", "fail"]])

    def test_bad_input_is_not_sent(self) -> None:
        io = ScriptedIO(lambda _: ALLOWED, fallback=limitd.ADMIT_ALL)
        for call in [
            Call("k"),
            Call("k", "1/s", policy="p"),
            Call("k", "1/s", attributes={"a": "b"}),
            Call(None, "1/s"),
            Call("é" * 31_000, "1/s"),
            Call("k", "1/s", cost=1.5),
            Call("k", "1/s", max_wait=math.nan),
            Call(policy="p", attributes={"user": 1.5}),
            Call(policy="p", attributes={"a=b": "c"}),
            Call(policy="p", attributes={f"a{i}": i for i in range(65)}),
        ]:
            self.assertRaises(limitd.InvalidCall, io.take, call)
        self.assertEqual(io.sent, [])
        for addrs in "", [], "host", "redis://u:secret@host:1", "host:0", "host:65536", "::1:6381":
            self.assertRaises(ValueError, limitd.Client, addrs)
        for options in {"timeout": 0}, {"timeout": math.nan}, {"pool_size": 0}, {"tls": True}, {"fallback": "open"}:
            self.assertRaises((ValueError, TypeError), limitd.Client, "[::1]:6381", **options)


class Protocol(unittest.TestCase):
    def test_replies_may_arrive_in_any_pieces(self) -> None:
        data = b"*7\r\n" + b":-1\r\n" * 7 + b"*3\r\n$2\r\n\r\n\r\n*0\r\n$-1\r\n+OK\r\n"
        for size in range(1, len(data) + 1):
            replies, got = _resp.Replies(), []
            for start in range(0, len(data), size):
                replies.data += data[start : start + size]
                got += iter(replies.take, PENDING)
            self.assertEqual(got, [[-1] * 7, [b"\r\n", [], None], b"OK"])

    def test_another_protocol_is_an_error(self) -> None:
        replies = _resp.Replies()
        for replies.data in b"HTTP/1.1 400 Bad Request\r\n", b"*1\r\n" * 9, b":x\r\n", b"+" * (_resp.MAX_REPLY + 1):
            self.assertRaisesRegex(limitd.ReplyError, "not a RESP port", replies.take)


class LocalLimit(unittest.TestCase):
    def test_refills(self) -> None:
        local = limitd.LocalLimit(2, 60)
        self.assertEqual([local.decide(CALL, 0).retry_after for _ in range(3)], [0, 0, 30])
        self.assertEqual([local.decide(CALL, now).allowed for now in (29, 30, 30)], [False, True, False])
        self.assertEqual(local.decide(Call("k", "1/s", cost=3), 1000).retry_after, math.inf)

    def test_further_keys_share_a_bucket_and_evict_no_live_one(self) -> None:
        local, most = limitd.LocalLimit(1, 60), _fallback.MAX_KEYS
        allowed = sum(local.decide(Call(str(i), "1/s"), 0).allowed for i in range(most + 100))
        self.assertEqual((allowed, len(local._buckets)), (most + 1, most + 1))
        self.assertFalse(local.decide(Call("0", "1/s"), 1))
        self.assertTrue(all(local.decide(Call(f"new{i}", "1/s"), 60) for i in range(100)))
        self.assertLessEqual(len(local._buckets), most + 1)


class Headers(unittest.TestCase):
    def test_reset_is_the_time_until_the_next_unit(self) -> None:
        decision = limitd.Decision(True, 5, 2, reset_after=36)
        for limit, want in ("5/min", 12), ("token: 5 per 1m, burst=5", 12), ("10/1m60s", 12), ("log:5/min", 36):
            self.assertEqual(_http.until_more(decision, _http.refill_interval(limit)), want, limit)
