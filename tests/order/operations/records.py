"""Requests about a stream's records: publishing, reading, removing, timers, restores and copies."""

from collections.abc import Callable
from functools import partial

from ..cluster import FAR, Node
from ..frames import Fields
from ..scene import EVERY, Case, Scene, batch, operation

FIRST = {"at": "AT_FIRST"}
HOUR_MS = 3_600_000


def payloads_in(page: Fields) -> list[str]:
    return [record["payload"].decode() for record in page.get("batch", {}).get("records", [])]


def payloads(stream: str) -> Callable[[Node], list[str]]:
    def look(node: Node) -> list[str]:
        page = node.ask("read", stream=stream, start=FIRST)
        found = payloads_in(page)
        while page.get("count") and page["next_offset"] < page["end_offset"]:
            start = {"at": "AT_OFFSET", "offset": page["next_offset"]}
            found += payloads_in(page := node.ask("read", stream=stream, start=start))
        return found

    return look


def refill(stream: str, node: Node) -> None:
    """Leave one new record, which a late purge or removal would destroy."""
    node.ask("purge", stream=stream)
    node.ask("publish", stream=stream, batch=batch("kept", key="k"))


@operation("publish", layouts=EVERY)
def publish(scene: Scene) -> Case:
    stream = scene.stream(records=1)
    return Case(
        lambda: scene.client.ask("publish", stream=stream, batch=batch("x", "y"))["base_offset"],
        2,
        payloads(stream),
        ["1", "x", "y"],
    )


@operation("publish", layouts=EVERY)
def publish_if(scene: Scene) -> Case:
    stream = scene.stream(table=True)
    request = {"stream": stream, "batch": batch("x", key="k"), "expect": {"key_offset": 0}}
    return Case(
        lambda: scene.client.ask("publish", **request)["base_offset"], 1, payloads(stream), ["x"]
    )


@operation("publish")
def publish_with_id(scene: Scene) -> Case:
    """The record must not be called a duplicate of itself."""
    stream = scene.stream(dedup={"mode": "DEDUP_OPTIONAL", "reject_duplicates": True})
    return Case(
        lambda: scene.client.ask("publish", stream=stream, batch=batch("x", id="i"))["exceptions"],
        [],
        payloads(stream),
        ["x"],
    )


@operation("read", layouts=EVERY)
def read(scene: Scene) -> Case:
    stream = scene.stream(records=2)
    return Case(
        lambda: payloads_in(scene.client.ask("read", stream=stream, start=FIRST)), ["1", "2"]
    )


@operation("describe STREAM")
def describe_stream(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    return Case(
        lambda: scene.client.ask("describe", kind="STREAM", name=stream)["stream"]["records"], 3
    )


@operation("read_state")
def read_state(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    return Case(lambda: scene.client.ask("read_state", stream=stream)["state"]["end_offset"], 4)


@operation("trace")
def trace(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    sought = {"value": "no such record"}
    return Case(lambda: scene.client.ask("trace", stream=stream, sought=sought)["searched"], 3)


@operation("preview")
def preview_purge(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    return Case(lambda: scene.client.ask("preview", purge={"stream": stream})["records"], 3)


@operation("purge", layouts=EVERY)
def purge(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    return Case(
        lambda: scene.client.ask("purge", stream=stream)["purged"],
        3,
        payloads(stream),
        [],
        undo=partial(refill, stream),
        undone=["kept"],
    )


@operation("remove", layouts=EVERY)
def remove_range(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    return Case(
        lambda: scene.client.ask("remove", stream=stream, ranges={"first": 2, "last": 2})[
            "removed"
        ],
        1,
        payloads(stream),
        ["1", "3"],
    )


@operation("remove")
def remove_key(scene: Scene) -> Case:
    stream = scene.stream(records=1)
    scene.there.ask("publish", stream=stream, batch=batch("x", "y", key="k"))
    return Case(
        lambda: scene.client.ask("remove", stream=stream, key="k")["removed"],
        2,
        payloads(stream),
        ["1"],
        undo=partial(refill, stream),
        undone=["kept"],
    )


@operation("erase")
def erase_key(scene: Scene) -> Case:
    stream = scene.stream(records=1)
    scene.there.ask("publish", stream=stream, batch=batch("x", "y", key="k"))

    def erase() -> int:
        page = scene.client.ask("erase", stream=stream, keys="k")
        removed = page["removed"]
        while "resume" in page:
            page = scene.client.ask("erase", stream=stream, keys="k", resume=page["resume"])
            removed += page["removed"]
        return int(removed)

    return Case(erase, 2, payloads(stream), ["1"], undo=partial(refill, stream), undone=["kept"])


@operation("dedup")
def forget_id(scene: Scene) -> Case:
    stream = scene.stream(dedup={"mode": "DEDUP_OPTIONAL"})
    scene.there.ask("publish", stream=stream, batch=batch("x", id="i"))
    return Case(
        lambda: scene.client.ask("dedup", stream=stream, id="i", forget=True).get("forgotten"),
        1,
        lambda node: bool(node.ask("dedup", stream=stream, id="i").get("found")),
        False,
    )


# --- timers ---

TIMER = batch("x", key="t", timer={"after_ms": HOUR_MS})
CREATED, CANCELLED = 1, 4  # TimerInfo.change


def timers(stream: str) -> Callable[[Node], list[bytes]]:
    return lambda node: [t["name"] for t in node.ask("timers", op="LIST", stream=stream)["timers"]]


def changes(answer: Fields) -> list[int]:
    return [timer.get("change") for timer in answer["timers"]]


@operation("timers SET")
def set_timer(scene: Scene) -> Case:
    stream = scene.stream(timers=True)
    return Case(
        lambda: changes(scene.client.ask("timers", op="SET", stream=stream, batch=TIMER)),
        [CREATED],
        timers(stream),
        [b"t"],
    )


@operation(layouts=(FAR,))
def move_timer_to_another_partition(scene: Scene) -> Case:
    first, second = (f"{scene.name}._p{number}" for number in range(2))
    scene.there.adminctl("stream", "ensure", scene.name, "--partitions", "2", "--timers")
    scene.place_streams()
    scene.there.ask("timers", op="SET", stream=first, batch=TIMER)
    return Case(
        # A removal that is repeated finds nothing, so the change is "moved" or "created".
        lambda: len(changes(scene.client.ask("timers", op="SET", stream=second, batch=TIMER))),
        1,
        lambda node: [timers(first)(node), timers(second)(node)],
        [[], [b"t"]],
    )


@operation("timers CANCEL")
def cancel_timer(scene: Scene) -> Case:
    stream = scene.stream(timers=True)
    scene.there.ask("timers", op="SET", stream=stream, batch=TIMER)
    return Case(
        lambda: changes(scene.client.ask("timers", op="CANCEL", stream=stream, name="t")),
        [CANCELLED],
        timers(stream),
        [],
    )


# --- Kafka's transactions in one stream ---

TRANSACTION = {"producer": 7, "epoch": 1, "number": 1, "id": "p", "timeout_ms": HOUR_MS}


def transact(scene: Scene, op: str) -> Case:
    request = {"stream": scene.stream(), "transaction": TRANSACTION}
    if op != "OPEN":
        scene.there.ask("transact", op="OPEN", **request)
    return Case(
        lambda: scene.client.ask("transact", op=op, **request)["producers"],
        [],
        lambda node: len(node.describe("stream", scene.name)["transactions"]),
        int(op == "OPEN"),
    )


@operation("transact OPEN")
def open_transaction(scene: Scene) -> Case:
    return transact(scene, "OPEN")


@operation("transact COMMIT")
def commit_transaction(scene: Scene) -> Case:
    return transact(scene, "COMMIT")


@operation("transact ABORT")
def abort_transaction(scene: Scene) -> Case:
    return transact(scene, "ABORT")


# --- restores and mirrors ---

PAGE = {"base_offset": 1, "times": {"after": 0, "ts_us": 10**15}, "batch": batch("x", "y")}


def next_offset(stream: str) -> Callable[[Node], int]:
    return lambda node: int(node.describe("stream", stream)["next_offset"])


@operation("restore")
def restore(scene: Scene) -> Case:
    stream = scene.stream(restoring=True)
    return Case(
        lambda: scene.client.ask("restore", stream=stream, **PAGE)["next_offset"],
        3,
        next_offset(stream),
        3,
    )


@operation("copy")
def copy_page(scene: Scene) -> Case:
    stream = scene.stream(copy_of="site")

    def act() -> object:
        epoch = scene.client.ask("copy", stream=stream, begins=True)["copy"]["epoch"]
        request = {"stream": stream, "epoch": epoch, "source_id": b"s" * 16, "page": PAGE}
        return scene.client.ask("copy", **request)["next_offset"]

    return Case(act, 3, next_offset(stream), 3)
