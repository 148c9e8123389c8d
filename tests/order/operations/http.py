"""The routes of HTTP that change something, and its main reads."""

import http.client
import json
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any

from laws.verdict import NotYet, Refused, Unsure, eventually, expect, tolerating

from ..cluster import FAR, Node
from ..scene import Case, Scene, batch, operation

LEASE = "lease=1h"


def request(scene: Scene, method: str, path: str, body: object = "", **headers: str) -> Any:
    """Send one request to the client's node. For JSON Lines, return a list."""
    text = body if isinstance(body, str) else json.dumps(body)
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    port = scene.here.port
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=scene.patience)) as link:
        try:
            link.request(method, f"/v1/streams/{path}", text.encode() or None, headers)
            response = link.getresponse()
            content = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Unsure(f"HTTP: no answer: {error!r}") from None
    if response.status < 300:
        is_lines = method == "GET" and "/records" in path
        return [*map(json.loads, content.splitlines())] if is_lines else json.loads(content)
    problem = json.loads(content)
    said = f"HTTP {response.status} {problem['error']}: {problem.get('detail')}"
    if response.status in (503, 504):
        raise NotYet(said) if response.status == 503 else Unsure(said)
    raise Refused(problem["error"], said)


def asking(scene: Scene, member: str, *words: Any, **headers: str) -> Callable[[], Any]:
    """Return an act that sends one request, and returns a member of the answer."""
    return lambda: request(scene, *words, **headers).get(member)


def stream_has(stream: str, field: str, node: Node) -> object:
    """Return a number of the stream's information, or None if the stream is absent."""
    info = node.describe("stream", stream)
    return info.get(field, 0) if info else None


def group_has(stream: str, field: str, node: Node) -> object:
    info = node.describe("group", stream, "g")
    return info.get(field, 0) if info else None


def records_in(stream: str) -> Callable[[Node], object]:
    return partial(stream_has, stream, "records")


def delete(node: Node, path: str) -> None:
    with tolerating("NOT_FOUND", "ENSURE_FIRST"):
        node.request("DELETE", f"streams/{path}")


def new_group(scene: Scene, records: int = 3, **settings: Any) -> str:
    """Return the group's path."""
    scene.group(scene.stream(records=records), **settings)
    return f"{scene.name}/groups/g"


def fetch(node: Node, group: str) -> dict[str, Any]:
    """Take one message, and return the body that names it."""
    answer = json.loads(node.request("POST", f"streams/{group}/fetch?wait=60s&{LEASE}"))
    return {"receipts": [each["receipt"] for each in answer["messages"]]}


# --- streams and groups ---


@operation()
def http_create_stream(scene: Scene) -> Case:
    stream = scene.name

    def undo(node: Node) -> None:
        node.request("PUT", f"streams/{stream}")
        delete(node, stream)

    act = asking(scene, "result", "PUT", stream, If_None_Match="*")
    return Case(act, "created", records_in(stream), 0, undo=undo)


@operation(layouts=(FAR,))
def http_delete_stream(scene: Scene) -> Case:
    stream = scene.stream(records=3)

    def undo(node: Node) -> None:
        delete(node, stream)
        node.request("PUT", f"streams/{stream}")
        node.request("POST", f"streams/{stream}/records", "x")

    act = asking(scene, "result", "DELETE", stream)
    return Case(act, "deleted", records_in(stream), undo=undo, undone=1)


@operation(layouts=(FAR,))
def http_describe_stream(scene: Scene) -> Case:
    return Case(asking(scene, "records", "GET", scene.stream(records=3)), 3)


@operation(layouts=(FAR,))
def http_create_group(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    act = asking(scene, "result", "PUT", f"{stream}/groups/g")
    return Case(act, "created", partial(group_has, stream, "lag"), 3)


@operation(layouts=(FAR,))
def http_delete_group(scene: Scene) -> Case:
    act = asking(scene, "result", "DELETE", f"{new_group(scene)}?allow_data_loss")
    return Case(act, "deleted", partial(group_has, scene.name, "lag"))


@operation(layouts=(FAR,))
def http_purge(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    return Case(asking(scene, "purged", "POST", f"{stream}/purge?keep=1"), 2, records_in(stream), 1)


@operation(layouts=(FAR,))
def http_pause_and_resume(scene: Scene) -> Case:
    group = new_group(scene)
    steps = [asking(scene, "changed", "POST", f"{group}/{step}") for step in ("pause", "resume")]
    look = partial(group_has, scene.name, "paused")
    return Case(lambda: [step() for step in steps], [True, True], look, False)


@operation(layouts=(FAR,))
def http_seek(scene: Scene) -> Case:
    act = asking(scene, "floor", "POST", f"{new_group(scene)}/seek?to=3&allow_data_loss")
    return Case(act, 2, partial(group_has, scene.name, "floor"), 2)


def changing_dead_letter(scene: Scene, change: str, lag: int) -> Case:
    group = new_group(scene, 1, dlq={"stream": scene.stream("dead")})
    receipts = json.dumps(fetch(scene.there, group))
    scene.there.request("POST", f"streams/{group}/nack?reject", receipts)
    eventually(lambda: expect(group_has(scene.name, "dead", scene.there), "no dead letter"))

    def look(node: Node) -> object:
        return [group_has(scene.name, field, node) for field in ("dead", "lag")]

    act = asking(scene, "changed", "POST", f"{group}/dead-letters/{change}?offsets=all")
    return Case(act, 1, look, [0, lag])


@operation(layouts=(FAR,))
def http_replay_dead_letter(scene: Scene) -> Case:
    return changing_dead_letter(scene, "replay", 1)


@operation(layouts=(FAR,))
def http_drop_dead_letter(scene: Scene) -> Case:
    return changing_dead_letter(scene, "drop", 0)


# --- records, keys and timers ---


@operation()
def http_publish(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    return Case(asking(scene, "offset", "POST", f"{stream}/records", "x"), 4, records_in(stream), 4)


@operation(layouts=(FAR,))
def http_publish_lines(scene: Scene) -> Case:
    stream, lines = scene.stream(), '{"payload": "a"}\n{"payload": "b"}\n'
    path = f"{stream}/records"
    act = asking(scene, "last_offset", "POST", path, lines, Content_Type="application/jsonl")
    return Case(act, 2, records_in(stream), 2)


@operation()
def http_read(scene: Scene) -> Case:
    read = partial(request, scene, "GET", f"{scene.stream(records=3)}/records")
    return Case(lambda: [each.get("payload") for each in read()], ["1", "2", "3"])


@operation(layouts=(FAR,))
def http_remove_records(scene: Scene) -> Case:
    stream = scene.stream(records=3)
    act = asking(scene, "removed", "DELETE", f"{stream}/records?offsets=2")
    return Case(act, 1, records_in(stream), 2)


def new_key(scene: Scene) -> str:
    """Return the path of a key whose record has the offset 1."""
    stream = scene.stream(table=True)
    scene.there.ask("publish", stream=stream, batch=batch("old", key="k"))
    return f"{stream}/keys/k"


def value_of(key: str, node: Node) -> object:
    with tolerating("NOT_FOUND"):
        return json.loads(node.request("GET", f"streams/{key}"))["payload"]
    return None


@operation()
def http_put_key(scene: Scene) -> Case:
    key = new_key(scene)
    act = asking(scene, "offset", "PUT", key, "new", If_Match="*")
    return Case(act, 2, partial(value_of, key), "new")


@operation(layouts=(FAR,))
def http_delete_key(scene: Scene) -> Case:
    key = new_key(scene)
    return Case(asking(scene, "offset", "DELETE", key, If_Match="*"), 2, partial(value_of, key))


@operation(layouts=(FAR,))
def http_get_key(scene: Scene) -> Case:
    return Case(asking(scene, "payload", "GET", new_key(scene)), "old")


def timers_in(stream: str, node: Node) -> int:
    return len(json.loads(node.request("GET", f"streams/{stream}/timers"))["items"])


@operation()
def http_set_timer(scene: Scene) -> Case:
    stream = scene.stream(timers=True)
    act = asking(scene, "result", "POST", f"{stream}/timers", "x", Railgun_After="1d")
    return Case(act, "created", partial(timers_in, stream), 1)


@operation(layouts=(FAR,))
def http_cancel_timer(scene: Scene) -> Case:
    stream = scene.stream(timers=True)
    scene.there.request("PUT", f"streams/{stream}/timers/t", "x", Railgun_After="1d")
    act = asking(scene, "result", "DELETE", f"{stream}/timers/t")
    return Case(act, "cancelled", partial(timers_in, stream), 0)


# --- work queues ---


@operation()
def http_fetch(scene: Scene) -> Case:
    act = asking(scene, "messages", "POST", f"{new_group(scene, 1)}/fetch?wait=5s&{LEASE}")
    look = partial(group_has, scene.name, "in_flight")
    return Case(lambda: [each["offset"] for each in act()], [1], look, 1)


def settling(scene: Scene, route: str, field: str, state: int) -> Case:
    group = new_group(scene, 1)
    act = asking(scene, "done", "POST", f"{group}/{route}", fetch(scene.there, group))
    return Case(act, 1, partial(group_has, scene.name, field), state)


@operation()
def http_ack(scene: Scene) -> Case:
    return settling(scene, "ack", "floor", 1)


@operation(layouts=(FAR,))
def http_nack(scene: Scene) -> Case:
    return settling(scene, "nack?delay=1h", "in_flight", 0)


@operation(layouts=(FAR,))
def http_extend(scene: Scene) -> Case:
    return settling(scene, f"extend?{LEASE}", "in_flight", 1)


@operation()
def http_commit(scene: Scene) -> Case:
    group, results = new_group(scene, 1), scene.stream("results")
    outputs = [{"stream": results, "records": [{"payload": "x"}]}]
    body = {"outputs": outputs, **fetch(scene.there, group)}

    def look(node: Node) -> object:
        return group_has(scene.name, "floor", node), records_in(results)(node)

    return Case(asking(scene, "done", "POST", f"{group}/commit", body), 1, look, (1, 1))
