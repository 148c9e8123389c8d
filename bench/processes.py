"""Starts programs and servers, measures their processor time, and leaves none of them behind."""
import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, TypeVar

RUN_SECONDS_MAX = 90  # a program that takes longer ends the benchmark with an error
START_SECONDS_MAX = 60
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

Run = dict[str, float]  # what one run has measured, with the fields of `adminctl bench`
Options = dict[str, int]
AnyServer = TypeVar("AnyServer", bound="Server")


def exit_on_signals() -> None:
    """Ends with an exception instead of at once, so that all servers are stopped."""
    for number in ENDING_SIGNALS:
        signal.signal(number, lambda caught, _: sys.exit(128 + caught))


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """Signals take effect only after this block."""
    caught: list[int] = []
    before = [(number, signal.signal(number, lambda number, _: caught.append(number)))
              for number in ENDING_SIGNALS]
    try:
        yield
    finally:
        for number, handler in before:
            signal.signal(number, handler)
    if caught:
        signal.raise_signal(caught[0])


def output_of(command: list[str], env: dict[str, str] | None = None) -> str:
    """Runs a short command to its end, also after Ctrl-C."""
    with uninterrupted():
        done = subprocess.run(command, env=env, capture_output=True, text=True, check=False,
                              start_new_session=True, timeout=RUN_SECONDS_MAX)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)}\n{done.stdout}{done.stderr}")
    return done.stdout


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def data_folder() -> str:
    return os.environ.get("BENCH_DIR", "/var/tmp")


def json_run(text: str) -> Run:
    fields: dict[str, Any] = json.loads(text.splitlines()[-1])
    return {key: value for key, value in fields.items() if not isinstance(value, str)}


@dataclass
class Command:
    """A client program. It may print the lines `begin` and `end` around the part that counts."""
    words: list[str]
    env: dict[str, str] = field(default_factory=dict)
    seconds_max: float = RUN_SECONDS_MAX


class Server:
    """One or more server processes with a new folder, for a `with` block."""

    def __init__(self) -> None:
        self.folder = ""
        self.pids: list[int] = []
        self.cleanup = contextlib.ExitStack()
        self.seals_at_once = False  # Railgun starts with a small journal that is full

    def start(self) -> None:
        raise NotImplementedError

    def run(self, work: str, stream: str, options: Options) -> Run:
        raise NotImplementedError

    def sealed_bytes(self) -> list[int]:
        """What each node has in chunks. Empty for a server that has no such work."""
        return []

    def sealed_since(self, before: list[int]) -> Run:
        """Tells of the node that has sealed least."""
        grown = [now - then for now, then in zip(self.sealed_bytes(), before)]
        return {"sealed_mb": min(grown) / 1e6} if grown else {}

    def __enter__(self: AnyServer) -> AnyServer:
        try:
            with uninterrupted():
                self.folder = tempfile.mkdtemp(prefix="rgb-", dir=data_folder())
                self.cleanup.callback(os.sync)  # or the next server would wait for this one's data
                self.cleanup.callback(shutil.rmtree, self.folder)
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        with uninterrupted():
            self.cleanup.close()

    def spawn(self, command: list[str]) -> "subprocess.Popen[bytes]":
        """Linux shares the processors among sessions first. So each server has its own session,
        like a node that `adminctl up --detach` starts."""
        with uninterrupted():
            process = subprocess.Popen(command, stdout=subprocess.DEVNULL,
                                       stderr=subprocess.DEVNULL, start_new_session=True)
            self.cleanup.callback(process.wait)
            self.cleanup.callback(os.killpg, process.pid, signal.SIGKILL)
        return process

    def serve(self, command: list[str], port: int) -> None:
        """Starts a server and waits until it listens."""
        self.pids.append(self.spawn(command).pid)
        self.await_port(command, port)

    def await_port(self, command: list[str], port: int) -> None:
        end = time.monotonic() + START_SECONDS_MAX
        while time.monotonic() < end:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    return
            time.sleep(0.02)
        sys.exit(f"this server does not start: {' '.join(command)}")

    def cpu_seconds(self) -> float:
        # This is the clock that clock_getcpuclockid gives.
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids)

    def memory(self, name: str = "VmRSS", pids: list[int] | None = None) -> int:
        total, file = 0, "smaps_rollup" if name == "Pss:" else "status"
        for pid in pids or self.pids:
            with open(f"/proc/{pid}/{file}", encoding="ascii") as status:
                total += sum(int(line.split()[1]) for line in status if line.startswith(name))
        return total * 1024

    def timed(self, command: Command, mark_of: Callable[[str], str] = str.strip) -> tuple[str, Run]:
        """Runs a client. Returns its output, and the processor time of both sides.
        `mark_of` says which of its lines stand for `begin` and `end`."""
        output = ""
        marks = {"begin": self.cpu_seconds()}
        before = os.times()
        with subprocess.Popen(command.words, env=os.environ | command.env, text=True,
                              stdout=subprocess.PIPE, start_new_session=True) as process:
            limit = threading.Timer(command.seconds_max, process.kill)
            try:
                limit.start()
                for line in process.stdout or []:
                    output += line
                    marks[mark_of(line)] = self.cpu_seconds()
                process.wait()
            finally:
                limit.cancel()
                process.kill()
        if process.returncode != 0:
            sys.exit(f"failed or took too long: {' '.join(command.words)}\n{output}")
        after = os.times()
        return output, {
            "server_cpu_s": marks.get("end", self.cpu_seconds()) - marks["begin"],
            "client_cpu_s": (after.children_user + after.children_system
                             - before.children_user - before.children_system)}

    def measure(self, command: Command) -> Run:
        """Runs a client that prints JSON."""
        output, times = self.timed(command)
        run = times | json_run(output)
        if run["lost"] or run["out_of_order"] or run["duplicates"]:
            sys.exit(f"wrong result: {' '.join(command.words)}\n{output}")
        return run
