"""nats_link: a NATS client for tests of rights. A refusal is an answer like any other."""

import json
import socket
from uuid import uuid4

from gateway_node import PATIENCE


class Link:
    """`heard` has the errors and messages that no call has returned yet."""

    def __init__(self, address: str, password: str = "", user: str = "") -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        self.file.readline()
        self.heard: list[str] = []
        self.inbox = f"_INBOX.{uuid4().hex}"
        self.serial = 0
        login = {"user": user, "pass": password} if password else {}
        options = {"verbose": False, "headers": True, "no_responders": True, "pedantic": False}
        assert self.ask(f"CONNECT {json.dumps(options | login)}") == []

    def send(self, *lines: str) -> None:
        self.socket.sendall("".join(f"{line}\r\n" for line in lines).encode())

    def receive(self) -> str:
        """Wait for a line, or for a whole message."""
        while (line := self.file.readline().decode()).startswith(("PING", "INFO")):
            self.send("PONG")
        assert line, "the connection was closed"
        if line.startswith(("MSG", "HMSG")):
            line += self.file.read(int(line.split()[-1]) + 2).decode(errors="replace")
        return line.removesuffix("\r\n")

    def next(self) -> str:
        return self.heard.pop(0) if self.heard else self.receive()

    def ask(self, *lines: str) -> list[str]:
        """Send the lines and a PING. Return what comes before the PONG."""
        self.send(*lines, "PING")
        heard, self.heard = self.heard, []
        return [*heard, *iter(self.receive, "PONG")]

    def request(self, subject: str, body: object = "", header: str = "") -> str:
        """Return the first answer, or the error. A body that is no text is sent as JSON."""
        self.serial += 1
        reply, sid = f"{self.inbox}.{self.serial}", f"r{self.serial}"
        self.heard = self.ask(f"SUB {reply} {sid}", f"UNSUB {sid} 1")
        if self.heard and f'"{reply}"' in self.heard[-1]:
            return self.heard.pop()
        block = f"NATS/1.0\r\n{header}\r\n\r\n" if header else ""
        text = block + (body if isinstance(body, str) else json.dumps(body))
        self.send(f"HPUB {subject} {reply} {len(block)} {len(text.encode())}", text)
        while (answer := self.receive()).split()[2] != sid and "for Publish" not in answer:
            self.heard.append(answer)
        return answer

    def api(self, words: str, body: object = "") -> str:
        return self.request(f"$JS.API.{words}", body)

    def add_stream(self, name: str, *subjects: str, **config: object) -> str:
        return self.api(f"STREAM.CREATE.{name}", dict(config, name=name, subjects=subjects))

    def add_consumer(self, names: str, **config: object) -> str:
        """`names` is STREAM[.CONSUMER[.FILTER]]."""
        body = {"stream_name": names.split(".")[0], "config": dict(config, ack_policy="explicit")}
        return self.api(f"CONSUMER.CREATE.{names}", body)


def is_refusal(answer: str) -> bool:
    return answer.startswith("-ERR") or "no permission" in answer


def is_success(answer: str) -> bool:
    return not (answer.startswith("-ERR") or '"error"' in answer or "NATS/1.0 " in answer)
