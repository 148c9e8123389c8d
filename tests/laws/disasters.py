"""disasters: the ways back of recover.md and backup.md (laws 2 and 5). A new one is a row of WAYS.

A wrong file or object often does harm only later. So life goes on after each way back.
"""

import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from . import maintenance, past
from .maintenance import stop, succeed
from .nodes import Node
from .past import Moment, undergo
from .rows import Settings
from .verdict import Law, eventually, expect
from .world import World

# Without these events, a catalogue differs from an older replica only in the streams' settings.
OF_THE_CATALOGUE = {"creation", "deletion", "any use"}
FROM_THE_STORE = "restore from the store", "repair from the store"
WITHOUT_A_NODE = {"node_down", "replica_missing", "replica_behind", "catalog_behind"}


def maybe(world: World, chance: float = 0.5) -> bool:
    return world.dice.random() < chance


def start(nodes: list[Node]) -> None:
    with ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(Node.up, nodes))


@contextmanager
def ailing(world: World, reasons: set[str], down: Node | None = None) -> Iterator[None]:
    nodes, world.ailments = world.nodes, reasons
    world.nodes = [node for node in nodes if node is not down]
    world.wait_until_healthy()
    yield
    world.nodes, world.ailments = nodes, set()


def fail(world: World, nodes: list[Node]) -> None:
    world.machine.remark(f"the nodes {[node.number for node in nodes]} fail")
    for node in nodes:
        node.kill()


def snapshot(world: World, node: Node) -> Path:
    world.machine.remark(f"a snapshot of node {node.number}")
    if maybe(world):
        with node.paused():
            return node.copy_disk()
    stop([node])
    copy = node.copy_disk()
    maintenance.start(world, [node])
    return copy


def put_back(node: Node, copy: Path) -> None:
    node.replace_disk(copy, "logd", "raftd")
    node.adminctl("node", "restored", node.dir)


def add_single(world: World, node: Node) -> None:
    """Give the node a stream that has no other replica."""
    past.add_stream(world, "single", {"replicas": 1})
    succeed(world.node, "stream", "move", "single", "--to", node.number)

    def check() -> None:
        replicas = world.node.get("streams/single")["replicas"]
        expect([each["node"] for each in replicas] == [node.number], f"not moved: {replicas}")

    eventually(check)


def go_by_until_the_disaster(world: World, uses_store: bool, but: set[str]) -> None:
    """An old disk can count on obsolete objects only for a day."""
    needs_objects = any(each.is_in_store for each in world.subjects.values()) and not uses_store
    past.go_by(world, but | ({"days", "deletion"} if needs_objects else set()))
    if world.setup.has_store and (maybe(world) or uses_store):
        maintenance.ship(world)
        if maybe(world, 0.3):
            past.write_last(world)


def repair(world: World, uses_store: bool, *words: object) -> None:
    options = ["--without-store"] * (world.setup.has_store and not uses_store)
    succeed(world.node, "stream", "repair", *words, "--accept-loss", *options)


def judge(world: World, uses_store: bool, moment: Moment) -> None:
    world.wait_until_healthy()
    (past.stay_or_go_back if uses_store else past.go_back)(world, moment)


def resume(world: World, uses_store: bool) -> None:
    """After the catalogue has gone back."""
    repair(world, uses_store, "--all")
    succeed(world.node, "cluster", "resume")
    if world.setup.has_store:
        succeed(world.node, "store", "take-over", "--yes")


# --- the ways back ---


def all_snapshots_return(world: World, uses_store: bool) -> None:
    """Some may be older than others. The operator may need a second attempt."""
    early = world.dice.sample(world.nodes, world.dice.randrange(len(world.nodes)))
    copies = {node: snapshot(world, node) for node in early}
    if early:
        past.write(world)
    moment = past.note_moment(world)
    copies |= {node: snapshot(world, node) for node in world.nodes if node not in early}
    for with_store in [False] * maybe(world, 0.25) + [uses_store and world.setup.has_store]:
        go_by_until_the_disaster(world, with_store, set())
        fail(world, world.nodes)
        for node, copy in copies.items():
            put_back(node, copy)
        world.machine.env.pop(maintenance.HISTORY_LOCAL, None)
        start(world.nodes)
        if len(world.nodes) > 1:
            succeed(world.dice.choice(world.nodes), "cluster", "recover", "--accept-loss")
        resume(world, with_store)
        judge(world, with_store, moment)


def one_snapshot_returns(world: World) -> None:
    """Only a stream without other replicas goes back."""
    node, uses_store = world.dice.choice(world.nodes), maybe(world) and world.setup.has_store
    add_single(world, node)
    past.write(world)
    moment, copy = past.note_moment(world), snapshot(world, node)
    go_by_until_the_disaster(world, uses_store, set())
    fail(world, [node])
    put_back(node, copy)
    node.up()
    repair(world, uses_store, "--all")
    judge(world, uses_store, world.subjects | {n: moment[n] for n in moment.keys() & {"single"}})


@contextmanager
def disk_is_away(world: World, node: Node) -> Iterator[None]:
    """The node is down. It has the stream `single`, which waits for the disk."""
    world.machine.remark(f"logd's disk of node {node.number} is not mounted")
    disk, single = node.copy_disk(), world.subjects.pop("single", None)
    shutil.rmtree(node.disk / "logd")
    world.ailments = {"no_stream_leader", "replica_missing"}
    yield
    world.machine.remark("the disk returns")
    world.ailments = set()
    stop([node])
    node.replace_disk(disk, "logd")
    maintenance.start(world, [node])
    world.subjects |= {"single": single} if single else {}
    maintenance.judge_after(world, "move")


def old_disk_returns(world: World) -> None:
    node = world.dice.choice(world.nodes)
    add_single(world, node)
    past.go_by(world)
    fail(world, [node])
    with disk_is_away(world, node):
        maintenance.start(world, [node])
        past.go_by(world, {"days", "eviction"})  # they wait for the upload of all streams


def lag(world: World, node: Node, uses_store: bool, but: set[str]) -> Moment:
    """The node misses what happens, and then the others fail. Return what it has."""
    moment = past.note_moment(world)
    world.machine.remark(f"node {node.number} stops")
    stop([node])
    with ailing(world, WITHOUT_A_NODE, node):
        go_by_until_the_disaster(world, uses_store, but)
        fail(world, world.nodes)
    return moment


def old_disk_returns_after_a_repair(world: World) -> None:
    """It has discarded records at offsets that were used again."""
    behind, lost, away = world.dice.sample(world.nodes, 3)
    uses_store = maybe(world, 0.3) and world.setup.has_store
    add_single(world, away)
    moment = past.with_present_settings(world, lag(world, behind, uses_store, OF_THE_CATALOGUE))
    shutil.rmtree(lost.disk / "logd")
    with disk_is_away(world, away):
        start(world.nodes)
        for name in sorted({*maintenance.names(world)} - {"single"}):
            repair(world, uses_store, name)
        judge(world, uses_store, moment)
        for _ in range(world.dice.choice([0, 1, 2, 2])):
            past.write(world)


def replicas_differ(world: World) -> None:
    """Two are snapshots, and one is lost. The operator may choose the older snapshot."""
    behind, lost, copied = world.dice.sample(world.nodes, 3)
    moment, copy = past.note_moment(world), snapshot(world, behind)
    go_by_until_the_disaster(world, False, OF_THE_CATALOGUE)
    present = past.note_moment(world)
    fail(world, world.nodes)
    shutil.rmtree(lost.disk / "logd")
    put_back(behind, copy)
    copied.adminctl("node", "restored", copied.disk / "logd")
    start(world.nodes)
    if maybe(world):
        for name in maintenance.names(world):
            repair(world, False, name, "--from", behind.number)
        judge(world, False, past.with_present_settings(world, moment))
    else:
        repair(world, False, "--all")
        judge(world, False, present)


def most_nodes_are_lost(world: World) -> None:
    """The one that is left lags."""
    left, *lost = world.dice.sample(world.nodes, 3)
    moment = lag(world, left, world.setup.has_store, set())
    world.nodes = [left]
    left.up()
    numbers = ",".join(str(node.number) for node in lost)
    succeed(left, "cluster", "recover", "--lost", numbers, "--accept-loss")
    resume(world, world.setup.has_store)
    for number in 4, 5:
        world.nodes = [*world.nodes, Node(world.machine, number)]
        world.join(world.nodes[-1])
    judge(world, world.setup.has_store, moment)


def chunks_are_damaged(world: World) -> None:
    """The store or another replica has the records, so `verify` must pass again."""
    past.go_by(world, {"eviction"})
    undergo(world, "sealing")
    if world.setup.has_store:
        maintenance.ship(world)
    stop([node := world.dice.choice(world.nodes)])
    share = world.dice.random()
    for file in node.disk.glob("logd/chunks/*.rgc"):
        maintenance.flip_a_bit(world, file, share)
    node.up()
    if maybe(world):  # readers find it first
        maintenance.judge_after(world, "eviction")
    maintenance.verify(world)
    world.wait_until_healthy()
    maintenance.judge_after(world, "eviction")


def objects_are_damaged(world: World) -> None:
    """The disks have the records, so they are uploaded again."""
    past.go_by(world, {"eviction", "deletion"})
    maintenance.ship(world)
    stop(world.nodes)
    share, are_lost = world.dice.random(), maybe(world)
    for file in sorted(world.store.glob("s/**/*.rgc"))[::2]:
        maintenance.flip_a_bit(world, file, share)
        if are_lost:
            file.unlink()
    start(world.nodes)
    succeed(world.node, "store", "check")
    maintenance.verify(world)


# With the clusters from which a round draws: the number of nodes, and whether there is a store.
ALONE, THREE = [(1, True)], [(3, True), (3, False)]
WAYS: dict[str, tuple[Callable[[World], None], list[tuple[int, bool]]]] = {
    "stale-disk": (old_disk_returns_after_a_repair, THREE),
    "old-disk": (old_disk_returns, THREE),
    "replicas": (replicas_differ, THREE),
    "majority": (most_nodes_are_lost, THREE),
    "one-snapshot": (one_snapshot_returns, THREE),
    "snapshots": (partial(all_snapshots_return, uses_store=True), 6 * ALONE + [(1, False), *THREE]),
    "undo": (partial(all_snapshots_return, uses_store=False), 6 * ALONE + [(3, True)]),
    "chunks": (chunks_are_damaged, 4 * ALONE + THREE),
    "objects": (objects_are_damaged, 6 * ALONE + [(3, True)]),
}


# --- before and after ---


def read_each_replica(world: World) -> None:
    def lead(node: Node) -> None:
        for name in world.subjects.keys() - {"single"}:
            replicas = world.node.get(f"streams/{name}")["replicas"]
            leaders = [each["node"] for each in replicas if each["leads"]]
            expect(leaders == [node.number], f"node {node.number} does not lead {name}")

    for node in world.nodes if len(world.nodes) > 1 else []:
        others = [other.number for other in world.nodes if other is not node]
        world.machine.remark(f"node {node.number} leads")
        with world.quietly():
            for number in others:
                succeed(world.node, "node", "drain", number, "--force")
            eventually(partial(lead, node))
            with ailing(world, {"node_drained"}):
                world.judge_all(Law.MAINTENANCE, "new leader")
            for number in others:
                world.node.insist("node", "undrain", number)


def lose_all_disks(world: World) -> None:
    """Unlike in maintenance, nobody asks for an upload of the newest records."""
    maintenance.save_key(world)
    maintenance.ship(world)
    past.write_last(world)
    fail(world, world.nodes)
    world.machine.remark(kind := world.dice.choice(FROM_THE_STORE))
    if kind == "restore from the store":
        maintenance.restore_in_new_cluster(world)
    else:
        for node in world.nodes:
            shutil.rmtree(node.disk / "logd")
        start(world.nodes)
        maintenance.repair_all(world)
    world.wait_until_healthy()
    maintenance.judge_after(world, kind)


def go_on(world: World) -> None:
    """Checks also mend what they find, so they are often left for the end."""
    has_store = world.setup.has_store
    if maybe(world, 0.3):
        maintenance.verify(world)
    if maybe(world, 0.2) and has_store:
        lose_all_disks(world)
    for step in world.dice.sample(["write", world.dice.choice(["restart", "crash"])], 2):
        if step == "write":
            past.write(world)
        else:
            undergo(world, step)
    read_each_replica(world)
    if maybe(world, 0.3):
        past.age(world)
    maintenance.perform(world, kind := "eviction" if has_store else "sealing")
    past.let_files_rest(world)
    maintenance.judge_after(world, kind)
    maintenance.verify(world)
    if has_store:
        lose_all_disks(world)
    else:
        undergo(world, "restore from a file")
    past.write(world)
    maintenance.verify(world)
    if has_store:
        succeed(world.node, "store", "check")


def survive(way: str, draws: dict[str, Settings], world: World) -> None:
    with world.checking(Law.MAINTENANCE, "before the disaster"):
        world.node.insist("cluster", "set", "balance=off")
        past.begin(world, draws)
        if maybe(world):
            undergo(world, "sealing")
        elif maybe(world) and world.setup.has_store and way != "objects":
            undergo(world, world.dice.choice(["eviction", *FROM_THE_STORE]))
            past.write(world)
    with world.checking(Law.MAINTENANCE, way):
        WAYS[way][0](world)
    with world.checking(Law.MAINTENANCE, f"after {way}"):
        maintenance.visit_earlier_release(world)
        go_on(world)
