"""cluster: the nodes of the trials. It puts the leaders where a trial's name says they are."""

import os
import re
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

import crashes
from laws import nodes
from laws.verdict import Refused, eventually, expect, tolerating

from .frames import Fields, Link
from .injector import Injector

DAEMONS = {"frontd-0": "frontd", "frontd-15": "gateway", "logd-0": "logd", "raftd-0": "raftd"}


class Layout(NamedTuple):
    """Nodes have the letters a, b and c. The client uses node a."""

    name: str
    size: int
    streams_at: str  # the node that leads all streams
    catalog_at: str  # the node that leads the catalogue
    replicas: int


FAR = Layout("far", 3, "b", "c", 3)
NEAR = Layout("near", 3, "a", "a", 3)
SINGLE = Layout("single", 3, "b", "c", 1)
LONE = Layout("lone", 1, "a", "a", 1)


class Machine(nodes.Machine):
    """Its daemons load the injector. Their intervals and timeouts are the defaults."""

    def __init__(self, folder: Path, programs: Path, library: Path) -> None:
        super().__init__(folder, programs, library)
        self.subject = None
        self.injector = Injector(folder / "injector")
        timing = re.compile("_INTERVAL|_TIMEOUTS_CATALOG|_MAX_LAG")
        self.env = {key: value for key, value in self.env.items() if not timing.search(key)}
        self.env["INJECTOR"] = str(folder / "injector")
        self.env["RAILGUN_FRONTD_AWAKE"] = "0"  # busy-waiting only costs time here


class Node(nodes.Node):
    own_link: Link | None = None

    def connect(self, client: str = "order") -> Link:
        return Link(self.dir / "run/clients-0.sock", client)

    def ask(self, frame: str, **fields: Any) -> Fields:
        """Send a request of Railgun's own protocol, on a connection that stays open."""
        if self.own_link is None or not self.own_link.is_open:
            self.own_link = self.connect()
        return self.own_link.ask(frame, **fields)

    def describe(self, kind: str, name: str, group: str = "") -> Fields:
        """Return the information about a stream, a group or an exchange; empty if it is absent."""
        with tolerating("NOT_FOUND", "STREAM_DELETED"):
            answer = self.ask("describe", kind=kind.upper(), name=name, group=group)
            return dict(answer[kind])
        return {}

    def daemons(self) -> dict[str, int]:
        """Return the process IDs of the daemons whose messages get faults."""
        found = {}
        for pid in self.pids():
            with suppress(OSError):
                words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
                instance = words[words.index("--instance") + 1] if "--instance" in words else "0"
                if name := DAEMONS.get(f"{Path(words[0]).name}-{instance}"):
                    found[name] = pid
        return found

    @contextmanager
    def unsupervised(self) -> Iterator[None]:
        """Meanwhile, nobody restarts a daemon that hangs."""
        supervisor = int((self.dir / "lock").read_text())
        os.kill(supervisor, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(supervisor, signal.SIGCONT)


class Cluster:
    """`named` has the nodes by their letters, and `pids` the daemons, such as "logd.b"."""

    def __init__(self, machine: Machine, size: int) -> None:
        self.injector = machine.injector
        self.nodes = [Node(machine, number + 1) for number in range(size)]
        self.named: dict[str, Node] = {}
        self.pids: dict[str, int] = {}

    def start(self) -> None:
        first, *others = self.nodes
        first.up()
        for node in others:
            node.up("--join", eventually(lambda: first.run("cluster", "token")).strip())
        eventually(lambda: first.run("cluster", "status", "--wait"))
        if others:
            settings = {"balance": False}
            eventually(lambda: first.ask("cluster", op="SET", settings=settings))

    def stop(self) -> None:
        for node in self.nodes:
            node.kill()

    def crash_reports(self) -> str:
        return "".join(crashes.reports_in(node.dir / "log", "*.log") for node in self.nodes)

    def name_nodes(self, layout: Layout) -> None:
        """Give the catalogue's leader its letter. Raise NotYet unless all nodes agree about it."""
        leaders = {self.catalog_leader(node) for node in self.nodes} if layout.size > 1 else {1}
        expect(len(leaders) == 1 and 0 not in leaders, "the catalogue has no leader")
        others = [node for node in self.nodes if node.number not in leaders]
        self.named = {
            letter: self.nodes[min(leaders) - 1] if letter == layout.catalog_at else others.pop(0)
            for letter in "abc"[: layout.size]
        }
        self.find_daemons()

    def find_daemons(self) -> None:
        self.pids = {
            f"{daemon}.{letter}": pid
            for letter, node in self.named.items()
            for daemon, pid in node.daemons().items()
        }
        expect(len(self.pids) == len(DAEMONS) * len(self.nodes), "a daemon is missing")

    @staticmethod
    def catalog_leader(asked: Node) -> int:
        listed = asked.ask("cluster", op="STATUS")["nodes"]
        return next((int(node["node"]) for node in listed if node.get("leads_catalog")), 0)

    def streams(self) -> list[Fields]:
        """Return the information about all streams of the default namespace."""
        node = self.named["a"]
        names = [item["name"] for item in node.ask("list", kind="STREAM")["items"]]
        return [info for name in names if (info := node.describe("stream", name))]

    def hand_over(self, link: Link, stream: Fields, to: Node) -> int:
        """Ask for another leader of a stream. Return the number of the request."""
        op = "STEP_DOWN" if len(stream["nodes"]) > 1 else "MOVE_STREAM"
        fields = {"log_group": stream["log_group"], "term": stream.get("term", 0)}
        return link.send("cluster", op=op, nodes=to.number, **fields)

    def place_streams(self, layout: Layout) -> None:
        """Wait until the layout's node leads all streams."""
        leader = self.named[layout.streams_at]
        asked: set[tuple[int, int]] = set()

        def attempt() -> None:
            astray = [each for each in self.streams() if each.get("leader") != leader.number]
            for stream in astray:
                turn = stream["log_group"], stream.get("term", 0)
                is_placed = len(stream["nodes"]) == stream["spec"].get("replicas", 1)
                if is_placed and turn not in asked and (link := self.named["a"].own_link):
                    with tolerating("NOT_FOUND"):
                        link.answer(self.hand_over(link, stream, leader))
                    asked.add(turn)
            expect(not astray, f"leaders stay elsewhere: {[each['name'] for each in astray]}")

        if layout.size > 1:
            eventually(attempt)

    def delete_streams(self, word: str) -> None:
        """Delete the streams whose names contain the word. They would slow later trials."""
        node = self.named["a"]
        for is_deleted in False, True:
            for item in node.ask("list", kind="STREAM", deleted=is_deleted)["items"]:
                if word in item["name"]:
                    with suppress(Refused):  # such as a partition that went with its topic
                        fields = {"name": item["name"], "stream_id": item["stream_id"]}
                        node.ask("delete", kind="STREAM", now=True, allow_data_loss=True, **fields)
