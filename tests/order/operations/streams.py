"""Streams in the catalogue, through Railgun's own protocol."""

from ..cluster import Node
from ..scene import EVERY, Case, Scene, operation


@operation("purge", layouts=EVERY)
def purge(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    return Case(
        act=lambda: scene.client.ask("purge", stream=stream)["purged"],
        answer=3,
        look=lambda node: node.describe("stream", stream).get("records", 0),
        state=0,
    )


@operation("delete STREAM")
def delete_stream(scene: Scene) -> Case:
    stream = scene.stream(records=3)

    def undo(node: Node) -> None:
        node.ask("ensure", kind="STREAM", name=stream)

    return Case(
        act=lambda: "revision" in scene.client.ask("delete", kind="STREAM", name=stream, allow_data_loss=True, reads_unconfirmed=True),
        answer=True,
        look=lambda node: bool(node.describe("stream", stream)),
        state=False,
        undo=undo, undone=True,
    )
