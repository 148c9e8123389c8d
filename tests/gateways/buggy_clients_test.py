"""Buggy clients of AMQP, NATS and Kafka: valid requests in odd orders, and abrupt disconnects.

No daemon may crash, each connection must still answer or be closed, and none may stay behind. The
test finds most with sanitizers. SEED draws the requests, and BUGGY_ROUNDS says how many there are.
"""

import json
import os
import re
import select
import socket
import struct
from collections import Counter
from contextlib import nullcontext, suppress
from random import Random
from typing import Any

import kafka_share_client as share
from amqp_wire import Wire, message, method
from gateway_node import PATIENCE, SEED, Node, main, wait_for
from kafka.protocol import admin, commit, fetch, group, metadata, produce  # type: ignore[import]
from kafka_wire_test import Client, batch
from nats_link import Link
from pika import frame  # type: ignore[import]
from pika.spec import Basic, Channel, Confirm, Exchange, Queue, Tx  # type: ignore[import]

ROUNDS = int(os.environ.get("BUGGY_ROUNDS") or 12)
CLIENTS, STEPS = 4, 150  # of a round


class Buggy:
    """A client that never waits for an answer. `seen` counts what shows that it got somewhere."""

    probe: bytes  # a request that is always answered
    probe_answer: bytes

    def __init__(self, link: socket.socket, dice: Random, seen: Counter[str]) -> None:
        self.socket, self.dice, self.seen = link, dice, seen
        self.input = self.all_input = b""

    def draw(self) -> bytes:
        raise NotImplementedError

    def take_input(self) -> None:
        raise NotImplementedError

    def pick(self, *choices: Any) -> Any:
        return self.dice.choice(choices)

    def flag(self) -> bool:
        return self.dice.random() < 0.25

    @property
    def is_open(self) -> bool:
        return self.socket.fileno() >= 0

    def close(self) -> None:
        if self.is_open and self.flag():
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.close()

    def send(self, data: bytes) -> None:
        with suppress(OSError):  # the next read finds that the server has closed the connection
            self.socket.sendall(data)

    def read(self, seconds: float) -> bool:
        """Return whether something has come within that time."""
        if not self.is_open or not select.select([self.socket], [], [], seconds)[0]:
            return False
        data = b""
        with suppress(ConnectionError):
            data = self.socket.recv(1 << 20)
        self.input, self.all_input = self.input + data, self.all_input + data
        if data:
            self.take_input()
        else:
            self.close()
        return True

    def step(self) -> None:
        request = self.draw()
        if self.dice.random() < 0.01:
            self.send(request[: self.dice.randrange(len(request))])
            self.close()
        else:
            self.send(request)
            self.read(self.pick(0, 0, 0.005))

    def check_that_it_answers(self) -> None:
        self.send(self.probe)
        while self.is_open and self.probe_answer not in self.all_input:
            if not self.read(PATIENCE):
                raise TimeoutError("the server neither answers nor closes the connection")


class Amqp(Buggy):
    probe, probe_answer = method(Channel.Open(), 9), method(Channel.OpenOk(), 9)

    def __init__(self, node: Node, dice: Random, seen: Counter[str]) -> None:
        wire = Wire(node)
        wire.call(Channel.Open(), 2)
        wire.file.close()
        super().__init__(wire.socket, dice, seen)
        self.tags = {1: [0], 2: [0]}  # of the deliveries, by channel

    def draw(self) -> bytes:
        channel, flag = self.pick(1, 2), self.flag
        queue, exchange = self.pick("q", "auto", "own", "dying"), self.pick("x", "amq.fanout")
        arguments = {"x-dead-letter-exchange": "x", "x-max-length": 2} if queue == "dying" else {}
        kind = {"auto_delete": queue == "auto", "exclusive": queue == "own", "arguments": arguments}
        declare = method(Queue.Declare(queue=queue, durable=True, nowait=flag(), **kind), channel)
        publish = message(queue, "x", self.pick("", "", exchange), channel)
        tag, consumer = self.pick(*self.tags[channel][-3:]), f"c{self.dice.randrange(99)}"
        chosen = self.pick(
            Queue.Bind(queue=queue, exchange=exchange, nowait=flag()),
            Queue.Unbind(queue=queue, exchange=exchange),
            Queue.Purge(queue=queue, nowait=flag()),
            Queue.Delete(queue=queue, if_unused=flag(), if_empty=flag(), nowait=flag()),
            Exchange.Declare(exchange="x", type="fanout", auto_delete=True, nowait=flag()),
            Exchange.Delete(exchange="x", if_unused=flag(), nowait=flag()),
            Basic.Qos(prefetch_count=self.pick(0, 1, 5), global_qos=flag()),
            *[Basic.Consume(queue=queue, consumer_tag=consumer, no_ack=flag())] * 2,
            Basic.Cancel(consumer_tag=consumer, nowait=flag()),
            *[Basic.Get(queue=queue, no_ack=flag())] * 2,
            Basic.Ack(delivery_tag=tag, multiple=tag == 0 or flag()),
            Basic.Nack(delivery_tag=tag, multiple=tag == 0 or flag(), requeue=flag()),
            Basic.Recover(requeue=True),
            self.pick(Confirm.Select(), Tx.Select(), Tx.Commit(), Tx.Rollback()),
        )
        before = declare * (not flag()) + publish * self.pick(0, 1, 3)
        return bytes(before + method(chosen, channel))

    def take_input(self) -> None:
        while (decoded := frame.decode_frame(self.input))[1] is not None:
            self.input = self.input[decoded[0] :]
            channel, got = decoded[1].channel_number, getattr(decoded[1], "method", None)
            if isinstance(got, (Basic.Deliver, Basic.GetOk)):
                self.seen["messages"] += 1
                self.tags[channel].append(got.delivery_tag)
            elif isinstance(got, Channel.Close):
                self.tags[channel] = [0]
                self.send(method(Channel.CloseOk(), channel) + method(Channel.Open(), channel))
            elif channel == 0 and hasattr(got, "reply_code"):
                self.close()


class Nats(Buggy):
    probe, probe_answer = b"PING\r\n", b"PONG\r\n"

    def __init__(self, node: Node, dice: Random, seen: Counter[str]) -> None:
        link = Link(node.address("nats"))
        link.send("SUB inbox.> 1")
        link.file.close()
        super().__init__(link.socket, dice, seen)
        self.replies = ["$JS.ACK.a.c.1.1.1.1.0"]

    def publish(self, subject: str, body: object = "", header: str = "") -> bytes:
        block = f"NATS/1.0\r\n{header}\r\n\r\n" if header else ""
        text = block + (body if isinstance(body, str) else json.dumps(body))
        reply = self.pick("inbox.a", "inbox.a", "inbox.b", "nobody", "")
        return f"HPUB {subject} {reply} {len(block)} {len(text)}\r\n{text}\r\n".encode()

    def draw(self) -> bytes:
        stream, consumer = self.pick("a", "b"), self.pick("c", "d")
        both, key = f"{stream}.{consumer}", f"{stream}.{self.pick(1, 2)}"
        config = {"name": stream, "subjects": [f"{stream}.*"], "max_msgs": self.pick(-1, 5)}
        config["allow_rollup_hdrs"] = stream == "a"
        config["retention"] = "limits" if stream == "a" else "interest"
        reader = {self.pick("name", "durable_name"): consumer, "ack_policy": "explicit"}
        reader |= {"deliver_subject": "inbox.push"} if consumer == "d" else {}
        pull = {"batch": self.pick(1, 9), "expires": 10 ** self.pick(6, 9), "no_wait": self.flag()}
        subject, body = self.pick(
            *[(f"STREAM.CREATE.{stream}", config)] * 3,
            (f"STREAM.UPDATE.{stream}", config),
            (f"STREAM.{self.pick('DELETE', 'INFO', 'PURGE')}.{stream}", ""),
            (f"STREAM.PURGE.{stream}", {"filter": key}),
            (f"STREAM.MSG.{self.pick('GET', 'DELETE')}.{stream}", {"seq": self.pick(1, 5, 20)}),
            *[(f"CONSUMER.CREATE.{both}", {"stream_name": stream, "config": reader})] * 3,
            (f"CONSUMER.{self.pick('DELETE', 'INFO', 'RESET', 'PAUSE')}.{both}", ""),
            (f"CONSUMER.LIST.{stream}", ""),
            *[(f"CONSUMER.MSG.NEXT.{both}", pull)] * 3,
        )
        header = self.pick("", "", "Nats-Msg-Id: 1", "Nats-Rollup: all", "Nats-Rollup: sub")
        verdict = self.pick("+ACK", "-NAK", "+WPI", "+TERM", "+NXT")
        other = self.pick(
            *[self.publish(key, "x", header)] * 4,
            *[self.publish(self.pick(*self.replies[-3:]), verdict)] * 2,
            self.pick(b"UNSUB 1\r\n", b"UNSUB 1 2\r\n", *[b"SUB inbox.> 1\r\n"] * 4),
        )
        return bytes(other + self.publish(f"$JS.API.{subject}", body))

    def take_input(self) -> None:
        found = re.findall(r"\$JS\.ACK\.\S+", self.input.decode(errors="replace"))
        self.seen["messages"] += len(found)
        self.replies += found
        self.input = b""


def kafka_request(key: int, version: int, body: bytes, number: int = 0) -> bytes:
    return struct.pack(">ihhih", len(body) + 10, key, version, number, -1) + body


class Kafka(Buggy):
    probe, probe_answer = kafka_request(18, 0, b"", 0x50524F42), b"PROB"

    def __init__(self, node: Node, dice: Random, seen: Counter[str]) -> None:
        client = Client(node)
        client.input.close()
        super().__init__(client.socket, dice, seen)
        self.member = -1, ""  # its generation and its ID

    def draw(self) -> bytes:
        topic, name, index = self.pick("t", "u"), self.pick("g", "h"), self.pick(0, 0, 1)
        records = batch(b"x", producer=self.pick(-1, -1, 7), sequence=self.pick(0, 1, 2))
        offset, member = self.pick(0, 0, 1, 9), self.pick(self.member, self.member, (-1, ""))
        if self.flag():
            return self.draw_flexible(topic, name, index)
        request = self.pick(
            admin.CreateTopicsRequest[0]([(topic, self.pick(1, 2), 1, [], [])], 0),
            admin.CreatePartitionsRequest[0]([(topic, (3, None))], 1000, False),
            admin.DeleteTopicsRequest[0]([topic], 1),
            admin.DeleteGroupsRequest[0]([name]),
            metadata.MetadataRequest[4]([topic], True),
            *[produce.ProduceRequest[7](None, -1, 1000, [(topic, [(index, records)])])] * 3,
            *[fetch.FetchRequest[4](-1, 5, 1, 999, 1, [(topic, [(index, offset, 999)])])] * 3,
            commit.OffsetCommitRequest[2](name, *member, -1, [(topic, [(index, offset, "")])]),
            commit.OffsetFetchRequest[1](name, [(topic, [index])]),
            group.JoinGroupRequest[1](name, 6000, 10, member[1], "c", [("p", b"")]),
            group.SyncGroupRequest[0](name, *member, []),
            group.HeartbeatRequest[0](name, *member),
            group.LeaveGroupRequest[0](name, member[1]),
        )
        key = request.API_KEY  # as the request's number, it shows how to decode the reply
        return kafka_request(key, request.API_VERSION, request.encode(), key)

    def draw_flexible(self, topic: str, name: str, index: int) -> bytes:
        who, parts = (self.pick("p", "q"), self.pick(0, 1000), self.pick(0, 1)), [(topic, [index])]
        key, version, form, fields = self.pick(
            (22, 2, "si", (who[0], 60_000)),
            (24, 3, (*"sqh", [("s", ["i"])]), (*who, parts)),
            (26, 3, "sqhb", (*who, self.flag())),
            (21, 2, ([("s", ["iq"])], "i"), ([(topic, [(index, -1)])], 1000)),
            (*share.FORMS["heartbeat"][:3], (name, "m" * 22, self.pick(0, 1, -1), None, [topic])),
            (*share.FORMS["seek"][:3], (name, [(topic, [(index, 0)])])),
            (*share.FORMS["set"][:3], ([(2, topic, [("retention.bytes", self.flag(), "9")])], 0)),
        )
        return kafka_request(key, version, b"\0" + share.encode(form, fields), key)

    def take_input(self) -> None:
        while 4 <= (end := 4 + int.from_bytes(self.input[:4], "big")) <= len(self.input):
            key, reply = int.from_bytes(self.input[4:8], "big"), self.input[8:end]
            self.input = self.input[end:]
            if key == fetch.FetchRequest[4].API_KEY:
                records = fetch.FetchResponse[4].decode(reply).topics[0][1][0][-1]
                self.seen["messages"] += bool(records)
            elif key == group.JoinGroupRequest[1].API_KEY:
                joined = group.JoinGroupResponse[1].decode(reply)
                self.member = joined.generation_id, joined.member_id


def play(node: Node, kind: type[Amqp] | type[Nats] | type[Kafka]) -> None:
    dice, seen = Random(f"{SEED} {kind.__name__}"), Counter[str]()
    for _ in range(ROUNDS):
        clients = [kind(node, dice, seen) for _ in range(CLIENTS)]
        for hanging in "", dice.choice(["", "logd", "raftd"]):
            with node.hang(hanging) if hanging else nullcontext():
                for client in dice.choices(clients, k=STEPS // 2):
                    if client.is_open:
                        client.step()
        for client in clients:
            if dice.random() < 0.5:
                client.check_that_it_answers()
            client.close()
    assert seen["messages"], "no client has got a message"
    wait_for(lambda: node.metric(f"{kind.__name__.lower()}_connections", "frontd-15") == 0)


def test_buggy_amqp_clients_harm_nobody(node: Node) -> None:
    play(node, Amqp)


def test_buggy_nats_clients_harm_nobody(node: Node) -> None:
    play(node, Nats)


def test_buggy_kafka_clients_harm_nobody(node: Node) -> None:
    play(node, Kafka)


if __name__ == "__main__":
    main(globals(), "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0")
