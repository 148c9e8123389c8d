"""Consumers, leases, transactions, dead letters, and an operator's control of groups."""

from collections.abc import Callable
from typing import Any

from laws.verdict import Refused, eventually, expect

from ..cluster import FAR, LONE, NEAR, Node
from ..frames import Fields, Link
from ..scene import EVERY, Case, Scene, batch, operation
from .records import FIRST, HOUR_MS, payloads, payloads_in

ONE = {"first": 1, "last": 1}
ALREADY = 201  # tells of no failure: the message is acknowledged


def numbers(group: Fields, *names: str) -> Callable[[Node], list[int]]:
    """Return a look at these fields of GroupInfo."""

    def look(node: Node) -> list[int]:
        info = node.describe("group", group["stream"], group["group"])
        return [info.get(name, 0) for name in names]

    return look


def filled_group(scene: Scene, **settings: Any) -> Fields:
    return scene.group(scene.stream(records=3), **settings)


def group_with_dead_letters(scene: Scene) -> Fields:
    return filled_group(scene, dlq={"stream": scene.stream("dead")})


def take_first(link: Link, group: Fields, **options: Any) -> list[str]:
    """Open channel 1, and return the first delivery."""
    link.ask("consume", 1, credit={"messages": 1}, **group, **options)
    return payloads_in(link.receive("deliver"))


def problems(answer: Fields) -> list[int]:
    return [result["code"] for result in answer["results"] if result["code"] != ALREADY]


def lease_first(scene: Scene, group: Fields, **options: Any) -> Fields:
    """Return the fields of a request about the first message, which is leased."""
    link = scene.connect(scene.there)
    take_first(link, group, **options)
    lease = link.ask("cancel", 1, lease=True, lease_ms=HOUR_MS)["lease"]
    return {**group, "receipts": {"lease": lease, "offset": 1}}


# --- consumers ---


@operation("consume", layouts=EVERY)
def consume(scene: Scene) -> Case:
    group = filled_group(scene)
    return Case(lambda: take_first(scene.client, group), ["1"], numbers(group, "floor"), [0])


@operation("consume")
def consume_in_new_group(scene: Scene) -> Case:
    group = {"stream": scene.stream(records=3), "group": "g"}
    return Case(lambda: take_first(scene.client, group), ["1"], numbers(group, "lag"), [3])


@operation("consume")
def consume_in_memory(scene: Scene) -> Case:
    """Such a group ends with its session. The protocol then asks for a new Consume."""
    request = {"stream": scene.stream(records=3), "ephemeral": True, "start": FIRST}

    def act() -> list[str]:
        try:
            return take_first(scene.client, request)
        except Refused as refusal:
            expect("EPHEMERAL_LOST" in str(refusal), str(refusal))
        return take_first(scene.client, request)

    return Case(act, ["1"])


@operation("pull")
def pull(scene: Scene) -> Case:
    scene.client.ask("consume", 1, **filled_group(scene))

    def act() -> list[str]:
        scene.client.ask("pull", 1, messages=1, wait_ms=int(scene.patience * 500))
        return payloads_in(scene.client.receive("deliver"))

    return Case(act, ["1"])


def acknowledging(scene: Scene, **settings: Any) -> Case:
    group = filled_group(scene, **settings)
    take_first(scene.client, group, takes_skips=True)
    return Case(
        lambda: problems(scene.client.ask("ack", 1, ranges=ONE, sync=True)),
        [],
        numbers(group, "floor"),
        [1],
    )


@operation("ack", layouts=EVERY)
def ack(scene: Scene) -> Case:
    return acknowledging(scene)


@operation("ack")
def ack_in_keyed_group(scene: Scene) -> Case:
    return acknowledging(scene, mode="MODE_KEYED")


@operation("ack")
def ack_in_exclusive_group(scene: Scene) -> Case:
    return acknowledging(scene, mode="MODE_EXCLUSIVE")


@operation("ack")
def reject(scene: Scene) -> Case:
    group = group_with_dead_letters(scene)
    take_first(scene.client, group)
    nack = {"range": ONE, "reject": True}
    return Case(
        lambda: problems(scene.client.ask("ack", 1, nacks=nack, sync=True)),
        [],
        lambda node: (numbers(group, "floor")(node), payloads(f"{scene.name}dead")(node)),
        ([1], ["1"]),
        lags=True,
    )


def delaying(scene: Scene, send: Callable[[Fields], object]) -> Case:
    group = filled_group(scene)
    take_first(scene.client, group)
    nack = {"range": ONE, "delay_ms": HOUR_MS}
    return Case(lambda: send(nack), [], numbers(group, "delayed", "in_flight"), [1, 0], lags=True)


@operation("ack")
def delay(scene: Scene) -> Case:
    return delaying(scene, lambda nack: problems(scene.client.ask("ack", 1, nacks=nack, sync=True)))


@operation()
def delay_without_an_answer(scene: Scene) -> Case:
    def send(nack: Fields) -> list[int]:
        scene.client.write({"channel": 1, "ack": {"nacks": nack}})
        return problems(scene.client.ask("ack", 1, sync=True))

    return delaying(scene, send)


@operation("extend")
def extend(scene: Scene) -> Case:
    take_first(scene.client, filled_group(scene, ack_wait_ms=HOUR_MS))
    return Case(lambda: problems(scene.client.ask("extend", 1, ranges=ONE)), [])


@operation("cancel")
def leave(scene: Scene) -> Case:
    group = filled_group(scene)
    take_first(scene.client, group)
    return Case(
        lambda: scene.client.ask("cancel", 1).get("lease"),
        None,
        numbers(group, "floor", "in_flight"),
        [0, 0],
        lags=True,
    )


def committing(scene: Scene, **settings: Any) -> Case:
    group, target = filled_group(scene, **settings), scene.stream("out")
    take_first(scene.client, group, transactional=True, takes_skips=True)
    outputs = {"stream": target, "batch": batch("x")}
    return Case(
        lambda: scene.client.ask("txn", 1, ranges=ONE, outputs=outputs) is not None,
        True,
        lambda node: (numbers(group, "floor")(node), payloads(target)(node)),
        ([1], ["x"]),
        lags=True,
    )


@operation("txn", layouts=EVERY)
def commit(scene: Scene) -> Case:
    return committing(scene)


@operation("txn")
def commit_in_keyed_group(scene: Scene) -> Case:
    return committing(scene, mode="MODE_KEYED")


def appending(scene: Scene, key_offset: int, answer: str, state: object) -> Case:
    """The key of the append has the offset 1. The commit has a second output."""
    group, events, mails = filled_group(scene), scene.stream("events"), scene.stream("mails")
    scene.there.ask("publish", stream=events, batch=batch("old", key="k"))
    take_first(scene.client, group, transactional=True, takes_skips=True)
    outputs = [
        {"stream": events, "key_offset": key_offset, "batch": batch("new", key="k")},
        {"stream": mails, "batch": batch("x")},
    ]

    def commit_append() -> str:
        try:
            scene.client.ask("txn", 1, ranges=ONE, outputs=outputs)
        except Refused as refusal:
            return refusal.error
        return "OK"

    def look(node: Node) -> object:
        return numbers(group, "floor")(node), payloads(events)(node), payloads(mails)(node)

    return Case(commit_append, answer, look, state, lags=True)


@operation("txn")
def commit_with_append(scene: Scene) -> Case:
    return appending(scene, 1, "OK", ([1], ["old", "new"], ["x"]))


@operation("txn")
def commit_with_refused_append(scene: Scene) -> Case:
    return appending(scene, 0, "WRONG_OFFSET", ([0], ["old"], []))


@operation("consume")
def consume_from_saved_position(scene: Scene) -> Case:
    group = filled_group(scene)
    scene.there.ask("group_control", op="SET_FLOOR", floor=2, **group)
    start = {"at": "AT_OFFSET", "offset": 1}
    return Case(
        lambda: take_first(scene.client, group, start=start, rewinds=True),
        ["1"],
        numbers(group, "floor"),
        [0],
        lags=True,
    )


# --- leases ---


def settle(scene: Scene, op: str, state: list[int], **fields: Any) -> Case:
    group = group_with_dead_letters(scene)
    request = lease_first(scene, group) | fields
    return Case(
        lambda: scene.client.ask("settle", op=op, **request)["codes"],
        [0],
        numbers(group, "floor", "delayed"),
        state,
        lags=op == "REJECT",
    )


@operation("settle ACK", layouts=EVERY)
def settle_ack(scene: Scene) -> Case:
    return settle(scene, "ACK", [1, 0])


@operation("settle NACK")
def settle_nack(scene: Scene) -> Case:
    return settle(scene, "NACK", [0, 1], ms=HOUR_MS)


@operation("settle REJECT")
def settle_reject(scene: Scene) -> Case:
    return settle(scene, "REJECT", [1, 0])


@operation("settle EXTEND")
def settle_extend(scene: Scene) -> Case:
    return settle(scene, "EXTEND", [0, 0], ms=HOUR_MS)


@operation("txn")
def commit_leased(scene: Scene) -> Case:
    group, target = filled_group(scene), scene.stream("out")
    request = lease_first(scene, group) | {"outputs": {"stream": target, "batch": batch("x")}}
    return Case(
        lambda: scene.client.ask("txn", **request) is not None,
        True,
        lambda node: (numbers(group, "floor")(node), payloads(target)(node)),
        ([1], ["x"]),
        lags=True,
    )


# --- control ---


def control(scene: Scene, group: Fields, op: str, key: str, **fields: Any) -> Callable[[], object]:
    return lambda: scene.client.ask("group_control", op=op, **group, **fields).get(key)


@operation("group_control PAUSE", layouts=(FAR, NEAR, LONE))
def pause(scene: Scene) -> Case:
    group = filled_group(scene)
    return Case(
        control(scene, group, "PAUSE", "changed"),
        1,
        numbers(group, "paused"),
        [1],
        undo=lambda node: node.ask("group_control", op="RESUME", **group),
        undone=[0],
    )


@operation("group_control RESUME")
def resume(scene: Scene) -> Case:
    group = filled_group(scene)
    scene.there.ask("group_control", op="PAUSE", **group)
    return Case(control(scene, group, "RESUME", "changed"), 1, numbers(group, "paused"), [0])


@operation("group_control SEEK", layouts=EVERY)
def seek(scene: Scene) -> Case:
    group = filled_group(scene) | {"allow_data_loss": True}
    return Case(
        control(scene, group, "SEEK", "floor", to={"at": "AT_OFFSET", "offset": 3}),
        2,
        numbers(group, "floor"),
        [2],
        undo=lambda node: node.ask("group_control", op="SEEK", to=FIRST, **group),
        undone=[0],
    )


@operation("group_control RELEASE")
def release(scene: Scene) -> Case:
    group = filled_group(scene)
    scene.there.ask("settle", op="NACK", ms=HOUR_MS, **lease_first(scene, group))
    return Case(control(scene, group, "RELEASE", "released"), 1, numbers(group, "delayed"), [0])


@operation("group_control SET_FLOOR")
def set_floor(scene: Scene) -> Case:
    group = {"stream": scene.stream(records=3), "group": "g"}
    return Case(
        control(scene, group, "SET_FLOOR", "floor", floor=2),
        2,
        numbers(group, "floor"),
        [2],
        undo=lambda node: node.ask("group_control", op="SET_FLOOR", floor=1, **group),
        undone=[1],
    )


def queue(scene: Scene) -> Fields:
    group = {"stream": scene.stream(queue=True, retention="ACKED"), "group": "queue"}
    scene.there.ask(
        "ensure", kind="GROUP", name=scene.name, group="queue", group_spec={"queue": True}
    )
    scene.there.ask("publish", stream=scene.name, batch=batch(1, 2, 3))
    return group


@operation("group_control DISCARD")
def discard_queue(scene: Scene) -> Case:
    group = queue(scene)
    return Case(
        lambda: scene.client.ask("group_control", op="DISCARD", **group)["queue"].get("ready"),
        3,
        numbers(group, "floor"),
        [3],
    )


@operation("group_control END")
def end_queue(scene: Scene) -> Case:
    group = queue(scene)
    return Case(
        lambda: scene.client.ask("group_control", op="END", **group)["queue"].get("ready"),
        3,
        lambda node: node.describe("stream", scene.name),
        {},
        lags=True,
    )


@operation("pending")
def pending(scene: Scene) -> Case:
    group = filled_group(scene)
    lease_first(scene, group)
    return Case(lambda: [r["first"] for r in scene.client.ask("pending", **group)["ranges"]], [1])


def dead_letters(scene: Scene, op: str) -> Case:
    group = group_with_dead_letters(scene)
    scene.there.ask("settle", op="REJECT", **lease_first(scene, group))

    def count(node: Node) -> int:
        """A letter without `dlq_offset` is still being moved."""
        items = node.ask("dead_letters", op="LIST", **group)["items"]
        return sum("dlq_offset" in item for item in items)

    eventually(lambda: expect(count(scene.there), "the message becomes no dead letter"))
    return Case(
        lambda: scene.client.ask("dead_letters", op=op, all=True, **group)["changed"], 1, count, 0
    )


@operation("dead_letters REPLAY")
def replay_dead_letters(scene: Scene) -> Case:
    return dead_letters(scene, "REPLAY")


@operation("dead_letters DROP")
def drop_dead_letters(scene: Scene) -> Case:
    return dead_letters(scene, "DROP")
