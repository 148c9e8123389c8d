"""erasures: erased records leave no bytes, and all others stay (law 8). A new way joins WAYS.

A round brings marked records into every place, and proves that the scanner finds them there. It
erases some. As soon as the cluster says that it is done, no file may have their marks.
"""

import json
import os
import signal
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from . import gateways, maintenance, marked, scanner, traffic
from .disasters import WITHOUT_A_NODE, ailing
from .maintenance import HISTORY_LOCAL, succeed
from .marked import Customer
from .nodes import Node
from .scanner import Find, numbers_in
from .verdict import Broken, Law, Unsure, eventually, expect, require
from .views import Record, see_timers
from .world import DAY_S, World

ERASE_WITHIN = "20s"  # so rounds are 2 s apart
KILLS = 8
STREAMS = [*marked.STREAMS, marked.DEAD_LETTERS, marked.AMQP_QUEUE]
# Before the erasure, each of these places must have marks, inside these layers.
PLACES = {
    "journal": ["", "packed"],
    "spare": [""],
    "chunks": ["zstd", "packed"],
    "shared chunks": ["zstd"],
    "db": [""],
    "store/s": ["encrypted zstd", "encrypted packed"],
    "store/h": ["encrypted"],
    "store/r": ["encrypted zstd"],
    "mirror": ["", "zstd"],
}
Contents = dict[str, dict[object, Record]]  # records by their offsets, and timers by their names


class Erasure:
    def __init__(self, world: World) -> None:
        self.world = world
        self.writer = marked.Writer(world.dice, lambda: world.nodes)
        maintenance.save_key(world)
        self.store = scanner.StoreScanner(world.store, (world.machine.folder / "key").read_text())
        self.mirror = Node(world.machine, 1)
        self.before: Contents = {}

    @property
    def doomed(self) -> set[int]:
        return {each.number for each in self.writer.customers if each.fate != marked.STAYS}

    def scan(self) -> set[Find]:
        folders = [node.dir for node in [*self.world.nodes, self.mirror]]
        return eventually(self.store.scan) | scanner.scan_files(*folders)

    def place_of(self, file: Path) -> str:
        if file.is_relative_to(self.world.store):
            return f"store/{file.relative_to(self.world.store).parts[0]}"
        if file.is_relative_to(self.mirror.dir):
            return "mirror"
        if file.suffix == ".rgc":
            with suppress(FileNotFoundError):
                is_shared = len([*scanner.chunk_heads(file.read_bytes())]) > 1
                return "shared chunks" if is_shared else "chunks"
        return "spare" if file.name.startswith("spare") else file.parent.name

    # --- before ---

    def seal(self) -> None:
        files = [file for node in self.world.nodes for file in node.disk.glob("logd/journal/*.jnl")]

        def turn() -> None:
            self.writer.fill()
            expect(not any(file.exists() for file in files), "the journal keeps old files")

        eventually(turn)

    def write_into_the_store(self) -> None:
        """Leave some marks only in the store. Files with tables or last records stay."""
        world = self.world
        self.writer.write_plain()
        numbers = {each.number for each in self.writer.customers if each.stream == "plain"}
        self.seal()
        self.writer.write_plain()
        self.seal()
        maintenance.ship(world)
        world.machine.env[HISTORY_LOCAL] = "1"
        maintenance.restart(world)

        def check() -> None:
            finds = scanner.scan_files(*(node.disk / "logd/chunks" for node in world.nodes))
            expect(not numbers & {find.number for find in finds}, "the chunks are not evicted")

        eventually(check)
        del world.machine.env[HISTORY_LOCAL]
        maintenance.restart(world)

    def check_that_marks_are_found(self) -> None:
        finds, doomed = self.scan(), self.doomed
        places = {file: self.place_of(file) for file in {find.file for find in finds}}
        seen = [(places[f.file], {*f.layers}) for f in finds if f.number in doomed]
        seen += [("chunks", layers) for place, layers in seen if place == "shared chunks"]
        missing = [
            f"{place} {wanted}"
            for place, all_wanted in PLACES.items()
            for wanted in all_wanted
            if not any(at == place and layers >= {*wanted.split()} for at, layers in seen)
        ]
        expect(not missing, f"the scanner finds no marks in {missing}")
        lacking = doomed - self.writer.finished - {find.number for find in finds}
        expect(not lacking, f"the scanner does not find the customers {sorted(lacking)}")
        fields = {find.field for find in finds}
        expect(fields == {"key", "payload", "header", "id"}, f"it finds only the fields {fields}")

    def note_contents(self) -> None:
        """Later reads are compared with this one, which must have all customers."""
        self.before = read(self.world.node, STREAMS)
        wanted = {each.number for each in self.writer.customers} - self.writer.finished
        found = numbers_in(json.dumps(self.before))
        expect(found == wanted, f"the customers {sorted(found ^ wanted)} are not as written")
        jobs = self.world.node.get("streams/jobs/groups/workers")
        expect(not jobs["dying"], "dead letters are on their way")

    def prepare(self) -> None:
        world = self.world
        self.writer.declare()
        self.write_into_the_store()
        self.mirror.up()
        maintenance.copy_all(world.node, self.mirror)
        for node in world.node, self.mirror:
            node.insist("cluster", "set", f"erase_within={ERASE_WITHIN}")
        self.writer.write_all()  # into chunks on the disks
        self.seal()
        maintenance.ship(world)
        self.writer.write_all()  # into the journal
        eventually(self.note_contents)
        succeed(self.mirror, "mirror", "verify", "other")
        eventually(self.check_that_marks_are_found)

    # --- erasing ---

    def offsets_of(self, customer: Customer) -> list[object]:
        records = self.before[customer.stream]
        return [at for at in records if records[at].get("key") == customer.key]

    def shred(self) -> bool:
        """Return whether it is done. Otherwise the mirror's site shreds its copy itself."""
        command, is_done = "stream delete shredded --shred --yes shredded".split(), True
        try:
            self.world.node.adminctl(*command)
        except Unsure:
            is_done = False
        require("shredded" not in maintenance.names(self.world), "a shredded stream is listed")
        if is_done:
            self.check_files(marked.SHRED)
        else:
            self.mirror.adminctl(*command)
        return is_done

    def delete_through_jetstream(self) -> None:
        for each in self.writer.customers:
            for at in self.offsets_of(each) if each.fate == marked.JETSTREAM else []:
                gateways.jetstream_ask(self.world.node, "STREAM.MSG.DELETE.nats", {"seq": at})

    def commands(self) -> Iterator[list[object]]:
        """Yield the words after `stream erase`."""
        chosen: dict[tuple[str, str], list[Customer]] = defaultdict(list)
        for each in self.writer.customers:
            chosen[each.stream, each.fate].append(each)
        for (stream, fate), customers in chosen.items():
            if fate == marked.KEY:
                yield [stream, *(word for each in customers for word in ("--key", each.key))]
            elif fate == marked.KEY_FILE:
                keys = self.world.machine.folder / "keys-to-erase"
                keys.write_text("".join(f"{each.key}\n" for each in customers))
                yield [stream, "--keys-from", keys]
            elif fate == marked.FILTER:
                yield [stream, "--filter", f"{stream}.{fate}.#"]
            elif fate == marked.OFFSET:
                for at in [at for each in customers for at in self.offsets_of(each)]:
                    yield [stream, "--offsets", f"{at}-{at}"]
            elif fate == marked.ALL:
                yield [stream, "--all"]

    def erase(self, *words: object) -> None:
        self.writer.node.insist("stream", "erase", *words, "--yes", words[0])

    def erase_all(self, between: Callable[[], None] = lambda: None) -> None:
        self.delete_through_jetstream()
        for words in self.commands():
            self.erase(*words)
            between()
        self.check_records(self.world.node)  # they are unreadable at once

    def status(self) -> Record:
        with self.world.quietly():
            return dict(self.world.node.insist("erasure", "status"))

    def wait(self) -> None:
        succeed(self.world.node, "erasure", "status", "--wait")

    # --- afterwards ---

    def check_records(self, node: Node) -> None:
        names, doomed = [name for name in STREAMS if name != "shredded"], self.doomed
        for name, found in read(node, names).items():
            wanted = {
                at: record
                for at, record in self.before[name].items()
                if not numbers_in(json.dumps(record)) & doomed
            }
            wrong = [at for at in {*found, *wanted} if found.get(at) != wanted.get(at)]
            shown = [
                f"{at} is {'changed' if at in found and at in wanted else 'there'}"
                if at in found
                else f"{at} is lost"
                for at in wrong[:5]
            ]
            require(not wrong, f"in {name} of {node.dir.name}, {', '.join(shown)}")

    def check_files(self, only_fate: str = "") -> None:
        left = defaultdict[str, set[str]](set)
        for find in sorted(self.scan()):
            customer = self.writer.customers[find.number]
            if customer.fate != marked.STAYS and only_fate in ("", customer.fate):
                file = find.file.relative_to(self.world.machine.folder)
                where = " ".join([str(file), *find.layers])
                left[where].add(f"{customer.stream}/{customer.fate}/{find.field}")
        lines = [f"{where}: {' '.join(sorted(marks))}" for where, marks in left.items()]
        require(not left, "\n        ".join(["erased marks are left in", *lines[:30]]))

    def judge(self) -> None:
        self.check_files()
        self.check_records(self.world.node)
        maintenance.verify(self.world)
        self.world.wait_until_healthy()


def read(node: Node, names: list[str]) -> Contents:
    contents: Contents = {
        name: {record["offset"]: record for record in node.get(f"streams/{name}/records")}
        for name in names
    }
    contents["timers"] = {
        name: node.get(f"streams/jobs/timers/{name}")
        for name in eventually(partial(see_timers, node, "streams/jobs"))
    }
    return contents


# --- the ways: each erases, and returns when the cluster says that it is done ---


def while_idle(erasure: Erasure) -> None:
    """No client writes, and none waits."""

    def check() -> None:
        status = erasure.status()
        expect(status["state"] == "done", f"the erasure does not end: {status}")

    require(erasure.shred(), "shredding does not end")
    erasure.erase_all()
    eventually(check)


def with_kills(erasure: Erasure) -> None:
    world, dice = erasure.world, erasure.world.dice

    def kill(chance: float = 0.2) -> None:
        node, daemon = dice.choice(world.nodes), dice.choice(["logd", "logd", "raftd", "tierd"])
        if dice.random() < chance:
            time.sleep(dice.uniform(0, 2))
            world.machine.remark(f"{daemon} of node {node.number} is killed")
            for pid in node.pids(daemon):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)

    with traffic.flowing(world, {"flow": 3}, set()):
        erasure.shred()
        erasure.erase_all(kill)
        erasure.erase("flow", "--key", "absent")
        for _ in range(KILLS):
            kill(1)
        erasure.wait()
        erasure.check_files()


def without_a_node(erasure: Erasure) -> None:
    world = erasure.world
    absent = world.dice.choice(world.nodes[1:])

    def check() -> None:
        """The other nodes finish their work."""
        status = erasure.status()
        require(status["state"] != "done", f"the erasure is done without node {absent.number}")
        left = [(rest["node"], rest["place"]) for rest in status["left"]]
        expect(left == [(absent.number, "node")], f"left: {status}")

    absent.kill()
    with ailing(world, WITHOUT_A_NODE | {"erasure_overdue"}, absent):
        require(not erasure.shred(), "shredding succeeds while a node is down")
        erasure.erase_all()
        eventually(check)
        try:
            world.node.adminctl("erasure", "status", "--wait", "--timeout", "10s")
            raise Broken("`erasure status --wait` succeeds while a node is down")
        except Unsure as reason:
            require(f"node {absent.number}" in str(reason), f"the node is not named: {reason}")
    absent.up()
    erasure.wait()


def with_moves(erasure: Erasure) -> None:
    """Replicas move to a fourth node before the erasure. Others move during it."""
    world, numbers = erasure.world, {1, 2, 3, 4}
    world.nodes.append(Node(world.machine, 4))
    world.join(world.nodes[-1])
    homes: dict[str, list[int]] = {}

    def move(name: str, without: int) -> None:
        homes[name] = sorted(numbers - {without})
        succeed(world.node, "stream", "move", name, "--to", ",".join(map(str, homes[name])))

    def check() -> None:
        for name, nodes in homes.items():
            info = world.node.get(f"streams/{name}")
            found = sorted(each["node"] for each in info["replicas"])
            expect(found == nodes and not info["copying"], f"{name} is on the nodes {found}")

    for name in "plain", "table", "results":
        move(name, world.dice.choice([1, 2, 3]))
    eventually(check)
    erasure.shred()
    erasure.erase_all()
    for name in "plain", "jobs", marked.DEAD_LETTERS, "filler":
        time.sleep(world.dice.uniform(0, 2))
        move(name, world.dice.choice(homes.get(name, [1, 2, 3])))
    erasure.wait()
    erasure.check_files()
    eventually(check)


def before_a_switch(erasure: Erasure) -> None:
    """The mirror is promoted at once, and must still finish the erasure."""
    erasure.shred()
    erasure.erase_all()
    erasure.world.node.insist("stream", "freeze", "#")
    erasure.mirror.insist("mirror", "promote", "other")
    succeed(erasure.mirror, "erasure", "status", "--wait")
    erasure.wait()


WAYS: dict[str, Callable[[Erasure], None]] = {
    "idle": while_idle,
    "kills": with_kills,
    "down": without_a_node,
    "moves": with_moves,
    "switch": before_a_switch,
}


def play(way: str, world: World) -> None:
    with world.checking(Law.ERASED, "before the erasure"), world.quietly():
        world.node.insist("cluster", "set", "balance=off")
        erasure = Erasure(world)
        erasure.prepare()
    with world.checking(Law.ERASED, way):
        WAYS[way](erasure)
        erasure.judge()
        erasure.check_records(erasure.mirror)
    with world.checking(Law.ERASED, "restore from the store"):
        erasure.mirror.kill()
        maintenance.restore_from_store(world)
        erasure.check_records(world.node)  # that may download objects
        erasure.judge()


def outlast_an_outage(world: World) -> None:
    """The store does not answer for a day, just when the node sweeps its objects."""
    node = world.node
    # While this damaged object of another disk is there, the node repeats its sweep.
    now_us = int(world.machine.now_ms()) * 1000
    damaged = world.store / "r" / ("ab" * 16) / f"{now_us:016x}-{0:016x}.rgr"

    def check_disk() -> None:
        expect(node.metrics()["erase_rounds_total"] > 0, "the disk is not cleaned")

    with world.checking(Law.ERASED, "an outage of the store"):
        damaged.parent.mkdir(parents=True)
        damaged.write_text("damaged")
        node.insist("stream", "ensure", "people")
        node.insist("pub", "people", "record", "--key", "ann")
        node.insist("stream", "erase", "people", "--key", "ann", "--yes", "people")
        eventually(check_disk)
        with node.paused("tierd"):
            time.sleep(3)  # the next sweep begins
            world.machine.skip(DAY_S)
            time.sleep(1)
        time.sleep(3)  # the sweep fails
        damaged.unlink(missing_ok=True)
        world.machine.skip(120)  # more than a tenth of erase_within
        succeed(node, "erasure", "status", "--wait", "--timeout", "40s")
