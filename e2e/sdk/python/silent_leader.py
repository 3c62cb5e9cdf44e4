"""Usage: silent_leader.py ADDRS PID. Stops the leader, which has the last address, and checks that calls go on."""

import asyncio
import os
import signal
import sys

import limitd


async def main(addrs: str, leader: int) -> None:
    # A call that waited for attempt_timeout would have no time left for another node.
    threads = limitd.Client(addrs, timeout=50, attempt_timeout=50)
    tasks = limitd.AsyncClient(addrs, timeout=50, attempt_timeout=50)

    async def take(key: str, limit: str) -> list[int]:
        both = asyncio.to_thread(threads.take, key, limit), tasks.take(key, limit)
        return sorted(decision.remaining for decision in await asyncio.gather(*both))

    async with asyncio.timeout(50):
        while not all(limits._cluster()._current.leads for limits in (threads, tasks)):
            await take("warm", "1000000/1s")
            await asyncio.sleep(0.05)
    assert await take("silent", "log:10/1h") == [8, 9]
    os.kill(leader, signal.SIGSTOP)
    assert await take("silent", "log:10/1h") == [6, 7]
    await tasks.close()


asyncio.run(main(sys.argv[1], int(sys.argv[2])))
