"""Two requests on one connection, the second sent without waiting. They must act in this order."""

from collections.abc import Callable

from ..frames import Fields
from ..scene import EVERY, Case, Scene, batch, operation
from .access import User
from .catalog import CREATED, DELETE, UPDATED, Thing, existing
from .groups import ONE, filled_group, numbers, take_first
from .records import TIMER, payloads, timers

Request = tuple[str, Fields, str]  # the frame, its fields, and the answer's field that counts


def pipelined(scene: Scene, *requests: Request) -> Callable[[], list[object]]:
    def act() -> list[object]:
        sent = [
            (scene.client.send(frame, int(frame == "ack"), **fields), key)  # a consumer's channel
            for frame, fields, key in requests
        ]
        return [scene.client.answer(corr).get(key) for corr, key in sent]

    return act


def publishing(stream: str, payload: str) -> Request:
    return "publish", {"stream": stream, "batch": batch(payload)}, "base_offset"


@operation(layouts=EVERY)
def pair_publish_publish(scene: Scene) -> Case:
    stream = scene.stream()
    act = pipelined(scene, publishing(stream, "x"), publishing(stream, "y"))
    return Case(act, [1, 2], payloads(stream), ["x", "y"])


@operation(layouts=EVERY)
def pair_purge_publish(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    act = pipelined(scene, ("purge", {"stream": stream}, "purged"), publishing(stream, "x"))
    return Case(act, [3, 4], payloads(stream), ["x"])


@operation()
def pair_publish_purge(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    act = pipelined(scene, publishing(stream, "x"), ("purge", {"stream": stream}, "purged"))
    return Case(act, [4, 4], payloads(stream), [])


@operation()
def pair_pause_resume(scene: Scene) -> Case:
    group = filled_group(scene)
    requests = [("group_control", {"op": op, **group}, "changed") for op in ("PAUSE", "RESUME")]
    return Case(pipelined(scene, *requests), [1, 1], numbers(group, "paused"), [0])


@operation()
def pair_floors(scene: Scene) -> Case:
    group = filled_group(scene)
    requests = [
        ("group_control", {"op": "SET_FLOOR", "floor": n, **group}, "floor") for n in (2, 1)
    ]
    return Case(pipelined(scene, *requests), [2, 1], numbers(group, "floor"), [1])


@operation()
def pair_publish_ack(scene: Scene) -> Case:
    """A worker stores its result, and then acknowledges the job."""
    group = filled_group(scene)
    take_first(scene.client, group)
    ack = "ack", {"ranges": ONE, "sync": True}, ""
    return Case(
        pipelined(scene, publishing(scene.name, "x"), ack),
        [4, None],
        numbers(group, "floor", "lag"),
        [1, 3],
    )


@operation()
def pair_set_cancel_timer(scene: Scene) -> Case:
    stream = scene.stream(timers=True)
    setting = "timers", {"op": "SET", "stream": stream, "batch": TIMER}, ""
    cancelling = "timers", {"op": "CANCEL", "stream": stream, "name": "t"}, ""
    return Case(pipelined(scene, setting, cancelling), [None, None], timers(stream), [])


@operation()
def pair_create_update(scene: Scene) -> Case:
    thing = Thing(scene, "stream")
    requests = [("ensure", thing.ensuring(f"v{n}", n), "result") for n in (1, 2)]
    return Case(pipelined(scene, *requests), [CREATED, UPDATED], thing.description, "v2")


@operation()
def pair_delete_create(scene: Scene) -> Case:
    thing = existing(scene, "group")
    deleting = "delete", thing.fields | DELETE, ""
    act = pipelined(scene, deleting, ("ensure", thing.ensuring("new", 1), "result"))
    return Case(act, [None, CREATED], thing.description, "new")


@operation()
def pair_roles(scene: Scene) -> Case:
    user = User(scene)
    request = {"op": "SET_ROLES", "user": user.name}
    requests = [("access", request | {"roles": role}, "") for role in ("admin", "read")]
    return Case(pipelined(scene, *requests), [None, None], user.roles, ["read"])
