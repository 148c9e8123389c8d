"""A node of its own, which tests may stop. RAILGUN_BIN: the folder of the programs."""
import contextlib
import json
import os
import signal
import subprocess
import sys
import textwrap
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import railgun

WAIT = 90  # seconds; a timeout that no test reaches
SMALL = {"RAILGUN_LOGD_JOURNAL_FILE_SIZE": "16M", "RAILGUN_LOGD_JOURNAL_RESERVE": "1M",
         "RAILGUN_RAFTD_JOURNAL_FILE_BYTES": "1M", "RAILGUN_RAFTD_JOURNAL_RESERVE": "1M"}


class Node:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.adminctl("up", "--detach", "--port", "0")
        self.address = "127.0.0.1:" + (folder / "run/frontd-0.port").read_text().strip()
        daemons = json.loads(self.adminctl("status", "-o", "json"))["daemons"]
        self.frontd = next(each["pid"] for each in daemons if each["daemon"].startswith("frontd"))

    def adminctl(self, *words: str) -> str:
        program = os.path.join(os.environ.get("RAILGUN_BIN", ""), "adminctl")
        env = {name: value for name, value in os.environ.items() if name != "RAILGUN_SERVER"}
        return subprocess.check_output([program, "--dir", self.folder, "--timeout", "60s", *words],
                                       text=True, env=env | SMALL).strip()

    @contextlib.contextmanager
    def hung(self) -> Iterator[None]:
        os.kill(self.frontd, signal.SIGSTOP)
        try:
            for task in Path(f"/proc/{self.frontd}/task").iterdir():
                while (task / "stat").read_text().rpartition(") ")[2][0] != "T":
                    os.sched_yield()
            yield
        finally:
            os.kill(self.frontd, signal.SIGCONT)


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    started = Node(tmp_path_factory.mktemp("node"))
    os.environ["RAILGUN_SERVER"] = started.address
    yield started
    started.adminctl("down")


@pytest.fixture
def client(node: Node) -> Iterator[railgun.Client]:
    with railgun.connect(node.address, timeout=WAIT) as connected:
        yield connected


@pytest.fixture
def stream(client: railgun.Client) -> railgun.Stream:
    return client.ensure_stream("s" + os.urandom(6).hex())


class Program:
    """A Python program that has `client` and `stream`, and has not closed them."""

    def __init__(self, stream: str, code: str) -> None:
        head = (f"import os, sys, railgun\nWAIT = {WAIT}\nclient = railgun.connect(timeout=WAIT)\n"
                f"stream = client.stream({stream!r})\n")
        self.process = subprocess.Popen(
            [sys.executable, "-uB", "-c", head + textwrap.dedent(code)], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.default_int_handler))

    def line(self) -> str:
        assert self.process.stdout
        limit = threading.Timer(WAIT / 2, self.process.kill)
        limit.start()
        line = str(self.process.stdout.readline().strip())
        limit.cancel()
        return line

    def go_on(self) -> None:
        print(file=self.process.stdin, flush=True)

    def interrupt(self) -> None:
        """Sends Ctrl-C when the main thread waits."""
        while Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(") ")[2][0] != "S":
            os.sched_yield()
        self.process.send_signal(signal.SIGINT)

    def end(self) -> tuple[int, str, str]:
        output, errors = self.process.communicate(timeout=WAIT / 2)
        return self.process.returncode, output.strip(), errors


Start = Callable[[str], Program]


@pytest.fixture
def start(stream: railgun.Stream) -> Iterator[Start]:
    programs: list[Program] = []

    def start_one(code: str) -> Program:
        programs.append(Program(stream.name, code))
        return programs[-1]
    yield start_one
    for program in programs:
        with program.process:
            program.process.kill()
