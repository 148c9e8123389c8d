"""Wraps `adminctl up --temporary`, which does all the work, also the cleaning."""

from __future__ import annotations

import json
import os
import subprocess
import threading
from contextlib import suppress
from pathlib import Path
from typing import Any

from ._program import Error, adminctl_path


class _Process:
    """The running command. It answers each line of input with one line of JSON."""

    def __init__(self, *options: str) -> None:
        self.program = adminctl_path()
        self._owner = os.getpid()
        self._lock = threading.Lock()
        # In a session of its own, it outlives a Ctrl-C that only enters a debugger.
        self._child = subprocess.Popen(
            [self.program, "up", "--temporary", *options],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,
        )
        self.addresses = self.ask("")

    def ask(self, line: str) -> dict[str, Any]:
        assert self._child.stdin and self._child.stdout and self._child.stderr
        with self._lock:
            if self._child.stdin.closed:
                raise Error("the nodes have been closed")
            try:
                with suppress(BrokenPipeError):  # then there is no answer
                    self._child.stdin.write(line.encode())
                answer = self._child.stdout.readline()
                if not answer:
                    reason = self._child.stderr.read().decode(errors="replace").strip()
                    raise Error(reason or "adminctl has ended")
                return dict(json.loads(answer))
            except BaseException:
                self.close()
                raise

    def close(self) -> None:
        assert self._child.stdin
        if os.getpid() == self._owner and not self._child.stdin.closed:
            self._child.terminate()  # a forked child may keep the pipe open
            self._child.communicate()


class Member:
    """One node. Its addresses are "127.0.0.1:PORT", and stay the same after a restart."""

    def __init__(self, process: _Process, fields: dict[str, Any]) -> None:
        self._process = process
        self.number: int = fields["node"]  # as adminctl shows it; the first is 1
        self.address: str = fields["address"]
        self.kafka: str = fields.get("kafka", "")
        self.nats: str = fields.get("nats", "")
        self.amqp: str = fields.get("amqp", "")
        self.amqp_url = f"amqp://guest:guest@{self.amqp}/%2F" if self.amqp else ""
        self.amqp_monitor: str = fields.get("amqp_monitor", "")
        self.http: str = fields["http"]  # with "http://"
        self.dir = Path(fields["dir"])
        self.is_killed = False

    def adminctl(self, *words: str, input: str = "") -> str:
        """Run a command on this node, and return its output. Raise Error if it fails."""
        done = subprocess.run(
            [self._process.program, "--dir", str(self.dir), *words],
            env={key: text for key, text in os.environ.items() if not key.startswith("RAILGUN_")},
            input=input,
            capture_output=True,
            encoding="utf-8",
            errors="surrogateescape",
            check=False,
        )
        if done.returncode != 0:
            raise Error(f"exit code {done.returncode}: {(done.stderr or done.stdout).strip()}")
        return done.stdout

    def kill(self) -> None:
        """End all its processes with SIGKILL. Its data stay."""
        self._process.ask(f"kill {self.number}\n")
        self.is_killed = True

    def start(self) -> None:
        """Start it again. If a majority of the nodes runs then, wait until they serve."""
        self._process.ask(f"start {self.number}\n")
        self.is_killed = False


class Node(Member):
    """Starts a single node, and waits until it serves. `options` go to `adminctl up`."""

    def __init__(self, *options: str) -> None:
        process = _Process(*options)
        super().__init__(process, process.addresses["nodes"][0])

    def close(self) -> None:
        """End the node, and delete its data."""
        self._process.close()

    def __enter__(self) -> Node:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Cluster:
    """Starts three nodes. `address`, `kafka`, `nats` and `amqp` list all of them, with commas."""

    def __init__(self, *options: str) -> None:
        self._process = _Process("--nodes", "3", *options)
        fields = self._process.addresses
        self.nodes = [Member(self._process, node) for node in fields["nodes"]]
        self.address: str = fields["address"]
        self.kafka: str = fields.get("kafka", "")
        self.nats: str = fields.get("nats", "")
        self.amqp: str = fields.get("amqp", "")

    def _running(self) -> Member:
        return min(self.nodes, key=lambda node: node.is_killed)

    @property
    def http(self) -> str:
        """The URL of a node that runs."""
        return self._running().http

    @property
    def amqp_url(self) -> str:
        """The AMQP URL of a node that runs."""
        return self._running().amqp_url

    def adminctl(self, *words: str, input: str = "") -> str:
        """Run a command on a node that runs, and return its output. Raise Error if it fails."""
        return self._running().adminctl(*words, input=input)

    def close(self) -> None:
        """End the nodes, and delete their data."""
        self._process.close()

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
