"""What the HTTP cases share: a connection that sends any bytes, and adminctl for the node."""
import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

SECONDS = 120  # the deadline of each wait
LINES = {"Content-Type": "application/x-ndjson"}
EVENTS = {"Accept": "text/event-stream"}
RECORDS = "/v1/streams/orders/records"
Headers = dict[str, str]


def ctl(*words: str, folder: str = "", check: bool = True) -> Any:
    """Run adminctl, and return its JSON; for several lines of JSON, their text."""
    command = [os.environ["ADMINCTL"], "--dir", folder or os.environ["NODE"], "-o", "json", *words]
    text = subprocess.run(command, check=check, stdout=subprocess.PIPE, text=True).stdout
    try:
        return json.loads(text)
    except ValueError:
        return text


def bearer(user: str, *words: str) -> Headers:
    """Add a user."""
    token = re.search(r"rgt1\.[\w-]+", json.dumps(ctl("user", "add", user, *words)))
    assert token is not None
    return {"Authorization": f"Bearer {token[0]}"}


def pid_of(daemon: str, folder: str = "") -> int:
    daemons = ctl("status", folder=folder, check=False)["daemons"]  # it may be degraded
    return next(int(each["pid"]) for each in daemons if each["daemon"] == daemon)


def wait_for(fact: Callable[[], object]) -> None:
    end = time.monotonic() + SECONDS
    while not fact():
        if time.monotonic() > end:
            raise TimeoutError("the fact never held")
        time.sleep(0.02)


def lines_of(count: int, first: int = 1, size: int = 1) -> bytes:
    return b"".join(b'{"payload": "%0*d"}\n' % (size, n) for n in range(first, first + count))


@dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def json(self, status: int = 200) -> Any:
        assert self.status == status, self
        return json.loads(self.body)

    def records(self) -> list[Any]:
        assert self.status == 200, self
        return [json.loads(line) for line in self.body.splitlines()]

    def payloads(self) -> list[str]:
        return [record["payload"] for record in self.records()]

    def problem(self, status: int, error: str) -> Any:
        found = self.json(status)
        assert self.headers["Content-Type"] == "application/problem+json"
        assert found["error"] == error and found["detail"] and found["remedy"], found
        return found


class Wire:
    """One connection to the client port."""

    def __init__(self, folder: str = "", host: str = "127.0.0.1",
                 tls: ssl.SSLContext | None = None, port: int = 0, source: str = "") -> None:
        file = Path(folder or os.environ["NODE"], "run/frontd-0.port")
        self.socket = socket.create_connection((host, port or int(file.read_text("ascii"))),
                                               SECONDS, (source, 0) if source else None)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.input = self.socket.makefile("rb")

    def send(self, data: bytes) -> "Wire":
        self.socket.sendall(data)
        return self

    def begin(self, method: str, path: str, headers: Headers | None = None,
              body: bytes | None = None) -> "Wire":
        length = {} if body is None else {"Content-Length": str(len(body))}
        fields = {"Host": "localhost"} | length | (headers or {})
        head = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
        return self.send(f"{method} {path} HTTP/1.1\r\n{head}\r\n".encode() + (body or b""))

    def send_chunk(self, data: bytes) -> "Wire":
        return self.send(b"%x\r\n%b\r\n" % (len(data), data))

    def head(self) -> Response:
        line = self.input.readline()
        assert line.startswith(b"HTTP/1.1 "), line
        return Response(int(line.split()[1]), http.client.parse_headers(self.input), b"")

    def chunk(self) -> bytes:
        """Raises EOFError if the response breaks off."""
        line = self.input.readline()
        if not line:
            raise EOFError
        return self.input.read(int(line, 16) + 2)[:-2]

    def response(self) -> Response:
        found = self.head()
        if found.headers["Transfer-Encoding"] == "chunked":
            found.body = b"".join(iter(self.chunk, b""))
        elif found.status != 204:
            found.body = self.input.read(int(found.headers.get("Content-Length", -1)))
        return found

    def ask(self, method: str, path: str, headers: Headers | None = None,
            body: bytes | None = None) -> Response:
        return self.begin(method, path, headers, body).response()

    def follow(self, path: str, headers: Headers | None = None) -> "Wire":
        found = self.begin("GET", path, EVENTS | (headers or {})).head()
        assert found.headers.get_content_type() == "text/event-stream", found
        return self

    def until(self, text: str) -> str:
        """Read chunks up to the one with this text."""
        seen = ""
        while text not in seen:
            chunk = self.chunk()
            assert chunk, seen
            seen += chunk.decode()
        return seen

    def is_closed(self) -> bool:
        return self.input.read(1) == b""

    def close(self) -> None:
        self.input.close()
        self.socket.close()


def ask(method: str, path: str, headers: Headers | None = None,
        body: bytes | None = None) -> Response:
    """Send one request on a new connection."""
    return Wire().ask(method, path, headers, body)
