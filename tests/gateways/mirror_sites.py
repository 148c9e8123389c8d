"""mirror_sites: what the tests of mirrors between two Railgun sites share."""

import json
import queue
import re
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from gateway_node import PATIENCE, Node


class Link:
    """A way to a port of this machine, which can be slow or cut."""

    def __init__(self, port: int) -> None:
        self.target = port
        self.delay = 0.0  # seconds, in each direction
        self.is_cut = False
        self.bytes = 0  # in both directions
        self.sockets: list[socket.socket] = []
        self.server = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.server.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            near, far = self.server.accept()[0], socket.socket()
            self.sockets += near, far
            if self.is_cut or far.connect_ex(("127.0.0.1", self.target)):
                near.close()
                far.close()
                continue
            for one, other in (near, far), (far, near):
                one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                wire: queue.Queue[tuple[float, bytes]] = queue.Queue(1000)
                threading.Thread(target=self.receive, args=(one, wire), daemon=True).start()
                threading.Thread(target=self.send, args=(other, wire), daemon=True).start()

    def receive(self, end: socket.socket, wire: queue.Queue[tuple[float, bytes]]) -> None:
        with suppress(OSError):
            while data := end.recv(1 << 20):
                self.bytes += len(data)
                wire.put((time.monotonic() + self.delay, data))
        wire.put((0, b""))

    def send(self, end: socket.socket, wire: queue.Queue[tuple[float, bytes]]) -> None:
        with suppress(OSError):
            for due, data in iter(wire.get, (0, b"")):
                if due > (now := time.monotonic()):
                    time.sleep(due - now)
                end.sendall(data)
            end.shutdown(socket.SHUT_RDWR)

    @contextmanager
    def cut(self) -> Iterator[None]:
        self.is_cut = True
        while self.sockets:
            with suppress(OSError):
                self.sockets.pop().shutdown(socket.SHUT_RDWR)
        yield
        self.is_cut = False


class Site:
    """A namespace of a node. Other sites read it through a link, with TLS and a token."""

    def __init__(self, node: Node, namespace: str) -> None:
        self.node = node
        self.namespace = namespace
        self.secret = self.do(f"user add {namespace} --role read").strip()
        self.link = Link(int(re.findall(r":(\d+)/\?ca=", self.secret)[0]))
        self.url = f"railgun://127.0.0.1:{self.link.port}"

    def do(self, words: str, stdin: str = "") -> str:
        """Run adminctl, which must succeed."""
        return self.node.adminctl("-N", self.namespace, *words.split(), stdin=stdin)

    def error(self, words: str, stdin: str = "") -> str:
        """Run adminctl. Return its error, or nothing if it succeeds."""
        command = self.node.command("-N", self.namespace, *words.split())
        done = subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=PATIENCE, check=False
        )
        return done.stderr if done.returncode else ""

    def ask(self, words: str) -> Any:
        return json.loads(self.do(f"{words} -o json"))

    def mirror(self, source: "Site") -> None:
        """Copy all streams of the other site, with the mirror m."""
        self.do(f"mirror ensure m --from {source.url} --secret-file -", source.secret)

    def wait(self, stream: str, **wanted: object) -> Any:
        """Return what `mirror info` shows of a copy, as soon as it has these values."""
        until = time.monotonic() + PATIENCE
        while True:
            info = self.ask("mirror info m")
            for copy in info["copies"]:
                if copy["stream"] == stream and wanted.items() <= copy.items():
                    return copy
            if time.monotonic() > until:
                raise TimeoutError(info)
            time.sleep(0.1)

    def records(self, stream: str) -> str:
        return self.do(f"read {stream} -o json")

    def switch_to(self, other: "Site") -> None:
        self.do("stream freeze #")
        other.do("mirror promote m")
