"""An operator's changes of the cluster."""

from collections.abc import Callable
from contextlib import closing
from typing import Any

from ..cluster import FAR, SINGLE, Node
from ..scene import Case, Scene, operation

HOUR_MS = 3_600_000


def accepted(scene: Scene, op: str, **fields: Any) -> Callable[[], bool]:
    return lambda: not scene.client.ask("cluster", op=op, **fields).get("unchanged")


def join_tokens(node: Node) -> list[int]:
    return [token["token_id"] for token in node.ask("cluster", op="TOKENS")["tokens"]]


def revoke_all(node: Node) -> None:
    for token in join_tokens(node):
        node.ask("cluster", op="REVOKE", token_id=token)


@operation("cluster INVITE", layouts=(FAR,))
def invite(scene: Scene) -> Case:
    """A repeat may leave a second token, whose secret nobody knows."""
    revoke_all(scene.there)
    return Case(
        lambda: bool(scene.client.ask("cluster", op="INVITE", ttl_ms=HOUR_MS)["token"]),
        True,
        lambda node: bool(join_tokens(node)),
        True,
    )


@operation("cluster REVOKE", layouts=(FAR,))
def revoke_invitation(scene: Scene) -> Case:
    revoke_all(scene.there)
    scene.there.ask("cluster", op="INVITE", ttl_ms=HOUR_MS)
    (token,) = join_tokens(scene.there)
    return Case(accepted(scene, "REVOKE", token_id=token), True, join_tokens, [])


@operation("cluster SET", layouts=(FAR,))
def set_cluster(scene: Scene) -> Case:
    def set_delay(hours: int) -> Callable[[Node], object]:
        settings = {"repair_after_ms": hours * HOUR_MS}
        return lambda node: node.ask("cluster", op="SET", settings=settings)

    set_delay(1)(scene.there)
    return Case(
        accepted(scene, "SET", settings={"repair_after_ms": 2 * HOUR_MS}),
        True,
        lambda node: node.ask("cluster", op="SET")["settings"]["repair_after_ms"] // HOUR_MS,
        2,
        undo=set_delay(3),
        undone=3,
    )


def drained(node: Node) -> list[int]:
    return [
        each["node"] for each in node.ask("cluster", op="STATUS")["nodes"] if each.get("drained")
    ]


def undrain_later(scene: Scene, number: int) -> None:
    scene.afterwards(lambda: scene.here.ask("cluster", op="UNDRAIN_NODE", node=number))


@operation("cluster DRAIN_NODE", layouts=(FAR,))
def drain_node(scene: Scene) -> Case:
    """It is forced, because a drain rightly waits while another node's daemon is down."""
    number = scene.nodes[1].number
    undrain_later(scene, number)
    return Case(
        accepted(scene, "DRAIN_NODE", node=number, force=True),
        True,
        lambda node: number in drained(node),
        True,
        lags=True,
    )


@operation("cluster UNDRAIN_NODE", layouts=(FAR,))
def undrain_node(scene: Scene) -> Case:
    number = scene.here.number
    undrain_later(scene, number)
    scene.there.ask("cluster", op="DRAIN_NODE", node=number, force=True)
    return Case(
        accepted(scene, "UNDRAIN_NODE", node=number),
        True,
        lambda node: number in drained(node),
        False,
        lags=True,
    )


def move_leader(scene: Scene, op: str) -> Case:
    info = scene.there.describe("stream", scene.stream(records=3))
    fields = {"log_group": info["log_group"], "term": info["term"], "nodes": scene.here.number}

    def look(node: Node) -> tuple[int, int]:
        info = node.describe("stream", scene.name)
        return info.get("leader", 0), info["records"]

    return Case(accepted(scene, op, **fields), True, look, (scene.here.number, 3), lags=True)


@operation("cluster STEP_DOWN", layouts=(FAR,))
def step_down(scene: Scene) -> Case:
    return move_leader(scene, "STEP_DOWN")


@operation("cluster MOVE_STREAM", layouts=(SINGLE,))
def move_stream(scene: Scene) -> Case:
    return move_leader(scene, "MOVE_STREAM")


def authorities(node: Node) -> list[str]:
    """The oldest comes first."""
    return [each["pin"] for each in node.ask("cluster", op="AUTHORITIES")["authorities"]]


def retire_new_authorities(node: Node) -> None:
    for pin in authorities(node)[1:]:
        node.ask("cluster", op="RETIRE_AUTHORITY", pin=pin)


@operation("cluster ADD_AUTHORITY", layouts=(FAR,))
def add_authority(scene: Scene) -> Case:
    retire_new_authorities(scene.there)
    return Case(accepted(scene, "ADD_AUTHORITY"), True, lambda node: len(authorities(node)), 2)


@operation("cluster RETIRE_AUTHORITY", layouts=(FAR,))
def retire_authority(scene: Scene) -> Case:
    retire_new_authorities(scene.there)
    scene.there.ask("cluster", op="ADD_AUTHORITY")
    first, second = authorities(scene.there)
    return Case(accepted(scene, "RETIRE_AUTHORITY", pin=second), True, authorities, [first])


@operation("cluster HOLD", "cluster RESUME", layouts=(FAR,))
def hold_and_resume(scene: Scene) -> Case:
    scene.afterwards(lambda: scene.there.ask("cluster", op="RESUME"))
    steps = accepted(scene, "HOLD"), accepted(scene, "RESUME")
    return Case(lambda: [step() for step in steps], [True, True])


@operation("cluster CLOSE_CONNECTION", layouts=(FAR,))
def close_connection(scene: Scene) -> Case:
    scene.cleanup.enter_context(closing(scene.there.connect(client=scene.name)))

    def connections(node: Node) -> list[str]:
        frontds = node.ask("describe", kind="CONNECTIONS")["frontds"]
        listed = [each for frontd in frontds for each in frontd["connections"]]
        return [each["id"] for each in listed if each.get("client") == scene.name]

    (connection,) = connections(scene.there)
    return Case(
        accepted(scene, "CLOSE_CONNECTION", connection=connection), True, connections, [], lags=True
    )
