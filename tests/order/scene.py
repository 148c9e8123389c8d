"""scene: how to write an operation. Each file in the folder `operations` has some.

An operation prepares its objects, and returns a Case. The fault comes while `act` runs.

    @operation("purge")
    def purge(scene: Scene) -> Case:
        stream = scene.stream(records=3)
        return Case(
            act=lambda: scene.client.ask("purge", stream=stream)["purged"],
            answer=3,
            look=lambda node: node.describe("stream", stream).get("records", 0),
            state=0,
        )

Clients raise the errors of laws/verdict.py: Unsure if the outcome is unknown, and Refused or NotYet
if the server says that nothing was done.
"""

from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

from laws.verdict import PATIENCE, eventually

from .cluster import FAR, LONE, NEAR, SINGLE, Cluster, Layout, Node
from .frames import Fields, Link

USUAL = FAR, LONE
EVERY = FAR, NEAR, SINGLE, LONE


@dataclass
class Case:
    act: Callable[[], object]
    answer: object  # what `act` must return
    look: Callable[[Node], object] | None = None  # it must change nothing
    state: object = None  # what `look` must return at each node, as soon as `act` has returned
    lags: bool = False  # the protocol promises this state only a moment later
    # Takes the change back through another node, whether or not it was made, and may be repeated.
    # With `undo`, the operation also meets a daemon that stands still until after the undo.
    undo: Callable[[Node], object] | None = None
    undone: object = None  # what `look` must return from then on


class Scene:
    """What an operation may use. Streams whose names contain `name` are deleted after the trial.

    `here` is the client's node, and `there` another node if there is one. A client that acts must
    give up after `patience` seconds. `cleanup` is closed at the end of the trial.
    """

    def __init__(self, cluster: Cluster, layout: Layout, name: str, cleanup: ExitStack) -> None:
        self.name, self.cleanup = name, cleanup
        self.nodes = list(cluster.named.values())
        self.here, self.there = self.nodes[0], self.nodes[-1]
        self.place_streams = partial(cluster.place_streams, layout)  # also follows the preparation
        self.replicas = layout.replicas
        self.patience = PATIENCE
        self.client = self.connect(self.here)

    def afterwards(self, tidy: Callable[[], object]) -> None:
        """Call it at the end of the trial, and again while the cluster is unavailable."""
        self.cleanup.callback(lambda: eventually(tidy))

    def connect(self, node: Node) -> Link:
        return self.cleanup.enter_context(closing(node.connect()))

    def stream(self, suffix: str = "", records: int = 0, **settings: Any) -> str:
        """Create a stream through the other node. Its records are "1", "2" and so on."""
        name = self.name + suffix
        spec = {"replicas": self.replicas, **settings}
        self.there.ask("ensure", kind="STREAM", name=name, stream=spec)
        self.place_streams()
        if records:
            self.there.ask("publish", stream=name, batch=batch(*range(1, records + 1)))
        return name

    def group(self, stream: str, **settings: Any) -> Fields:
        """Create a group through the other node. Return the fields that name it in requests."""
        self.there.ask("ensure", kind="GROUP", name=stream, group="g", group_spec=settings)
        return {"stream": stream, "group": "g"}


def batch(*payloads: object, **fields: Any) -> Fields:
    return {"records": [{"payload": str(payload), **fields} for payload in payloads]}


Prepare = Callable[[Scene], Case]


class Operation(NamedTuple):
    name: str
    prepare: Prepare
    covers: tuple[str, ...]
    layouts: tuple[Layout, ...]


OPERATIONS: dict[str, Operation] = {}


def operation(*covers: str, layouts: tuple[Layout, ...] = USUAL) -> Callable[[Prepare], Prepare]:
    """`covers` has the requests that `act` sends through `scene.client`, such as "timers SET"."""

    def register(prepare: Prepare) -> Prepare:
        name = prepare.__name__
        assert name not in OPERATIONS, f"two operations have the name {name}"
        OPERATIONS[name] = Operation(name, prepare, covers, layouts)
        return prepare

    return register
