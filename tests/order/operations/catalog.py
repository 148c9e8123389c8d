"""Changes of the catalogue: streams, groups, exchanges and their locks."""

from collections.abc import Callable
from contextlib import suppress

from laws.verdict import Refused, tolerating

from ..cluster import FAR, LONE, NEAR, Node
from ..frames import Fields
from ..scene import EVERY, Case, Scene, batch, operation

CREATED, UPDATED = 1, 3  # EnsureOk.result
DELETE: Fields = {"allow_data_loss": True, "reads_unconfirmed": True}
SPECS = {"stream": "stream", "group": "group_spec", "exchange": "exchange"}  # fields of Ensure


class Thing:
    """A stream, a group or an exchange, whose state is its description."""

    def __init__(self, scene: Scene, kind: str) -> None:
        self.scene, self.kind = scene, kind
        self.fields: Fields = {"kind": kind.upper(), "name": scene.name}
        if kind == "group":
            self.fields["group"] = "g"
            scene.stream(records=3)
        if kind == "exchange":
            scene.afterwards(lambda: self.delete(scene.there))

    def ensuring(self, description: str, version: int) -> Fields:
        replicas = {"replicas": self.scene.replicas} if self.kind == "stream" else {}
        spec: Fields = {"description": description, **replicas}
        return {**self.fields, "version": version, SPECS[self.kind]: spec}

    def delete(self, node: Node) -> None:
        with tolerating("NOT_FOUND"):
            node.ask("delete", **self.fields, **DELETE)

    def info(self, node: Node) -> Fields:
        return node.describe(self.kind, self.scene.name, self.fields.get("group", ""))

    def description(self, node: Node) -> str | None:
        description: str | None = self.info(node).get("spec", {}).get("description")
        return description

    def make_anew(self, node: Node) -> None:
        if self.description(node) != "anew":
            self.delete(node)
        node.ask("ensure", **self.ensuring("anew", 1))


def existing(scene: Scene, kind: str) -> Thing:
    thing = Thing(scene, kind)
    scene.there.ask("ensure", **thing.ensuring("old", 1))
    return thing


def create(scene: Scene, kind: str) -> Case:
    thing = Thing(scene, kind)
    request = thing.ensuring("new", 1) | {"mode": "MODE_CREATE_ONLY"}

    def undo(node: Node) -> None:
        node.ask("ensure", **request)
        thing.delete(node)

    return Case(
        lambda: scene.client.ask("ensure", **request)["result"],
        CREATED,
        thing.description,
        "new",
        undo=undo,
    )


def update(scene: Scene, kind: str) -> Case:
    thing = existing(scene, kind)
    return Case(
        lambda: scene.client.ask("ensure", **thing.ensuring("new", 2))["result"],
        UPDATED,
        thing.description,
        "new",
        undo=thing.make_anew,
        undone="anew",
    )


def delete(scene: Scene, kind: str) -> Case:
    thing = existing(scene, kind)
    return Case(
        lambda: "revision" in scene.client.ask("delete", **thing.fields, **DELETE),
        True,
        thing.description,
        None,
        undo=thing.make_anew,
        undone="anew",
    )


def lock(scene: Scene, kind: str) -> Case:
    thing = existing(scene, kind)
    request = {**thing.fields, "paths": "description"}
    return Case(
        lambda: scene.client.ask("lock", **request)["locked"],
        ["description"],
        lambda node: thing.info(node)["locked"],
        ["description"],
        undo=lambda node: node.ask("lock", unlock=True, **request),
        undone=[],
    )


@operation("ensure STREAM", layouts=EVERY)
def create_stream(scene: Scene) -> Case:
    return create(scene, "stream")


@operation("ensure STREAM")
def update_stream(scene: Scene) -> Case:
    return update(scene, "stream")


@operation("delete STREAM", layouts=EVERY)
def delete_stream(scene: Scene) -> Case:
    return delete(scene, "stream")


@operation("lock STREAM")
def lock_stream(scene: Scene) -> Case:
    return lock(scene, "stream")


@operation("ensure GROUP")
def create_group(scene: Scene) -> Case:
    return create(scene, "group")


@operation("ensure GROUP")
def update_group(scene: Scene) -> Case:
    return update(scene, "group")


@operation("delete GROUP")
def delete_group(scene: Scene) -> Case:
    return delete(scene, "group")


@operation("lock GROUP")
def lock_group(scene: Scene) -> Case:
    return lock(scene, "group")


@operation("ensure EXCHANGE")
def create_exchange(scene: Scene) -> Case:
    return create(scene, "exchange")


@operation("delete EXCHANGE")
def delete_exchange(scene: Scene) -> Case:
    return delete(scene, "exchange")


@operation("ensure_all")
def ensure_all(scene: Scene) -> Case:
    group = {"kind": "GROUP", "name": scene.name, "group": "g", "group_spec": {"description": "g"}}
    ensures = [Thing(scene, "stream").ensuring("new", 1), group]

    def act() -> list[object]:
        outcomes = scene.client.ask("ensure_all", ensures=ensures)["outcomes"]
        return [each.get("refusal") or each["ok"]["result"] for each in outcomes]

    return Case(
        act, [CREATED] * 2, lambda node: bool(node.describe("group", scene.name, "g")), True
    )


@operation("undelete")
def undelete(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    deleted = scene.there.ask("delete", kind="STREAM", name=stream, **DELETE)

    def undo(node: Node) -> None:
        with suppress(Refused):
            node.ask("undelete", name=stream)
        Thing(scene, "stream").delete(node)

    return Case(
        lambda: scene.client.ask("undelete", name=stream)["stream_id"],
        deleted["stream_id"],
        lambda node: node.describe("stream", stream).get("records"),
        3,
        undo=undo,
    )


def elsewhere_first(
    change: Callable[[], object], use: Callable[[], object], answer: object
) -> Case:
    """Another node confirms a change. The client's node must know it from then on."""
    return Case(lambda: (change(), use())[1], answer)


@operation("publish", layouts=(FAR, NEAR, LONE))
def publish_to_new_stream(scene: Scene) -> Case:
    request = Thing(scene, "stream").ensuring("new", 1)
    return elsewhere_first(
        lambda: scene.there.ask("ensure", **request),
        lambda: scene.client.ask("publish", stream=scene.name, batch=batch("x"))["base_offset"],
        1,
    )


@operation("describe GROUP", layouts=(FAR,))
def describe_new_group(scene: Scene) -> Case:
    """A consumer creates its group without waiting for the other nodes."""
    stream, consumer = scene.stream(records=3), scene.connect(scene.there)
    return elsewhere_first(
        lambda: consumer.ask("consume", 1, stream=stream, group="g"),
        lambda: scene.client.ask("describe", kind="GROUP", name=stream, group="g")["group"]["lag"],
        3,
    )


@operation("describe STREAM")
def describe_absent_stream(scene: Scene) -> Case:
    def act() -> str:
        with tolerating("NOT_FOUND"):
            return str(scene.client.ask("describe", kind="STREAM", name=scene.name))
        return "absent"

    return Case(act, "absent")


@operation("list STREAM")
def list_streams(scene: Scene) -> Case:
    stream = scene.stream()

    def act() -> list[str]:
        items = scene.client.ask("list", kind="STREAM", prefix=stream)["items"]
        return [item["name"] for item in items]

    return Case(act, [stream])
