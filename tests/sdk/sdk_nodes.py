"""sdk_nodes: real nodes for the tests of the libraries. adminctl must be in PATH."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

import crashes  # noqa: E402

WAIT_SECONDS = 90
EXIT_UNAVAILABLE = 5
SMALL = {
    "RAILGUN_LOGD_JOURNAL_FILE_SIZE": "16M",
    "RAILGUN_LOGD_JOURNAL_RESERVE": "1M",
    "RAILGUN_RAFTD_JOURNAL_FILE_BYTES": "1M",
    "RAILGUN_RAFTD_JOURNAL_RESERVE": "1M",
    "RAILGUN_FRONTD_LISTEN_ADVERTISE": "127.0.0.1",
}


def wait_for(what: str, condition: Callable[[], object]) -> None:
    """Wait until a condition holds."""
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(0.02)


def send_signal(pids: list[int], number: int) -> None:
    """Send a signal to those of the processes that still run."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


class Node:
    """One node, as `adminctl up` runs it."""

    def __init__(self, folder: Path, number: int, has_nats: bool = False) -> None:
        self.folder = folder / f"node{number}"
        self.ports = ["--port", str(17470 + number), "--cluster-port", str(17500 + 100 * number)]
        self.address = f"127.0.0.1:{self.ports[1]}"
        self.nats_address = f"127.0.0.1:{14222 + number}"
        if has_nats:
            self.ports += ["--nats-port", str(14222 + number)]
        self.supervisor = 0

    def adminctl(self, *arguments: str) -> str:
        """Run a command for this node, and return its output."""
        command = ["adminctl", "--dir", str(self.folder), "--timeout", "60s", *arguments]
        return subprocess.check_output(command, text=True, env=os.environ | SMALL).strip()

    def ask(self, *arguments: str) -> Any:
        """Run a command, and return its output as JSON."""
        return json.loads(self.adminctl("--output", "json", *arguments))

    def status(self) -> Any:
        """Return the status, once all daemons are up. One that answers late counts as down."""
        deadline = time.monotonic() + WAIT_SECONDS
        while True:
            try:
                return self.ask("status")
            except subprocess.CalledProcessError as error:
                if error.returncode != EXIT_UNAVAILABLE:
                    raise
                if time.monotonic() > deadline:
                    raise TimeoutError(f"a daemon stays down: {error.output}") from None
            time.sleep(0.1)

    def start(self, *options: str) -> None:
        """Start the node, and wait until it is ready."""
        self.supervisor = self.ask("up", "--detach", *self.ports, *options)["pid"]

    def pids(self, daemon: str = "") -> list[int]:
        """Return the process of a daemon, or all processes with the supervisor first."""
        found = [] if daemon or not self.supervisor else [self.supervisor]
        with suppress(OSError):
            children = Path(f"/proc/{self.supervisor}/task/{self.supervisor}/children").read_text()
            for pid in children.split():
                with suppress(OSError):
                    if Path(f"/proc/{pid}/comm").read_text().startswith(daemon):
                        found.append(int(pid))
        return found

    def kill(self) -> None:
        """Kill all processes, and wait until they have ended."""
        send_signal(self.pids()[:1], signal.SIGSTOP)  # or it would start daemons again
        pids, self.supervisor = self.pids(), 0
        send_signal(pids, signal.SIGKILL)
        wait_for("the end of a node", lambda: all(map(has_ended, pids)))


def has_ended(pid: int) -> bool:
    """Has a process closed its files? It need not be reaped."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return True
    return "State:\tZ" in status and "Threads:\t1\n" in status


@contextmanager
def running(folder: Path, count: int, has_nats: bool = False) -> Iterator[list[Node]]:
    """Run a cluster of so many nodes."""
    nodes = [Node(folder, number, has_nats) for number in range(count)]
    try:
        nodes[0].start()
        for node in nodes[1:]:
            node.start("--join", nodes[0].adminctl("cluster", "token"))
        nodes[0].adminctl("cluster", "status", "--wait")
        yield nodes
    finally:
        for node in nodes:
            node.kill()
        reports = "".join(crashes.reports_in(node.folder) for node in nodes)
        assert not reports, reports
