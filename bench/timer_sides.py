"""Sets timers in Railgun, and schedules in nats-server, for many_timers.py."""
import contextlib
import http.client
import json
import os
import random
import signal
import socket
import sys
import time
from datetime import datetime, timezone
from typing import Any

import plain_clients as plain
from our_server import Railgun
from peer_servers import Nats
from processes import START_SECONDS_MAX, output_of
from small_program import STREAM

Timers = list[tuple[str, float]]  # names, and due times in seconds since 1970


def payload() -> str:
    """100 bytes, which compress like those of a real job."""
    return (f'{{"job":"remind","cart":"{random.getrandbits(128):032x}",'
            f'"user":{random.randrange(10**8, 10**9)},"template":"left-a-cart"}}')


class OurTimers:
    protocol = "railgun"
    slowest = 200_000  # timers set a second, for which the benchmark leaves time

    def __init__(self, server: Railgun) -> None:
        self.server = server
        self.awaited = 0  # runs
        output_of([*server.ctl(), "stream", "ensure", STREAM])
        output_of([*server.ctl(), "stream", "ensure", "jobs", "--timers"])
        self.turn_to(0)

    def turn_to(self, node: int) -> None:
        self.port = self.server.port(node)
        self.web = http.client.HTTPConnection("127.0.0.1", self.port, plain.WAIT_SECONDS_MAX)
        self.server.cleanup.callback(self.web.close)

    def connect(self) -> plain.Link:
        self.link = plain.Native(self.port)
        return self.link

    def encode(self, timers: Timers) -> bytes:
        records = [{1: payload(), 3: name, 5: bytearray(int(due * 1e6).to_bytes(8, "little")),
                    12: {}} for name, due in timers]
        return plain.encode({plain.PUBLISH: {1: "jobs._timers", 2: {1: records}}})

    def send(self, batch: bytearray, number: int) -> None:
        head = plain.encode({2: number})
        size = (len(head) + len(batch)).to_bytes(4, "little")
        self.link.socket.sendall(size + head, socket.MSG_MORE)
        self.link.socket.sendall(batch)

    def await_answer(self, _count: int) -> None:
        self.link.receive(2)

    def fired(self) -> int:
        """0 if it is unknown."""
        try:
            self.web.request("GET", "/v1/streams/jobs/records?from=latest&limit=0")
            with self.web.getresponse() as answer:
                answer.read()
                return int(answer.getheader("Railgun-Next-Offset", "1")) - 1
        except OSError:  # an idle connection was closed
            self.web.close()
            return 0

    def longest_turn_ms(self) -> float:
        """Of the last one to two minutes."""
        lines = output_of([*self.server.ctl(), "status", "--counters"]).splitlines()
        return max(int(line.split()[-1]) for line in lines if "turn_processor_us" in line) / 1000

    def kill_leader(self, at: float) -> None:
        node = self.server.node_for("jobs._timers")
        status = json.loads(output_of([*self.server.ctl(node), "status", "-o", "json"]))
        with open(self.server.path("lock", node=node), encoding="ascii") as lock:
            supervisor = int(lock.read())
        self.turn_to((node + 1) % self.server.nodes)
        time.sleep(max(0, at - time.time()))
        for pid in supervisor, *(daemon["pid"] for daemon in status["daemons"]):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


class NatsSchedules:
    protocol = "nats"
    slowest = 35_000

    def __init__(self, server: Nats) -> None:
        self.server = server
        self.awaited = 0  # runs
        self.port = server.ports[0]
        self.published = 0
        self.insist(f"CREATE.{STREAM}", name=STREAM)
        made = self.insist("CREATE.jobs", name="jobs", subjects=["jobs.>"],
                           allow_msg_schedules=True, num_replicas=len(server.ports))
        if not made["config"].get("allow_msg_schedules"):
            sys.exit("this nats-server has no schedules")

    def ask(self, subject: str, **fields: object) -> Any:
        """None after an error, or without an answer."""
        with contextlib.closing(plain.Nats(self.port, f"api.{time.monotonic_ns()}")) as link:
            link.socket.settimeout(1)
            link.publish(f"$JS.API.STREAM.{subject}", json.dumps(fields), link.subject)
            with contextlib.suppress(TimeoutError):
                answer = json.loads(link.input.read(int(link.line(b"MSG").split()[-1])))
                return None if "error" in answer else answer
        return None

    def insist(self, subject: str, **fields: object) -> Any:
        end = time.monotonic() + START_SECONDS_MAX
        while not (answer := self.ask(subject, **fields)):
            if time.monotonic() > end:
                sys.exit(f"nats-server does not do {subject}")
            time.sleep(0.1)
        return answer

    def connect(self) -> plain.Link:
        self.link = plain.Nats(self.port, "answers.jobs")
        return self.link

    def encode(self, timers: Timers) -> bytes:
        """Only the last one is answered."""
        text = ""
        for name, due in timers:
            date = datetime.fromtimestamp(due, timezone.utc).isoformat(timespec="microseconds")
            head = (f"NATS/1.0\r\nNats-Schedule: @at {date}\r\n"
                    "Nats-Schedule-Target: jobs.due\r\n\r\n")
            reply = "answers.jobs" if name == timers[-1][0] else ""
            whole = head + payload()
            text += f"HPUB jobs.{name} {reply} {len(head)} {len(whole)}\r\n{whole}\r\n"
        return text.encode()

    def send(self, batch: bytearray, _number: int) -> None:
        self.link.socket.sendall(batch)

    def await_answer(self, count: int) -> None:
        self.link.receive()
        self.published += count

    def fired(self) -> int:
        """0 if it is unknown."""
        info = self.ask("INFO.jobs")
        return int(info["state"]["last_seq"]) - self.published if info else 0

    def kill_leader(self, at: float) -> None:
        node = int(self.insist("INFO.jobs")["cluster"]["leader"])
        self.port = self.server.ports[node - 1]
        time.sleep(max(0, at - time.time()))
        os.kill(self.server.pids[node], signal.SIGKILL)
