"""Commands of adminctl, which has the C library's timeouts and its own steps."""

from typing import Any

from ..cluster import FAR
from ..scene import Case, Scene, operation
from .catalog import existing
from .groups import filled_group, numbers
from .records import payloads


def adminctl(scene: Scene, line: str) -> Any:
    timeout = f"{scene.patience * 1000:.0f}ms"
    return scene.here.adminctl(*line.split(), "--timeout", timeout)


@operation(layouts=(FAR,))
def adminctl_delete(scene: Scene) -> Case:
    thing = existing(scene, "stream")
    return Case(
        lambda: bool(adminctl(scene, f"stream delete {scene.name} --yes {scene.name}")),
        True,
        thing.description,
        None,
        undo=thing.make_anew,
        undone="anew",
    )


@operation(layouts=(FAR,))
def adminctl_set(scene: Scene) -> Case:
    thing = existing(scene, "stream")
    line = f"stream set {scene.name} description=new"
    return Case(lambda: bool(adminctl(scene, line)), True, thing.description, "new")


@operation()
def adminctl_purge(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    line = f"stream purge {stream} --yes {stream}"
    return Case(lambda: adminctl(scene, line)["purged"], 3, payloads(stream), [])


@operation()
def adminctl_publish(scene: Scene) -> Case:
    stream = scene.stream()
    return Case(lambda: bool(adminctl(scene, f"pub {stream} x")), True, payloads(stream), ["x"])


@operation()
def adminctl_consume(scene: Scene) -> Case:
    floor = numbers(filled_group(scene), "floor")
    line = f"consume {scene.name} -g g -n 1"
    return Case(lambda: [each["offset"] for each in adminctl(scene, line)], [1], floor, [1])
