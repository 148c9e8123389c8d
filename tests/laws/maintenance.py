"""maintenance: what operators and failures do (law 2). A new kind is a row of KINDS."""

import base64
import shutil
import time
from collections.abc import Callable, Set
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from random import Random

from . import topics, traffic, uses
from .compare import EXCEPTIONS, is_older, size_of
from .nodes import DAEMONS, Node
from .queues import RELAY
from .verdict import Law, NotYet, Refused, eventually, expect, require, tolerating
from .views import View
from .world import Setup, Subject, World

HISTORY_LOCAL = "RAILGUN_LOGD_HISTORY_LOCAL"
LATE_S = 3.0  # longer than a new logd or frontd waits for the catalogue


def names(world: World) -> list[str]:
    """Each name stands for one stream: the name of a topic would mean all its partitions."""
    listed = [stream["name"] for stream in world.node.get("streams")]
    return [f"{name}._p0" if name == topics.NAME else name for name in listed]


def own_names(world: World) -> list[str]:
    """Leave out the tables of timers, which come and go with their streams."""
    return [stream["name"] for stream in world.node.get("streams") if "timers_of" not in stream]


def succeed(node: Node, *words: object) -> None:
    """Repeat a command that fails while a node or the store is catching up."""

    def attempt() -> None:
        try:
            node.adminctl(*words)
        except Refused as refusal:
            raise NotYet(refusal) from None

    eventually(attempt)


def verify(world: World) -> None:
    succeed(world.node, "stream", "verify", "--all")


def delete(world: World, name: str) -> None:
    with tolerating("NOT_FOUND"):  # an attempt without an answer may have deleted it
        path = f"streams/{name}?now=true&all_partitions=true"
        eventually(partial(world.node.http, "DELETE", path))


def noise(size: int) -> str:
    """Return text that can hardly be compressed."""
    return base64.b64encode(Random().randbytes(size * 3 // 4)).decode()


def start(world: World, nodes: list[Node]) -> None:
    for node in nodes:
        node.up()
    world.wait_until_healthy()


def revive(world: World, nodes: list[Node]) -> None:
    """The daemons of these nodes return one by one, in a drawn order. One raftd is late."""
    late = world.dice.choice(nodes), "raftd"
    order = [(node, daemon) for node in nodes for daemon in DAEMONS]
    world.dice.shuffle(order)
    world.machine.remark(", ".join(f"{daemon} of {node.dir.name}" for node, daemon in order))
    for node, daemon in order:
        node.hold(daemon)
    with ThreadPoolExecutor(len(nodes)) as pool:
        starts = pool.map(Node.up, nodes)
        try:
            for node, daemon in order:
                time.sleep(LATE_S if (node, daemon) == late else traffic.PAUSE_S)  # for the clients
                node.release(daemon)
                eventually(lambda: expect(node.has_begun(daemon), f"{daemon} does not begin"))
        finally:
            for node, daemon in order:
                node.release(daemon)
        list(starts)
    world.wait_until_healthy()


def stop(nodes: list[Node]) -> None:
    for node in nodes:
        node.run("down")


def restart(world: World) -> None:
    stop(world.nodes)
    start(world, world.nodes)


def crash(world: World) -> None:
    for node in world.nodes:
        node.kill()
    revive(world, world.nodes)


def lose_database(world: World) -> None:
    stop(world.nodes)
    for node in world.nodes:
        shutil.rmtree(node.disk / "logd/db")
        shutil.rmtree(node.disk / "raftd/db")
    revive(world, world.nodes)


def change_leaders(world: World) -> None:
    for number in world.dice.sample([1, 2, 3], 2):
        succeed(world.node, "node", "drain", number)
        world.node.insist("node", "undrain", number)
        world.wait_until_healthy()


def move_to(world: World, first: int, among: Set[int] = frozenset({1, 2, 3})) -> None:
    for name in names(world):
        count = len(world.node.get(f"streams/{name}")["replicas"])
        nodes = [first, *(among - {first})][: 3 if count > 2 else 1]
        succeed(world.node, "stream", "move", name, "--to", ",".join(map(str, nodes)))
    for name in names(world):

        def check() -> None:
            info = world.node.get(f"streams/{name}")
            leaders = [each["node"] for each in info["replicas"] if each["leads"]]
            has_moved = leaders == [first] or len(info["replicas"]) == 3
            expect(
                has_moved and len(info["replicas"]) != 2 and not info["copying"],
                f"not moved: {info}",
            )

        eventually(check)


def lose_disks(world: World, nodes: list[Node]) -> None:
    stop(nodes)
    for node in nodes:
        shutil.rmtree(node.disk / "logd")
        node.up()


def move(world: World) -> None:
    """With three replicas on three nodes, only an empty disk makes a node copy a stream."""
    keeper, empty = world.dice.sample([1, 2, 3], 2)
    move_to(world, keeper)
    verify(world)
    lose_disks(world, [world.nodes[empty - 1]])
    verify(world)
    move_to(world, empty)


def move_within_machines(world: World) -> None:
    among = [world.dice.choice([number, number + 3]) for number in (1, 2, 3)]
    move_to(world, world.dice.choice(among), {*among})


def reboot_machines(world: World) -> None:
    """One machine is drained first, and another one fails."""
    drained, failed = world.dice.sample([1, 2, 3], 2)
    succeed(world.node, "node", "drain", "--machine", f"m{drained}")
    stop(world.nodes[drained - 1 :: 3])
    for node in world.nodes[drained - 1 :: 3]:
        node.up()
    world.node.insist("node", "undrain", "--machine", f"m{drained}")
    world.wait_until_healthy()
    for node in world.nodes[failed - 1 :: 3]:
        node.kill()
    revive(world, world.nodes[failed - 1 :: 3])


def check_replicas_are_apart(world: World) -> None:
    for name in names(world):
        nodes = [each["node"] for each in world.node.get(f"streams/{name}")["replicas"]]
        expect(len({node % 3 for node in nodes}) == len(nodes), f"{name} is on the nodes {nodes}")


def turn_journal(world: World, first: int = 0) -> None:
    """Publish to the stream `busy`, until none of the journal's present files is left.

    `first` is the index of its first node."""
    files = [sorted(node.disk.glob("logd/journal/*.jnl")) for node in world.nodes[first:][:3]]

    def turn() -> None:
        world.node.run("pub", "busy", stdin=f"{'x' * 60_000}\n" * 30)
        expect(
            not any(file.exists() for each in files for file in each), "the journal keeps old files"
        )

    eventually(turn)


def seal(world: World) -> None:
    world.node.ensure("streams/busy")
    if world.setup.has_machines:
        succeed(world.node, "stream", "move", "busy", "--to", "4,5,6")
        turn_journal(world, 3)
        succeed(world.node, "stream", "move", "busy", "--to", "1,2,3")
    turn_journal(world)
    delete(world, "busy")


def ship(world: World) -> None:
    succeed(world.node, "store", "ship", "--wait")


def evict(world: World) -> None:
    """Leave the nodes no room for what the store has."""
    seal(world)
    ship(world)
    world.machine.env[HISTORY_LOCAL] = "1"
    restart(world)
    ship(world)
    seal(world)


def repair(world: World) -> None:
    move_to(world, 1)
    with world.clients_rest():
        verify(world)
        lose_disks(world, world.nodes[1:])
    repair_all(world)


def repair_from_store(world: World) -> None:
    with world.clients_rest():
        ship(world)
        lose_disks(world, world.nodes)
    repair_all(world)


def repair_all(world: World) -> None:
    succeed(world.node, "stream", "repair", "--all", "--accept-loss")


def restore_from_file(world: World) -> None:
    whole = [name for name in own_names(world) if not name.startswith(f"{topics.NAME}._p")]
    every = sorted(whole, reverse=True)  # dead letters come first
    every.sort(key=lambda name: name != RELAY)
    with world.clients_rest():
        for name in every:
            (world.machine.folder / f"{name}.tar").unlink(missing_ok=True)
            world.node.insist("stream", "backup", name, f"{name}.tar")
        for name in reversed(every):
            delete(world, name)
    for name in every:
        world.node.insist("stream", "restore", f"{name}.tar")
    if RELAY in every:
        world.node.insist("group", "resume", RELAY, "relay")


def save_key(world: World) -> None:
    (world.machine.folder / "key").write_text(eventually(lambda: world.node.run("store", "key")))


def restore_from_store(world: World) -> None:
    save_key(world)
    with world.clients_rest():
        ship(world)
        for node in world.nodes:
            node.kill()
    restore_in_new_cluster(world)


def restore_in_new_cluster(world: World) -> None:
    world.found_cluster()
    world.node.insist("restore", "--from", f"dir:{world.store}", "--key", "key")
    world.node.insist("store", "take-over", "--yes")


def copy_all(source: Node, target: Node) -> None:
    rights = "--role", "read", "--rule", "allow manage stream:#@push"  # for the addresses of pushes
    token = eventually(lambda: source.run("user", "add", f"to-{target.port}", *rights))
    (source.machine.folder / "token").write_text(token)
    options = f"--from railgun://127.0.0.1:{source.port} --secret-file token --max-lag 1h"
    target.insist("mirror", "ensure", "other", "--streams", "#", *options.split())


def switch_to_new_site(world: World) -> None:
    """Its pushes get their secrets in advance."""
    old = world.node
    world.found_cluster()
    world.equip()
    copy_all(old, world.node)
    old.insist("stream", "freeze", "#")
    for push in old.insist("push", "ls"):
        succeed(world.node, "push", "rotate", push["stream"], push["push"])
    world.node.insist("mirror", "promote", "other")
    world.wait_for_clients(12)  # they try both sites


def give_up(world: World, site: list[Node]) -> None:
    world.node.insist("mirror", "delete", "other", "--yes", "other")
    for node in site:
        node.kill()


def switch(world: World) -> None:
    old = world.nodes
    switch_to_new_site(world)
    give_up(world, old)
    world.exchanges.clear()  # each site has its own


def switch_there_and_back(world: World) -> None:
    """The streams are used at the other site, while the first one copies them in place."""
    home, store, exchanges = world.nodes, world.store, world.exchanges
    switch_to_new_site(world)
    world.wait_until_healthy()
    away, world.exchanges = world.nodes, {}
    copy_all(away[0], home[0])
    judge_after(world, "planned switch")
    uses.use_all(world, 4)
    away[0].insist("stream", "freeze", "#")
    home[0].insist("mirror", "promote", "other")
    world.nodes, world.store, world.exchanges = home, store, exchanges
    give_up(world, away)


# By the names in the manual's table of exceptions, and with the clusters in which they can happen.
KINDS: dict[str, tuple[Callable[[World], None], Callable[[Setup], bool]]] = {
    "restart": (restart, lambda _: True),
    "crash": (crash, lambda _: True),
    "lost database": (lose_database, lambda _: True),
    "new leader": (change_leaders, lambda setup: setup.nodes > 1),
    "move": (move, lambda setup: setup.nodes > 1),
    "move within machines": (move_within_machines, lambda setup: setup.has_machines),
    "reboot of machines": (reboot_machines, lambda setup: setup.has_machines),
    "sealing": (seal, lambda _: True),
    "eviction": (evict, lambda setup: setup.has_store),
    "repair": (repair, lambda setup: setup.nodes > 1),
    "repair from the store": (repair_from_store, lambda setup: setup.has_store),
    "restore from a file": (restore_from_file, lambda _: True),
    "restore from the store": (restore_from_store, lambda setup: setup.has_store),
    "planned switch": (switch, lambda _: True),
    "switch there and back": (switch_there_and_back, lambda _: True),
}
EXCEPTIONS["switch there and back"] = EXCEPTIONS["planned switch"]
EXCEPTIONS["move within machines"] = EXCEPTIONS.get("move", set())
EXCEPTIONS["reboot of machines"] = EXCEPTIONS.get("crash", set())
assert EXCEPTIONS.keys() <= KINDS.keys(), "the manual names a kind of maintenance that is not tried"


def perform(world: World, kind: str) -> None:
    world.machine.remark(kind)
    with world.quietly():
        KINDS[kind][0](world)
        world.wait_until_healthy()
        if world.setup.has_machines:
            eventually(partial(check_replicas_are_apart, world))


def offset_of_id(world: World, name: str, tag: str) -> int | None:
    with tolerating("exit code 3"):
        return int(world.node.insist("dedup", "show", name, "--id", tag)["offset"])
    return None


def check_ids(world: World, subject: Subject, free: Set[str]) -> None:
    """The oldest and the newest ID within the window are still known."""
    spec = subject.view.spec
    window_ms = 0 if "dedup.forever" in spec else spec.number("dedup.window_ms")
    for tag, record in list(subject.ids.items()):
        is_removed = record["offset"] not in subject.view.records
        is_excused = "message IDs" in free or (is_removed and "IDs of removed records" in free)
        if is_excused or is_older(record, window_ms, world.machine.now_ms()):
            del subject.ids[tag]
    for tag in {*[*subject.ids][:1], *[*subject.ids][-1:]}:
        record = subject.ids[tag]
        found = offset_of_id(world, subject.name, tag)
        has_ended = is_older(record, window_ms, world.machine.now_ms() + 60_000)
        require(
            found == record["offset"] or has_ended,
            f"the ID of record {record['offset']} is forgotten",
        )


def check_size(world: World, subject: Subject, old: View, is_restored: bool) -> None:
    """The same records have the same size. It is an estimate only if a part of an object counts.

    Removals, evictions and repairs leave such parts. Their records count as average ones.
    """
    is_whole = len(old.records) == old.next_offset - 1
    is_exact = is_restored or not subject.is_in_store
    most = len(old.records) * max([1, *map(size_of, old.records.values())])

    def check() -> None:
        if subject.view.size != old.size:
            world.judge(subject)
        new = subject.view
        is_right = new.size == old.size or new.records.keys() != old.records.keys()
        is_right |= not is_exact and 0 < new.size <= max(most, old.size)
        expect(is_right, f"the size is {new.size} instead of {old.size}")

    if is_whole or not subject.is_in_store:
        eventually(check)


def maintain(world: World, kind: str) -> None:
    """On three nodes, only a single replica can go to a node that had none."""
    counts = [1, 3] if world.setup.nodes > 1 else [1]
    replicas = {f"{kind.replace(' ', '_')}_{count}": count for count in counts}
    allowed = traffic.ABSENT if "stream ID" in EXCEPTIONS.get(kind, ()) else set()
    with world.checking(Law.MAINTENANCE, kind), world.quietly():
        with traffic.flowing(world, replicas, allowed):
            perform(world, kind)
        for name in replicas:
            delete(world, name)
        for name, options in [*world.exchanges.items()][:2]:
            world.node.insist("es", "ensure", name, "--mode", "check", *options)
    judge_after(world, kind)


def judge_after(world: World, kind: str) -> None:
    free = EXCEPTIONS.get(kind, set())
    for name, subject in list(world.subjects.items()):
        with world.checking(Law.MAINTENANCE, kind, name), world.quietly():
            old = subject.view
            is_restored = kind == "restore from the store" and not subject.is_in_store
            world.judge(subject, free)
            check_size(world, subject, old, is_restored)
            check_ids(world, subject, free)
            uses.look_up_keys(uses.Turn(world, subject, subject.view, world.node, Random(0)))
            if "secrets of pushes" in free and "push" in subject.view.groups:
                world.node.insist("push", "rotate", name, "push")
                world.node.insist("push", "resume", name, "push")
            elif "push" in subject.view.groups:
                for push in world.node.insist("push", "ls", name):
                    require(push["state"] != "no_secret", "a push has lost its secret")


def visit_earlier_release(world: World, *judges: Callable[[World], None]) -> None:
    """Until the level is raised, going back is like a restart."""
    machine = world.machine
    for programs in (machine.earlier, machine.programs) if machine.earlier else ():
        with world.checking(Law.MAINTENANCE, "another release"):
            world.switch_to(programs)
        judge_after(world, "restart")
        for judge in judges:
            judge(world)


def flip_a_bit(world: World, file: Path, share: float) -> None:
    if content := bytearray(file.read_bytes()):
        at = int(share * len(content))
        world.machine.note(f"# a bit flips in byte {at} of {len(content)} of {file.name}")
        content[at] ^= 1
        file.write_bytes(content)


def verify_after_damage(world: World, name: str) -> None:
    """`stream verify` succeeds if and only if all records can be read."""

    def check() -> None:
        try:
            world.node.insist("stream", "verify", name)
        except Refused as refusal:
            expect(world.setup.has_store or world.setup.nodes == 1, f"not mended: {refusal}")
            try:
                world.node.run("read", name, "-f", ".", "--timeout", "10s")
            except (Refused, NotYet):
                return
            raise NotYet(f"all records can be read, but {refusal}") from None
        read = len(eventually(lambda: world.node.run("read", name, "-f", ".")))
        require(read == count, f"{read} of {count} records can be read")

    with world.checking(Law.SUCCESS, "verify", name):
        count = world.node.get(f"streams/{name}")["records"]
        stop(world.nodes)
        folder = world.store / "s" if world.setup.has_store else world.node.disk / "logd/chunks"
        flip_a_bit(world, max(folder.rglob("*"), key=lambda file: file.stat().st_size), 0.5)
        for node in world.nodes:
            node.up()
        with tolerating("CORRUPT"):
            world.node.get(f"streams/{name}/records?from=-1")
        eventually(check)
