"""traffic: publishers and consumers that work during maintenance (law 2).

They use HTTP on any node, and repeat a request until it is answered. Record N has N as its payload
and its ID, so it must get offset N. The group has strict order.
"""

import json
import threading
from collections.abc import Callable, Iterator, Set
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from random import Random
from typing import Any

from .nodes import Node
from .verdict import NotYet, Refused, eventually, expect, require
from .world import World

PAUSE_S = 0.1  # between two requests of a client
STREAM: dict[str, object] = {"dedup": {"mode": "required", "window": "30d"}}
GROUP = {"mode": "exclusive", "order": "strict", "on_crash": "ignore", "backoff_ms": [0]}
# The errors that clients get while their stream is being recreated, or is at another site.
ABSENT = {"NOT_FOUND", "ENSURE_FIRST", "STREAM_DELETED", "STREAM_CHANGED", "READ_ONLY"}


class Flow:
    """One stream with its publisher and its consumer."""

    def __init__(self, name: str, home: list[Node]) -> None:
        self.name, self.path = name, f"streams/{name}"
        self.group = f"{self.path}/groups/workers"
        self.with_group = {*home}
        self.publishes = True
        self.lock = threading.Lock()  # for `publishes` and `sent`
        self.sent = self.stored = self.delivered = self.finished = 0  # the highest offsets
        self.held: list[Any] = []
        self.obstacle = ""  # the last one

    def publish(self, node: Node) -> None:
        with self.lock:
            if self.publishes:
                self.sent = self.stored + 1
        if self.sent > self.stored:
            text = str(self.sent)
            answer = node.request("POST", f"{self.path}/records", text, Idempotency_Key=text)
            offset = json.loads(answer)["offset"]
            require(offset == self.sent, f"record {text} of {self.name} got offset {offset}")
            self.stored = offset

    def fetch(self, node: Node) -> None:
        if node not in self.with_group:  # a fetch would give a mirror's copy a group of its own
            node.request("GET", self.group)
            self.with_group.add(node)
        answer = node.request("POST", f"{self.group}/fetch?limit=10&wait=100ms&lease=2s")
        self.held, least, most = json.loads(answer)["messages"], self.finished, self.delivered
        for message in self.held:
            offset, payload = message["offset"], message["payload"]
            what = f"message {offset} of {self.name}"
            require(payload == str(offset), f"{what} is {payload}")
            require(offset > self.finished, f"{what} comes again after its acknowledgement")
            require(least < offset <= most + 1, f"{what} comes after message {most}")
            least = most = offset
        self.delivered = max(self.delivered, most)

    def consume(self, node: Node) -> None:
        if not self.held:
            self.fetch(node)
            return
        body = json.dumps({"receipts": [message["receipt"] for message in self.held]})
        try:
            node.request("POST", f"{self.group}/ack", body)
            self.finished = self.held[-1]["offset"]
        except Refused as refusal:
            if refusal.error != "STALE_DELIVERY":
                raise
        self.held = []

    def has_finished(self, offset: int) -> None:
        counts = f"{self.stored} are stored, {self.finished} of {offset} are finished"
        expect(
            min(self.stored, self.finished) >= offset,
            f"the clients of {self.name} stand still: {counts}. {self.obstacle}",
        )


class Traffic:
    def __init__(self, world: World, allowed: Set[str]) -> None:
        self.world, self.allowed, self.home = world, allowed, world.nodes
        self.flows: list[Flow] = []
        self.clients: list[Future[None]] = []
        self.ends = threading.Event()

    def work(self, flow: Flow, step: Callable[[Node], None], dice: Random) -> None:
        while not self.ends.wait(PAUSE_S):
            try:
                step(dice.choice(self.home + self.world.nodes))
            except (NotYet, Refused) as reason:
                if isinstance(reason, Refused) and reason.error not in self.allowed:
                    raise
                flow.obstacle = str(reason)

    def wait(self, more: int) -> None:
        """Wait until the consumers have finished all that was sent, and so many further records."""
        goals = [(flow, flow.sent + more) for flow in self.flows]

        def check() -> None:
            for client in self.clients:
                if client.done():
                    client.result()
            for flow, goal in goals:
                flow.has_finished(goal)

        eventually(check)

    def let_publish(self, publishes: bool) -> None:
        for flow in self.flows:
            with flow.lock:
                flow.publishes = publishes

    @contextmanager
    def resting(self) -> Iterator[None]:
        self.let_publish(False)
        self.wait(0)
        yield
        self.let_publish(True)

    def judge(self) -> None:
        self.wait(1)
        self.let_publish(False)
        self.wait(0)
        for flow in self.flows:
            records = self.world.node.get(f"{flow.path}/records")
            found = [(record["offset"], record["payload"]) for record in records]
            wanted = [(at, str(at)) for at in range(1, flow.stored + 1)]
            require(found == wanted, f"{flow.name} differs in {sorted({*found} ^ {*wanted})[:5]}")


@contextmanager
def flowing(world: World, replicas: dict[str, int], allowed: Set[str]) -> Iterator[None]:
    """Create these streams, and work on them. Temporary errors are always allowed."""
    traffic, outer = Traffic(world, allowed), (world.clients_rest, world.wait_for_clients)
    for name, count in replicas.items():
        traffic.flows.append(flow := Flow(name, world.nodes))
        world.node.ensure(flow.path, dict(STREAM, replicas=count))
        world.node.ensure(flow.group, GROUP)
    with ThreadPoolExecutor(2 * len(replicas)) as pool:
        try:
            world.clients_rest, world.wait_for_clients = traffic.resting, traffic.wait
            for flow in traffic.flows:
                for step in flow.publish, flow.consume:
                    dice = Random(world.dice.random())
                    traffic.clients.append(pool.submit(traffic.work, flow, step, dice))
            traffic.wait(1)
            yield
            traffic.judge()
        finally:
            world.clients_rest, world.wait_for_clients = outer
            traffic.ends.set()
    for client in traffic.clients:
        client.result()
