"""jetstream_peer: a plain JetStream client whose every call waits for its answer, and nats-server.

Its messages can be compared between servers.
"""

import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from uuid import uuid4

from gateway_node import HERE, PATIENCE, Skipped, run, wait_for

SECOND = 10**9
NATS_SERVER = os.environ.get("NATS_SERVER", "/usr/sbin/nats-server")


def recent_server() -> str:
    """Return the program that `make beside-nats` compares with."""
    code = "import peer_programs; print(peer_programs.nats_server())"
    env = {"PYTHONPATH": str(HERE.parents[1] / "bench")}
    program = os.environ.get("NATS_SERVER") or run(sys.executable, "-Bc", code, env=env).strip()
    if int(run(program, "--version").split(".")[1]) < 15:
        raise Skipped("it needs nats-server 2.15")
    return program


@contextmanager
def nats_server(*more: str, program: str = NATS_SERVER, is_gentle: bool = False) -> Iterator[str]:
    """Run Debian's nats-server on a free port, and give its address. A gentle end saves all."""
    with tempfile.TemporaryDirectory(prefix="rg-") as folder:
        options = ["-js", "-sd", folder, "-a", "127.0.0.1", "-p", "-1", "--ports_file_dir", folder]
        with subprocess.Popen([program, *options, *more], stderr=subprocess.DEVNULL) as server:
            try:
                wait_for(lambda: any(file.read_text() for file in Path(folder).glob("*.ports")))
                ports = json.loads(next(Path(folder).glob("*.ports")).read_text())
                yield ports["nats"][0].partition("://")[2]
            finally:
                server.send_signal(signal.SIGINT if is_gentle else signal.SIGKILL)


@dataclass(order=True)
class Message:
    """What the server has sent. Two are equal if they are the same attempt at the same record."""

    seq: int
    attempt: int
    subject: str
    headers: str
    payload: str
    sid: str = field(compare=False, repr=False)
    reply: str = field(compare=False, repr=False)

    @property
    def delivery(self) -> int:
        """Return the consumer sequence."""
        return int(self.reply.split(".")[6])

    @property
    def pending(self) -> int:
        return int(self.reply.split(".")[8])

    @property
    def status(self) -> str:
        """Return a code such as "404", or "" for an ordinary message."""
        return self.headers.partition("\r\n")[0][9:12]


class Peer:
    """It uses its newest connection. `others` has the messages that no call has waited for."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.others: list[Message] = []
        self.serial = 0
        self.sockets: list[socket.socket] = []
        self.connect()

    def connect(self) -> None:
        host, port = self.address.split(":")
        self.socket = socket.create_connection((host, int(port)), PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sockets.append(self.socket)
        self.file = self.socket.makefile("rb")
        self.file.readline()
        self.send('CONNECT {"verbose":false,"headers":true,"no_responders":true,"protocol":1}')
        self.inbox = f"_INBOX.{uuid4().hex}"
        self.send(f"SUB {self.inbox}.* inbox")

    def close(self) -> None:
        """Return when the server has noticed the end of all connections."""
        self.file.close()
        while self.sockets:
            with self.sockets.pop() as each:
                each.shutdown(socket.SHUT_WR)
                while each.recv(4096):
                    pass

    def send(self, line: str) -> None:
        self.socket.sendall(f"{line}\r\n".encode())

    def receive(self, sid: str) -> Message:
        """Wait for a message of this subscription."""
        while True:
            kind, *words = self.file.readline().decode().split()
            assert kind != "-ERR", words
            if kind == "PING":
                self.send("PONG")
            if kind not in ("MSG", "HMSG"):
                continue
            text = self.file.read(int(words.pop()) + 2).decode()[:-2]
            size = int(words.pop()) if kind == "HMSG" else 0
            reply = words[2] if len(words) > 2 else ""
            attempt, seq = map(int, reply.split(".")[4:6]) if ".ACK." in reply else (0, 0)
            message = Message(seq, attempt, words[0], text[:size], text[size:], words[1], reply)
            if message.sid == sid:
                return message
            self.others.append(message)

    def request(self, subject: str, payload: str, headers: str = "") -> Message:
        """Return the first answer. `headers` are whole lines."""
        self.serial += 1
        block = f"NATS/1.0\r\n{headers}\r\n" if headers else ""
        sizes = f"{len(block)} {len(block + payload)}"
        self.send(f"HPUB {subject} {self.inbox}.{self.serial} {sizes}\r\n{block}{payload}")
        while True:  # nats-server may send a status for a pull request that is complete
            answer = self.receive("inbox")
            if answer.reply or answer.subject == f"{self.inbox}.{self.serial}":
                return answer

    def api(self, subject: str, body: object = None) -> Any:
        text = json.dumps(body) if body else ""
        return json.loads(self.request(f"$JS.API.{subject}", text).payload)

    def pull(self, consumer: str, batch: int, **options: object) -> list[Message]:
        """Return the messages of one pull request. `consumer` is STREAM.NAME."""
        body = json.dumps({"batch": batch, **options})
        messages = [self.request(f"$JS.API.CONSUMER.MSG.NEXT.{consumer}", body)]
        while len(messages) < batch and not messages[-1].status:
            messages.append(self.receive("inbox"))
        assert messages[-1].status in ("", "404", "408"), messages[-1]
        if "no_wait" in options and messages[0].status == "408":  # the machine is too busy
            return self.pull(consumer, batch, **options)
        return [message for message in messages if not message.status]

    def watch(self, stream: str, subject: str, policy: str, **more: int) -> tuple[str, int]:
        """Create an ordered push consumer. Return its inbox and its pending count."""
        inbox = f"_INBOX.{uuid4().hex}"
        config: dict[str, object] = {"deliver_subject": inbox, "filter_subject": subject}
        config |= {"deliver_policy": policy, "ack_policy": "none", "flow_control": True}
        config |= {"idle_heartbeat": 3600 * SECOND, "inactive_threshold": 3600 * SECOND, **more}
        info = self.api(f"CONSUMER.CREATE.{stream}", {"stream_name": stream, "config": config})
        return inbox, info["num_pending"]

    def listing(self, inbox: str) -> list[Message]:
        """Return the messages of such a consumer, up to the pending count 0."""
        self.send(f"SUB {inbox} {inbox[-16:]}")
        messages = [self.receive(inbox[-16:])]
        while messages[-1].pending != 0:
            messages.append(self.receive(inbox[-16:]))
        self.send(f"UNSUB {inbox[-16:]}")
        return messages

    def answer(self, message: Message, word: str) -> str:
        """Acknowledge a message in any way. Return the status of the confirmation."""
        return self.request(message.reply, word).status
