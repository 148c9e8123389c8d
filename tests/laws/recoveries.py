"""recoveries: each way back brings all that its copy has promised (law 7). A new one joins WAYS.

A copy promises the messages that were accepted before `store ship`, `mirror verify` or a backup
began. Then the server moves them on, and the copying is cut. A drawn limit may be in force.
"""

import os
import shutil
import signal
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from . import limits, maintenance
from .disasters import fail, maybe, put_back, start
from .gateways import amqp
from .ledger import Ledger, Promises, give_chance
from .maintenance import succeed
from .nodes import Node
from .queues import RELAY
from .routes import DELAY_S, MOVING, UNUSED_S
from .verdict import Law, NotYet, Refused, eventually, expect, require, tolerating
from .world import DAY_S, World

PERISHABLE = "perishable.queue", "perishable.stream"  # their records expire, if a hold lets them
HOLD_S = 2 * DAY_S
ALARM_S = 3 * DELAY_S
LIMITS = ["disk", "bytes"]


def delete_user(node: Node) -> None:
    with tolerating("NOT_FOUND"):  # an attempt without an answer may have deleted it
        node.insist("user", "delete", "leaver", "--yes", "leaver")


class Recovery:
    def __init__(self, world: World) -> None:
        self.world, self.ledger = world, Ledger(world)
        self.lift: limits.Lift | None = None
        self.limits: dict[str, limits.Lift] = {}  # all that were ever in force
        self.token = ""  # of the user who is deleted
        self.is_user_deleted = False

    # --- before the disaster ---

    def begin(self) -> None:
        world, node = self.world, self.world.node

        def add_queue() -> None:
            with amqp(node) as channel:
                arguments = {"x-message-ttl": UNUSED_S * 1000}
                channel.queue_declare(PERISHABLE[0], durable=True, arguments=arguments)

        node.insist("cluster", "set", "balance=off")
        limits.add_probe(world)
        eventually(add_queue)
        node.ensure(f"streams/{PERISHABLE[1]}", {"max_age_ms": UNUSED_S * 1000})
        for name in PERISHABLE:
            node.insist("pub", name, "fresh")
        server = node.insist("user", "add", "leaver", "--role", "read")["server"]
        self.token = server.split("/")[2].split("@")[0]
        eventually(partial(self.log_in, node))
        self.ledger.add_some(3, 6, 12, 12)
        self.live()

    def live(self) -> None:
        self.ledger.send()
        if maybe(self.world):
            self.ledger.work()
            self.ledger.wait_for_programs()
            self.ledger.send(3)

    def go_on(self) -> None:
        """An older catalogue knows nothing of this."""
        self.ledger.add_some(1, 3, 6)
        self.live()
        delete_user(self.world.node)
        self.is_user_deleted = True

    def ship(self) -> Promises:
        promises = self.ledger.promises()
        self.operate("store", "ship", "--wait")
        return promises

    def move(self) -> None:
        """Make the server move messages: workers reject or commit them, and delays end."""
        world, ledger = self.world, self.ledger
        for step in world.dice.choice(["w", "t", "wt", "wt", "wt", "wtw"]):
            if step == "w":
                ledger.work(route for route in ledger.routes if route.server_moves)
                ledger.let_run()
            else:
                ledger.skip(DELAY_S + 60)
                self.settle()

    def settle(self) -> None:
        """Give the moves that have begun a chance to end."""
        seen: list[object] = []

        def is_still() -> bool:
            seen.append([stream.get("next_offset") for stream in self.world.node.get("streams")])
            return seen[-10:] == seen[-1:] * 10

        give_chance(is_still)

    def silence(self, daemon: str) -> None:
        """On a drawn part of the nodes, this daemon copies nothing any more."""
        nodes, dice = self.world.nodes, self.world.dice
        for node in dice.sample(nodes, dice.randrange(1, len(nodes))) if nodes[1:] else []:
            self.world.machine.remark(f"{daemon} of node {node.number} ends")
            node.hold(daemon)
            for pid in node.pids(daemon):
                os.kill(pid, signal.SIGKILL)

    def lose(self, nodes: list[Node], promises: Promises) -> None:
        fail(self.world, nodes)
        for node in nodes:
            node.release("tierd")
        self.ledger.keep_only(promises)

    def cut_uploads(self) -> None:
        """Messages move while only some nodes upload. Then all nodes fail."""
        world = self.world
        self.ledger.add(world.dice.sample(MOVING, 6))
        self.ledger.send(5)
        if maybe(world, 0.3):  # a stream with over 1 MB of new records is uploaded on its own
            large = world.dice.choice(self.ledger.routes)
            large.body_bytes = limits.LARGE_BYTES
            self.ledger.offer(30, [large])
            self.ledger.wait_for_programs()
        self.maybe_limit()
        promises = self.ship()
        self.silence("tierd")
        self.move()
        objects, more = {*world.store.rglob("*")}, world.dice.choice([1, 3, 9])
        give_chance(lambda: len({*world.store.rglob("*")} - objects) >= more)
        self.lose(world.nodes, promises)

    # --- limits ---

    def maybe_limit(self) -> None:
        if not self.lift and maybe(self.world, 0.4):
            limit = self.world.dice.choice(LIMITS)
            self.lift = self.limits[limit] = limits.LIMITS[limit](self.world)

    def end_limit(self) -> None:
        lift, self.lift = self.lift, None
        if lift:
            lift()

    def operate(self, *words: object, node: Node | None = None) -> None:
        """At a limit, a command may wait or fail. Then the operator makes room."""
        node = node or self.world.node
        if self.lift:
            with ThreadPoolExecutor(1) as pool:
                attempt = pool.submit(node.adminctl, *words)
                give_chance(attempt.done)
                if not attempt.done() or attempt.exception():
                    self.end_limit()
                with suppress(Refused, NotYet):
                    attempt.result()
                    return
        succeed(node, *words)

    # --- the hold ---

    def log_in(self, node: Node) -> None:
        node.request("GET", "streams", Authorization=f"Bearer {self.token}")

    def check_user(self) -> None:
        for node in self.world.nodes if self.is_user_deleted else []:
            with suppress(Refused, NotYet):
                self.log_in(node)
                require(False, f"a deleted user logs in at node {node.number}")

    def perishables(self) -> list[str]:
        """Return those that can be read, and have their record."""
        found = []
        for name in PERISHABLE:
            with suppress(Refused, NotYet):
                found += [name] * bool(self.world.node.run("--timeout", "1s", "read", name))
        return found

    def on_hold(self, publishes: bool = True) -> None:
        """The operator is slow, and programs return early."""
        world = self.world
        with world.checking(Law.KEPT, "on hold", "user"):
            self.check_user()
        if publishes and maybe(world):
            self.ledger.offer()
            self.ledger.let_run(1)
        if maybe(world):
            with world.checking(Law.KEPT, "on hold", "expiry"):
                before = self.perishables()
                self.ledger.skip(HOLD_S)
                self.settle()
                for name in before:
                    records = world.node.get(f"streams/{name}/records")
                    require(records, f"the record of {name} has expired")

    def repair(self, is_lone: bool = False) -> None:
        self.on_hold()
        self.operate("stream", "repair", "--all", "--accept-loss")
        if not is_lone:  # or the repair has ended the hold
            self.on_hold()
        self.operate("cluster", "resume")
        if self.world.setup.has_store:
            self.operate("store", "take-over", "--yes")

    def restore(self) -> None:
        """In a new cluster. It must end with 0, because no object was lost."""
        self.world.found_cluster()
        self.world.node.insist("restore", "--from", f"dir:{self.world.store}", "--key", "key")

    def finish(self) -> None:
        self.ledger.work()
        self.ledger.let_run(1)
        self.end_limit()
        if "bytes" in self.limits:  # the store's catalogue may have brought the quota back
            self.limits["bytes"]()
        self.ledger.demand_all()
        self.check_user()
        self.ledger.send(2)
        self.ledger.demand_all()
        self.world.wait_until_healthy()


@contextmanager
def all_paused(nodes: list[Node]) -> Iterator[None]:
    if nodes:
        with nodes[0].paused(), all_paused(nodes[1:]):
            yield
    else:
        yield


def snapshots(world: World) -> dict[Node, Path]:
    world.machine.remark("snapshots of all disks")
    with all_paused(world.nodes):
        return {node: node.copy_disk() for node in world.nodes}


# --- the ways back ---


def majority_is_lost(way: Recovery) -> None:
    """With a store, the node that is left may lag."""
    world = way.world
    left, *lost = world.dice.sample(world.nodes, 3)
    if world.setup.has_store:
        world.machine.remark(f"node {left.number} stops")
        left.run("down")
        world.nodes = lost
        way.go_on()
        way.cut_uploads()
        left.up()
    else:
        way.go_on()
        way.maybe_limit()
        way.move()
        way.settle()
        promises = way.ledger.promises()
        maintenance.verify(world)
        way.lose(world.nodes, promises)
        left.up()
    world.nodes = [left]
    numbers = ",".join(str(node.number) for node in lost)
    way.operate("cluster", "recover", "--lost", numbers, "--accept-loss")
    way.repair()
    world.ailments = {"replica_missing"}


def snapshots_return(way: Recovery) -> None:
    world = way.world
    promises, copies = way.ledger.promises(), snapshots(world)
    if world.setup.has_store:
        way.go_on()
        way.cut_uploads()
    else:
        way.lose(world.nodes, promises)
    if "disk" in way.limits:  # a quota cannot be lifted while no node runs
        way.end_limit()
    for node, copy in copies.items():
        put_back(node, copy)
    start(world.nodes)
    if len(world.nodes) > 1:
        way.operate("cluster", "recover", "--accept-loss")
    way.repair(is_lone=len(world.nodes) == 1)


def disks_are_lost(way: Recovery) -> None:
    """The catalogue stays, and the streams come from the store."""
    way.cut_uploads()
    for node in way.world.nodes:
        shutil.rmtree(node.disk / "logd")
    start(way.world.nodes)
    way.operate("stream", "repair", "--all", "--accept-loss")


def cluster_is_lost(way: Recovery) -> None:
    way.go_on()
    way.cut_uploads()
    way.restore()
    way.maybe_limit()
    way.on_hold()
    way.operate("stream", "verify", "--all")
    way.operate("store", "take-over", "--yes")


def take_over(way: Recovery, *url: str) -> None:
    """It takes what the store has. Only if this cluster has other records, it may refuse."""
    world, ledger = way.world, way.ledger
    promises, has_diverged = ledger.promises(), maybe(world, 0.3)
    if has_diverged:
        ledger.offer()
        ledger.let_run(1)
    try:
        world.node.insist("store", "take-over", *url, "--yes")
    except Refused:
        if not has_diverged:
            raise
    else:
        if maybe(world):
            return
        ledger.send(2)
        promises = way.ship()
    way.lose(world.nodes, promises)
    way.restore()
    way.operate("store", "take-over", "--yes")


def drill_becomes_real(way: Recovery) -> None:
    world, real = way.world, way.world.nodes
    way.settle()
    way.ship()
    way.restore()
    drill, world.nodes = world.nodes, real
    way.go_on()
    way.lose(real, way.ship())
    world.nodes = drill
    way.on_hold(publishes=False)
    take_over(way, f"dir:{world.store}")


def expect_hold(node: Node) -> None:
    reasons = {each["kind"] for each in node.get("cluster")["health"]["reasons"]}
    expect("on_hold" in reasons, "the old copy is not on hold")


def unmarked_snapshots_return(way: Recovery) -> None:
    """Nobody runs `node restored`. The cluster finds out by itself, and spares the store."""
    world = way.world
    way.settle()
    way.ship()
    copies = snapshots(world)
    way.go_on()
    way.lose(world.nodes, way.ship())
    for node, copy in copies.items():
        node.replace_disk(copy, "logd", "raftd")
    start(world.nodes)
    if maybe(world, 0.7):
        for node in world.nodes:
            eventually(partial(expect_hold, node))
        way.on_hold(publishes=False)
    take_over(way)


def files_are_restored(way: Recovery) -> None:
    """The files are made and restored in drawn orders, and messages move between two of them."""
    world = way.world
    way.maybe_limit()
    promises, names = way.ledger.promises(), maintenance.own_names(world)
    world.dice.shuffle(names)
    pause = world.dice.choice(names)
    for name in names:
        if name == pause:
            way.move()
        way.operate("stream", "backup", name, f"{name}.tar")
    way.end_limit()
    way.lose(world.nodes, promises)
    world.found_cluster()
    world.dice.shuffle(names)
    names.sort(key=lambda name: (name != RELAY, not name.startswith("buried") or "first" in name))
    pause = world.dice.choice(names)
    for name in names:
        try:
            world.node.insist("stream", "restore", f"{name}.tar")
        except Refused as refusal:  # at a limit, a series gives way, or a backup is repeated
            if not way.limits or "messages may be lost" not in str(refusal):
                raise
            way.ledger.keep_only(dict.fromkeys(promises, set()))
        if name == pause:
            way.ledger.skip(DELAY_S + 60)
            way.settle()
    if RELAY in names:
        way.operate("group", "resume", RELAY, "relay")


def add_mirror(way: Recovery) -> list[Node]:
    """Return the nodes of the new site. The world stays at the old one."""
    world, east = way.world, way.world.nodes
    world.found_cluster()
    west, world.nodes = world.nodes, east
    maintenance.copy_all(east[0], west[0])
    return west


def sites_switch(way: Recovery) -> None:
    world, west = way.world, add_mirror(way)
    way.ledger.add_some(0, 3)
    way.live()
    way.maybe_limit()
    way.move()
    way.ledger.offer()
    way.ledger.work()
    way.operate("stream", "freeze", "#")
    if maybe(world):
        way.ledger.skip(HOLD_S)
    way.operate("mirror", "promote", "other", node=west[0])
    way.end_limit()
    world.nodes, east = west, world.nodes
    maintenance.give_up(world, east)


def return_lost_site(way: Recovery, east: list[Node]) -> None:
    """Its timers have been promoted, so they fire only at the other site."""
    world = way.world

    def has_fired(node: Node) -> bool:
        return bool(node.get("streams/alarm/records"))

    way.end_limit()
    start(east)
    give_chance(partial(has_fired, east[0]))
    way.ledger.skip(ALARM_S)
    eventually(lambda: expect(has_fired(world.node), "the timer does not fire"))
    give_chance(partial(has_fired, east[0]), 1)
    require(not has_fired(east[0]), "a timer has fired at both sites")


def site_is_lost(way: Recovery) -> None:
    """The copies may meet a limit of their own site."""
    world, east, west = way.world, way.world.nodes, add_mirror(way)
    world.node.ensure("streams/alarm", {"timers": True})
    world.node.insist("pub", "alarm", "ring", "--timer", "once", "--after", f"{ALARM_S}s")
    way.live()
    promises = way.ledger.promises()
    way.settle()
    succeed(west[0], "mirror", "verify", "other")
    world.nodes = west
    if maybe(world, 0.4):
        way.lift = limits.shrink_disks(world, limits.UNUSABLE_BYTES // 2)
    way.silence("pushd")
    world.nodes = east
    way.move()
    world.machine.skip(6)  # a copier reads the state of the groups every 5 s
    give_chance(lambda: False, world.dice.choice([0, 0.3, 1.5]))
    way.lose(east, promises)
    world.nodes = west
    for node in west:
        node.release("pushd")
    if maybe(world):
        way.ledger.skip(HOLD_S)
    way.operate("mirror", "promote", "other", "--accept-loss")
    if maybe(world):
        with world.checking(Law.KEPT, "the lost site returns", "alarm"):
            return_lost_site(way, east)
        fail(world, east)
    way.operate("mirror", "delete", "other", "--yes", "other")


# With the clusters from which a round draws: the number of nodes, and whether there is a store.
WITH_STORE, WITHOUT = [(1, True), (3, True)], [(1, False), (1, False), (3, False)]
WAYS: dict[str, tuple[Callable[[Recovery], None], list[tuple[int, bool]]]] = {
    "majority": (majority_is_lost, [(3, True), (3, False)]),
    "snapshot": (snapshots_return, [(1, True), (1, False), *WITH_STORE]),
    "repair": (disks_are_lost, [(3, True), (3, True), *WITH_STORE]),
    "restore": (cluster_is_lost, [(3, True), (3, True), *WITH_STORE]),
    "drill": (drill_becomes_real, [(1, True), *WITH_STORE]),
    "unmarked": (unmarked_snapshots_return, [(1, True), *WITH_STORE]),
    "files": (files_are_restored, WITHOUT),
    "switch": (sites_switch, WITHOUT),
    "site": (site_is_lost, [(3, False), *WITHOUT]),
}


def recover(name: str, world: World) -> None:
    with world.checking(Law.KEPT, name):
        way = Recovery(world)
        way.begin()
        if world.setup.has_store:
            maintenance.save_key(world)
        WAYS[name][0](way)
        way.finish()
