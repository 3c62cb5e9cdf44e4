"""A real node for an application's tests, with a clock that the test moves."""

import json
import math
import os
import shutil
import subprocess
import tempfile
import threading
import time
import weakref
from datetime import UTC, date, datetime, timedelta
from typing import Literal, Self, Unpack

from ._async import AsyncClient
from ._base import BaseClient
from ._call import millis
from ._errors import Error
from ._operations import send
from ._settings import Options
from ._sync import Client
from ._threads import run

__all__ = ["Node"]

_Path = str | os.PathLike[str]
_TIMEOUT = 30  # for each step; on a working machine they take milliseconds
_EPOCH = datetime.fromtimestamp(0, UTC)


def _end(owner: int, processes: list[subprocess.Popen[bytes]]) -> None:
    if owner == os.getpid():  # not in a forked child
        for process in reversed(processes):
            with process:
                process.kill()


class Node:
    """Runs `limitd dev` from $LIMITD_BIN or the PATH. policy is a file or a directory.

    addr, http and grpc are its addresses, and client is a Client for it. The pytest fixture limitd_node gives one.
    """

    def __init__(self, policy: _Path | None = None, *, clock: Literal["manual", "real"] = "manual") -> None:
        name = os.environ.get("LIMITD_BIN") or "limitd"
        binary = shutil.which(name)
        if not binary:
            raise Error(f"cannot run {name!r}; put limitd on the PATH, or set LIMITD_BIN to the binary")
        self._binary = os.path.abspath(binary)
        # An application's LIMITD_ADDR or password is meant for another cluster.
        self._env = {name: value for name, value in os.environ.items() if not name.startswith("LIMITD_")}
        self._clients: list[BaseClient] = []
        self._processes: list[subprocess.Popen[bytes]] = []
        self._end = weakref.finalize(self, _end, os.getpid(), self._processes)
        try:
            addresses = self._start(["--clock", clock, *([] if policy is None else ["--policy", os.fspath(policy)])])
        except BaseException:
            self._end()
            raise
        self.addr, self.http, self.grpc = addresses["resp"], addresses["http"], addresses["grpc"]
        self._control = Client(self.addr, timeout=_TIMEOUT)  # the test may close or patch the others
        self.client = self.new_client()

    def new_client(self, **options: Unpack[Options]) -> Client:
        """A further client whose commits advance waits for."""
        client = Client(self.addr, **options)
        self._clients.append(client)
        return client

    def new_async_client(self, **options: Unpack[Options]) -> AsyncClient:
        client = AsyncClient(self.addr, **options)
        self._clients.append(client)
        return client

    def load(self, policy: _Path) -> None:
        """Replace the policy document with a file or a directory."""
        command = [self._binary, "policy", "apply", "--yes", "--addr", self.addr, os.path.abspath(policy)]
        done = subprocess.run(command, env=self._env, stdin=subprocess.DEVNULL, capture_output=True, timeout=_TIMEOUT)
        if done.returncode:
            raise Error(f"the policy was not loaded: {(done.stderr + done.stdout).decode(errors='replace').strip()}")

    def now(self) -> datetime:
        """The node's time, in UTC."""
        return _EPOCH + timedelta(milliseconds=run(send(self._control, ["RL.TIME"]))[0])

    def advance(self, duration: float | timedelta) -> None:
        """Move the clock by a number of seconds, once the running commits of this node's clients have arrived."""
        seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
        if not 0 <= seconds < math.inf:
            raise ValueError(f"cannot advance by {seconds} seconds; the clock only moves forward")
        deadline = time.monotonic() + _TIMEOUT
        while any(client._backlog().settling() for client in self._clients):
            if time.monotonic() > deadline:
                raise Error("a commit is still running; inside its event loop, call advance with asyncio.to_thread")
            time.sleep(0.001)
        if seconds:
            run(send(self._control, ["RL.TIME", "ADVANCE", millis(seconds)], once=True))

    def advance_to(self, moment: date) -> None:
        """Advance to a datetime with a time zone, or to the start of a date in UTC."""
        at = moment if isinstance(moment, datetime) else datetime(moment.year, moment.month, moment.day, tzinfo=UTC)
        if at.utcoffset() is None:
            raise ValueError(f"{at} has no time zone; pass tzinfo=datetime.UTC")
        self.advance(at - self.now())

    def stop(self) -> None:
        """Close the clients and end the process."""
        try:
            for client in [*self._clients, self._control]:
                client._closed = True
                run(client._backlog().close(self._control._cluster().io, 0.5))
                if isinstance(client, Client):
                    client.close(0)
        finally:
            self._end()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _start(self, flags: list[str]) -> dict[str, str]:
        with tempfile.TemporaryFile() as log:
            command = [self._binary, "dev", "--port", "0", "--json", *flags]
            node = subprocess.Popen(
                command, env=self._env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log
            )
            self._processes.append(node)
            # If this process is killed, the pipe closes and the shell ends the node.
            watchdog = ["/bin/sh", "-c", 'read -r _; kill "$0" 2>/dev/null', str(node.pid)]
            self._processes.append(subprocess.Popen(watchdog, stdin=subprocess.PIPE))
            timer, printed = threading.Timer(_TIMEOUT, node.kill), b""
            timer.start()
            try:
                for line in node.stdout or ():
                    printed += line
                    if line.rstrip().endswith(b"}"):
                        return dict(json.loads(printed))
            finally:
                timer.cancel()
            log.seek(0)
            raise Error(f"limitd dev did not start: {(log.read() + printed).decode(errors='replace').strip()}")
