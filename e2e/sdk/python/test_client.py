"""Tests of both clients on a node with TLS and a user. The Go test starts it, in $NODE_DIR at $NODE_ADDR."""

import asyncio
import os
import secrets
import socket
import ssl
import subprocess
import sys
import time
import unittest
import warnings
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import limitd
from limitd._io import PENDING
from limitd._threads import ThreadConnection, run

ADDR = os.environ["NODE_ADDR"]
HOST, PORT = ADDR.split(":")
LIMIT = "log:100/1h"
TLS = ssl.create_default_context(cafile=os.environ["NODE_DIR"] + "/ca.crt")
LOGIN: dict[str, Any] = {"username": "app", "password": "s3cret1", "tls": TLS, "timeout": 50}


class Clients(unittest.TestCase):
    def setUp(self) -> None:
        self.key = "app:" + secrets.token_hex(8)
        self.limits = self.enterContext(limitd.Client(ADDR, pool_size=4, **LOGIN))

    def left(self) -> int:
        return self.limits.take(self.key, LIMIT, cost=101).remaining

    def test_a_broken_connection_does_not_fail_the_threads_next_ones(self) -> None:
        with socket.create_connection((HOST, int(PORT))) as plain, TLS.wrap_socket(plain, server_hostname=HOST) as tls:
            socket.socket.shutdown(tls, socket.SHUT_WR)
            run(ThreadConnection(tls, 5).send(("PING",)))
        with socket.socket() as own:
            own.settimeout(5)
            with ThreadPoolExecutor(1) as background:  # a handshake in this thread would hide the fault
                tls = background.submit(TLS.wrap_socket, own, server_hostname=HOST).result()
                background.submit(tls.connect, (HOST, int(PORT))).result()
            with tls:
                self.assertIs(run(ThreadConnection(tls, 5).receive(0.01)), PENDING)

    def test_refusals_are_errors_with_codes(self) -> None:
        def take(addr: str, key: str, options: dict[str, Any]) -> None:
            with limitd.Client(addr, **options) as limits:
                limits.take(key, LIMIT)

        def take_async(addr: str, key: str, options: dict[str, Any]) -> None:
            async def call() -> None:
                async with limitd.AsyncClient(addr, **options) as limits:
                    await limits.take(key, LIMIT)

            asyncio.run(call())

        fails_open = LOGIN | {"fallback": limitd.ADMIT_ALL, "fallback_timeout": 50}
        for call in take, take_async:
            with self.assertRaisesRegex(limitd.ReplyError, "^(WRONGPASS|NOAUTH) "):
                call(ADDR, self.key, fails_open | {"password": "wrong"})
            with self.assertRaisesRegex(limitd.ReplyError, "^NOAUTH "):
                call(ADDR, self.key, fails_open | {"username": None, "password": None})
            with self.assertRaisesRegex(limitd.ReplyError, "^NOPERM "):
                call(ADDR, "other", fails_open)
            with self.assertRaisesRegex(limitd.ReplyError, "requires TLS"):
                call(ADDR, self.key, fails_open | {"tls": None})
            for login in {}, {"username": None, "password": None}:
                with self.assertRaisesRegex(limitd.ReplyError, "not a RESP port"):
                    call(os.environ["HTTP_ADDR"], self.key, fails_open | login | {"tls": None})
            for addr, tls in (
                (ADDR, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)),
                (ADDR.replace("127.0.0.1", "localhost"), TLS),
            ):
                with self.assertRaises(limitd.Refused) as caught:
                    call(addr, self.key, fails_open | {"tls": tls})
                self.assertFalse(caught.exception.in_doubt)
        self.assertEqual(self.left(), 100)

    def test_a_refusal_outlasts_its_event_loop(self) -> None:
        options = LOGIN | {"password": "wrong", "fallback": limitd.ADMIT_ALL}
        limits = limitd.AsyncClient(ADDR, **options)
        self.addCleanup(lambda: asyncio.run(limits.close()))
        with self.assertRaisesRegex(limitd.ReplyError, "^(WRONGPASS|NOAUTH) "):
            asyncio.run(limits.take(self.key, LIMIT))
        outage = mock.patch.object(asyncio.BaseEventLoop, "create_connection", side_effect=ConnectionRefusedError)
        with outage, self.assertRaisesRegex(limitd.ReplyError, "^(WRONGPASS|NOAUTH) "):
            asyncio.run(limits.take(self.key, LIMIT))

    def test_a_working_connection_retries_the_login_that_another_loop_was_refused(self) -> None:
        self.left()
        self.limits._settings.refusal = limitd.Refused("in an event loop that has ended")
        deadline = time.monotonic() + 50
        while self.limits._settings.refusal and time.monotonic() < deadline:
            self.left()
            time.sleep(0.05)
        self.assertIsNone(self.limits._settings.refusal)

    def test_threads_count_exactly(self) -> None:
        with ThreadPoolExecutor(16) as threads:
            decisions = list(threads.map(lambda _: self.limits.take(self.key, LIMIT), range(150)))
        self.assertEqual(sorted(d.remaining for d in decisions if d), list(range(100)))

    def test_tasks_count_exactly_in_each_loop(self) -> None:
        limits = limitd.AsyncClient(ADDR, pool_size=4, **LOGIN)

        async def burst() -> list[limitd.Decision]:
            return await asyncio.gather(*(limits.take(self.key, LIMIT) for _ in range(75)))

        with warnings.catch_warnings(action="ignore", category=ResourceWarning):
            decisions = asyncio.run(burst()) + asyncio.run(burst())
        self.assertEqual(sorted(d.remaining for d in decisions if d), list(range(100)))

    def test_forked_children_get_their_own_replies(self) -> None:
        tasks = limitd.AsyncClient(ADDR, **LOGIN)
        self.enterContext(warnings.catch_warnings(action="ignore", category=ResourceWarning))  # of ended loops

        async def count_down(limit: int) -> bool:
            call, left = (f"{self.key}:{limit}", f"log:{limit}/1h"), []
            for _ in range(15):
                left += [self.limits.take(*call).remaining, (await tasks.take(*call)).remaining]
            return left == list(range(limit - 1, limit - 31, -1))

        def own_replies(limit: int) -> bool:
            return asyncio.run(count_down(limit))

        self.assertTrue(own_replies(100))
        children = []
        for limit in 200, 300:
            with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # of a fork with threads
                children.append(os.fork())
            if children[-1] == 0:
                ok = False
                try:
                    ok = own_replies(limit)
                    self.limits.close()
                finally:
                    os._exit(0 if ok else 1)
        self.assertTrue(own_replies(400))
        self.assertEqual([os.waitpid(child, 0)[1] for child in children], [0, 0])
        self.assertTrue(own_replies(500))

    def test_a_report_outlasts_an_exception(self) -> None:
        with self.assertRaises(KeyError), self.limits.reserve(self.key, LIMIT, cost=60) as hold:
            hold.report(25)
            raise KeyError
        self.assertEqual(self.left(), 75)
        self.assertRaises(limitd.InvalidCall, hold.report, 1)

    def test_close_waits_for_a_running_block(self) -> None:
        other = limitd.Client(ADDR, **LOGIN)
        with ThreadPoolExecutor() as pool, other.reserve(self.key, LIMIT, cost=60) as hold:
            closing = pool.submit(other.close, 100)
            while not other._cluster().closing:
                self.assertRaises(TimeoutError, closing.result, 0.01)
            self.assertRaises(limitd.Closed, other.take, self.key, LIMIT)
            run(hold._state._renew(50))
            hold.report(25)
        self.assertEqual((self.left(), other.stats().lost_commits), (75, 0))

    def test_an_exit_commits_the_block_of_a_daemon_thread(self) -> None:
        program = f"""
import threading, limitd, test_client as t
reported = threading.Event()
def work():
    with limitd.Client(t.ADDR, **t.LOGIN).reserve({self.key!r}, t.LIMIT, cost=60) as hold:
        hold.report(25)
        reported.set()
        threading.Event().wait()
threading.Thread(target=work, daemon=True).start()
reported.wait()
"""
        subprocess.run([sys.executable, "-c", program], check=True, timeout=100)
        self.assertEqual(self.left(), 75)

    def test_close_leaves_a_hold_outside_a_block_to_another_process(self) -> None:
        with limitd.Client(ADDR, **LOGIN) as other:
            other.reserve(self.key, LIMIT, cost=60, id=self.key)
        self.assertEqual(run(self.limits._cluster().send(["RL.COMMIT", self.key, "COST", "25"])), 1)
        self.assertEqual(self.left(), 75)

    def test_only_failures_count_under_a_login_policy(self) -> None:
        for ok in True, True, True, False, False:
            with self.limits.reserve(policy="login", attributes={"user": self.key}) as hold:
                hold.report(ok=ok)
        self.assertRaises(limitd.Denied, self.limits.reserve, policy="login", attributes={"user": self.key})

    def test_an_invalid_report_commits_the_estimate(self) -> None:
        with self.assertRaises(limitd.InvalidCall), self.limits.reserve(self.key, LIMIT, cost=60) as hold:
            hold.report(12.5)  # type: ignore[arg-type]
        self.assertEqual(self.left(), 40)

    def test_an_invalid_outcome_counts_as_a_failure(self) -> None:
        login = {"user": self.key}
        for ok in "fail", 1:
            with self.assertRaises(limitd.InvalidCall), self.limits.reserve(policy="login", attributes=login) as hold:
                hold.report(ok=ok)  # type: ignore[arg-type]
        self.assertRaises(limitd.Denied, self.limits.reserve, policy="login", attributes=login)

    def test_a_cancelled_task_commits_its_hold(self) -> None:
        async def scenario() -> None:
            held = asyncio.Event()

            async def work() -> None:
                async with limits.acquire(self.key, LIMIT, cost=60, ttl=600):
                    held.set()
                    await asyncio.Future()

            async with limitd.AsyncClient(ADDR, **LOGIN) as limits:
                task = asyncio.create_task(work())
                await held.wait()
                self.assertEqual(self.left(), 40)
                task.cancel()
                await asyncio.wait([task])
                self.assertTrue(task.cancelled())

        asyncio.run(scenario())
        self.assertEqual(self.left(), 40)

    def test_a_new_client_gives_each_waiter_a_connection(self) -> None:
        async def scenario() -> None:
            async def work() -> None:
                async with limits.acquire(self.key, "concurrent:1", max_wait=600):
                    pass

            async with limitd.AsyncClient(ADDR, pool_size=1, **LOGIN) as limits:
                with self.limits.acquire(self.key, "concurrent:1", ttl=600):
                    workers = asyncio.gather(*(work() for _ in range(5)))
                    async with asyncio.timeout(30):
                        while limits._cluster()._current.waits._open < 5:  # noqa: ASYNC110
                            await asyncio.sleep(0.01)
                    self.assertTrue(await limits.take(self.key + ":other", LIMIT))
                await workers

        asyncio.run(scenario())

    def test_a_closed_client_does_not_fall_back(self) -> None:
        limits = limitd.Client(ADDR, fallback=limitd.ADMIT_ALL, **LOGIN)
        limits.close()
        self.assertRaises(limitd.Closed, limits.take, self.key, LIMIT)
