"""Streams, consumers, messages and buckets of JetStream, and core NATS's publishes to a stream."""

import json
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any

from jetstream_peer import SECOND, Message
from laws.verdict import tolerating

from ..clients import Nats
from ..cluster import FAR, Node
from ..scene import Case, Scene, operation

NO_CONSUMER, NO_STREAM = "JetStream 10014", "JetStream 10059"
WAIT = 60 * SECOND
DURABLE = {"durable_name": "c", "ack_policy": "explicit", "ack_wait": 3600 * SECOND}
BUCKET = {"max_msgs_per_subject": 1, "allow_rollup_hdrs": True, "allow_direct": True}
LAST_OF_SUBJECT = "Nats-Expected-Last-Subject-Sequence"


def connect(scene: Scene) -> Nats:
    return scene.cleanup.enter_context(closing(Nats(scene.here, scene.patience)))


def api(node: Node, subject: str, body: object = None) -> Any:
    with closing(Nats(node)) as client:
        return client.api(subject, body)


def config_of(scene: Scene, **settings: Any) -> dict[str, Any]:
    name = scene.name
    return {"name": name, "subjects": [f"{name}.*"], "num_replicas": scene.replicas, **settings}


def fill(node: Node, stream: str, messages: int) -> None:
    """The subjects end with 1, 2 and so on."""
    with closing(Nats(node)) as client:
        client.store_all(*((f"{stream}.{number + 1}", "") for number in range(messages)))


def new_stream(scene: Scene, messages: int = 3, **settings: Any) -> str:
    api(scene.there, f"STREAM.CREATE.{scene.name}", config_of(scene, **settings))
    fill(scene.there, scene.name, messages)
    return scene.name


def creation(stream: str, action: str = "create", /, **config: Any) -> tuple[str, object]:
    name = config.get("name") or config["durable_name"]
    body = {"stream_name": stream, "action": action, "config": config}
    return f"CONSUMER.CREATE.{stream}.{name}", body


def new_consumer(scene: Scene, stream: str, **config: Any) -> str:
    """Return STREAM.CONSUMER."""
    api(scene.there, *creation(stream, **DURABLE, **config))
    return f"{stream}.c"


def at(answer: Any, path: str) -> Any:
    for name in path.split("."):
        answer = answer.get(name)
    return answer


def stream_has(stream: str, path: str, node: Node) -> Any:
    """Return a part of the stream's information, or None if the stream is absent."""
    with tolerating(NO_STREAM):
        return at(api(node, f"STREAM.INFO.{stream}"), path)


def consumer_has(consumer: str, path: str, node: Node) -> Any:
    with tolerating(NO_CONSUMER):
        return at(api(node, f"CONSUMER.INFO.{consumer}"), path)


def messages_in(stream: str) -> Callable[[Node], object]:
    return partial(stream_has, stream, "state.messages")


def asking(scene: Scene, path: str, subject: str, body: object = None) -> Callable[[], Any]:
    """Return an act that sends one request of the API, and returns a part of the answer."""
    client = connect(scene)
    return lambda: at(client.api(subject, body), path)


def storing(scene: Scene, subject: str, header: str = "") -> Callable[[], object]:
    """Return an act that publishes, and returns the sequence and whether it was a duplicate."""
    client = connect(scene)

    def act() -> object:
        answer = client.store(subject, header=header)
        return answer["seq"], "duplicate" in answer

    return act


def delete(node: Node, subject: str) -> None:
    with tolerating(NO_STREAM, NO_CONSUMER):
        api(node, subject)


# --- streams ---


@operation()
def nats_create_stream(scene: Scene) -> Case:
    stream = scene.name
    request = f"STREAM.CREATE.{stream}", config_of(scene)

    def undo(node: Node) -> None:
        api(node, *request)
        delete(node, f"STREAM.DELETE.{stream}")

    return Case(asking(scene, "did_create", *request), True, messages_in(stream), 0, undo=undo)


@operation()
def nats_update_stream(scene: Scene) -> Case:
    subject = f"STREAM.UPDATE.{new_stream(scene)}"
    return Case(
        act=asking(scene, "config.max_msgs", subject, config_of(scene, max_msgs=10)),
        answer=10,
        look=partial(stream_has, scene.name, "config.max_msgs"),
        state=10,
        undo=lambda node: api(node, subject, config_of(scene, max_msgs=20)),
        undone=20,
    )


@operation()
def nats_delete_stream(scene: Scene) -> Case:
    subject = f"STREAM.DELETE.{new_stream(scene)}"

    def undo(node: Node) -> None:
        delete(node, subject)
        api(node, f"STREAM.CREATE.{scene.name}", config_of(scene))
        fill(node, scene.name, 1)

    act = asking(scene, "success", subject)
    return Case(act, True, messages_in(scene.name), undo=undo, undone=1)


@operation()
def nats_purge(scene: Scene) -> Case:
    subject = f"STREAM.PURGE.{new_stream(scene)}"

    def undo(node: Node) -> None:
        api(node, subject)
        fill(node, scene.name, 1)

    act = asking(scene, "purged", subject)
    return Case(act, 3, messages_in(scene.name), 0, undo=undo, undone=1)


@operation(layouts=(FAR,))
def nats_purge_all_but_one(scene: Scene) -> Case:
    stream = new_stream(scene)
    act = asking(scene, "purged", f"STREAM.PURGE.{stream}", {"keep": 1})
    return Case(act, 2, messages_in(stream), 1)


@operation()
def nats_purge_subject(scene: Scene) -> Case:
    stream = new_stream(scene)
    act = asking(scene, "purged", f"STREAM.PURGE.{stream}", {"filter": f"{stream}.2"})
    return Case(act, 1, messages_in(stream), 2)


@operation()
def nats_delete_message(scene: Scene) -> Case:
    stream = new_stream(scene)
    act = asking(scene, "success", f"STREAM.MSG.DELETE.{stream}", {"seq": 2})
    return Case(act, True, messages_in(stream), 2)


@operation(layouts=(FAR,))
def nats_step_down(scene: Scene) -> Case:
    stream = new_stream(scene)
    act = asking(scene, "success", f"STREAM.LEADER.STEPDOWN.{stream}")
    return Case(act, True, messages_in(stream), 3)


@operation()
def nats_stream_info(scene: Scene) -> Case:
    stream = new_stream(scene)
    act = asking(scene, "state.subjects", f"STREAM.INFO.{stream}", {"subjects_filter": "*.2"})
    return Case(act, {f"{stream}.2": 1})


@operation(layouts=(FAR,))
def nats_list_streams(scene: Scene) -> Case:
    act = asking(scene, "streams", "STREAM.LIST", {"subject": f"{new_stream(scene)}.1"})
    return Case(lambda: [each["state"]["messages"] for each in act()], [3])


@operation(layouts=(FAR,))
def nats_get_message(scene: Scene) -> Case:
    stream = new_stream(scene)
    act = asking(scene, "message.seq", f"STREAM.MSG.GET.{stream}", {"last_by_subj": f"{stream}.2"})
    return Case(act, 2)


# --- publishing ---


@operation()
def nats_publish(scene: Scene) -> Case:
    stream = new_stream(scene)
    return Case(storing(scene, f"{stream}.a"), (4, False), messages_in(stream), 4)


@operation(layouts=(FAR,))
def nats_publish_with_id(scene: Scene) -> Case:
    stream = new_stream(scene)
    act = storing(scene, f"{stream}.a", "Nats-Msg-Id: one")
    return Case(lambda: [act(), act()], [(4, False), (4, True)], messages_in(stream), 4)


@operation()
def nats_publish_without_reply(scene: Scene) -> Case:
    stream, client = new_stream(scene), connect(scene)

    def act() -> object:
        client.send(f"PUB {stream}.a 1\r\nx")
        return client.store(f"{stream}.b")["seq"]

    return Case(act, 5, messages_in(stream), 5)


@operation()
def nats_rollup(scene: Scene) -> Case:
    stream = new_stream(scene, allow_rollup_hdrs=True)
    act = storing(scene, f"{stream}.a", "Nats-Rollup: all")
    return Case(act, (4, False), messages_in(stream), 1)


@operation(layouts=(FAR,))
def nats_schedule(scene: Scene) -> Case:
    stream, client = new_stream(scene, 0, allow_msg_schedules=True), connect(scene)
    header = f"Nats-Schedule: @every 24h\r\nNats-Schedule-Target: {stream}.run"

    def act() -> object:
        stored = client.store(f"{stream}.a", header=header)
        purged = client.api(f"STREAM.PURGE.{stream}", {"filter": f"{stream}.a"})
        return "duplicate" in stored, purged["purged"]

    return Case(act, (False, 1))


@operation()
def nats_publish_chain(scene: Scene) -> Case:
    stream, client = new_stream(scene), connect(scene)
    chain = [(f"{stream}.a", f"Nats-Expected-Last-Sequence: {last}") for last in (3, 4, 5)]
    return Case(lambda: client.store_all(*chain), [4, 5, 6], messages_in(stream), 6)


@operation(layouts=(FAR,))
def nats_rollup_then_publish(scene: Scene) -> Case:
    stream, client = new_stream(scene, allow_rollup_hdrs=True), connect(scene)
    pair = (f"{stream}.a", "Nats-Rollup: all"), (f"{stream}.b", "")
    return Case(lambda: client.store_all(*pair), [4, 5], messages_in(stream), 2)


# --- buckets ---


def revision_of(stream: str, key: str, client: Nats) -> int | None:
    found = client.request(f"$JS.API.DIRECT.GET.{stream}.{stream}.{key}", "")
    headers = dict(line.split(": ") for line in found.headers.splitlines()[1:] if line)
    return None if found.status == "404" else int(headers["Nats-Sequence"])


def changing_key(scene: Scene, key: str, header: str, messages: int) -> Case:
    stream = new_stream(scene, **BUCKET)

    def look(node: Node) -> object:
        with closing(Nats(node)) as client:
            return revision_of(stream, key, client), messages_in(stream)(node)

    return Case(storing(scene, f"{stream}.{key}", header), (4, False), look, (4, messages))


@operation()
def nats_create_key(scene: Scene) -> Case:
    return changing_key(scene, "new", f"{LAST_OF_SUBJECT}: 0", 4)


@operation(layouts=(FAR,))
def nats_update_key(scene: Scene) -> Case:
    return changing_key(scene, "2", f"{LAST_OF_SUBJECT}: 2", 3)


@operation(layouts=(FAR,))
def nats_purge_key(scene: Scene) -> Case:
    return changing_key(scene, "2", "KV-Operation: PURGE\r\nNats-Rollup: sub", 3)


@operation()
def nats_get_key(scene: Scene) -> Case:
    stream, client = new_stream(scene, **BUCKET), connect(scene)
    return Case(lambda: [revision_of(stream, key, client) for key in ("2", "absent")], [2, None])


@operation()
def nats_watch_keys(scene: Scene) -> Case:
    stream, client = new_stream(scene, **BUCKET), connect(scene)
    config = {"name": "watch", "deliver_policy": "last_per_subject", "ack_policy": "none"}
    config |= {"deliver_subject": f"to.{stream}", "filter_subject": f"{stream}.*"}
    client.send(f"SUB to.{stream} keys")

    def next_key() -> Message:
        return client.others.pop(0) if client.others else client.receive("keys")

    def act() -> object:
        client.api(*creation(stream, mem_storage=True, num_replicas=1, **config))
        return [next_key().seq for _ in range(3)]

    return Case(act, [1, 2, 3])


# --- consumers ---


@operation()
def nats_create_consumer(scene: Scene) -> Case:
    stream = new_stream(scene)
    request = creation(stream, **DURABLE)

    def undo(node: Node) -> None:
        api(node, *request)
        delete(node, f"CONSUMER.DELETE.{stream}.c")

    look = partial(consumer_has, f"{stream}.c", "num_pending")
    return Case(asking(scene, "num_pending", *request), 3, look, 3, undo=undo)


@operation(layouts=(FAR,))
def nats_create_consumer_with_dead_letters(scene: Scene) -> Case:
    stream = new_stream(scene, retention="workqueue")
    act = asking(scene, "num_pending", *creation(stream, max_deliver=2, **DURABLE))
    return Case(act, 3, partial(consumer_has, f"{stream}.c", "num_pending"), 3)


@operation(layouts=(FAR,))
def nats_update_consumer(scene: Scene) -> Case:
    stream, path = new_stream(scene), "config.max_ack_pending"
    update = partial(creation, stream, "update", **DURABLE)
    return Case(
        look=partial(consumer_has, new_consumer(scene, stream), path),
        act=asking(scene, path, *update(max_ack_pending=10)),
        answer=10,
        state=10,
        undo=lambda node: api(node, *update(max_ack_pending=20)),
        undone=20,
    )


@operation(layouts=(FAR,))
def nats_pause_consumer(scene: Scene) -> Case:
    consumer = new_consumer(scene, new_stream(scene))
    until = {"pause_until": "2100-01-01T00:00:00Z"}
    act = asking(scene, "paused", f"CONSUMER.PAUSE.{consumer}", until)
    return Case(act, True, partial(consumer_has, consumer, "paused"), True)


@operation()
def nats_reset_consumer(scene: Scene) -> Case:
    consumer = new_consumer(scene, new_stream(scene))
    subject = f"CONSUMER.RESET.{consumer}"
    return Case(
        act=asking(scene, "num_pending", subject, {"seq": 3}),
        answer=1,
        look=partial(consumer_has, consumer, "num_pending"),
        state=1,
        undo=lambda node: api(node, subject, {"seq": 2}),
        undone=2,
    )


@operation()
def nats_delete_consumer(scene: Scene) -> Case:
    stream = new_stream(scene)
    consumer = new_consumer(scene, stream)
    subject = f"CONSUMER.DELETE.{consumer}"

    def undo(node: Node) -> None:
        delete(node, subject)
        api(node, *creation(stream, **DURABLE))

    look = partial(consumer_has, consumer, "num_pending")
    return Case(asking(scene, "success", subject), True, look, undo=undo, undone=3)


@operation(layouts=(FAR,))
def nats_list_consumers(scene: Scene) -> Case:
    new_consumer(scene, stream := new_stream(scene))
    act = asking(scene, "consumers", f"CONSUMER.LIST.{stream}")
    return Case(lambda: [each["num_pending"] for each in act()], [3])


def pull(client: Nats, consumer: str) -> Message:
    body = json.dumps({"batch": 1, "expires": WAIT})
    return client.request(f"$JS.API.CONSUMER.MSG.NEXT.{consumer}", body)


def working(scene: Scene, *verdicts: str, **settings: Any) -> Case:
    """Pull the only message once for each verdict, and wait for the verdict's confirmation."""
    consumer, client = new_consumer(scene, new_stream(scene, 1, **settings)), connect(scene)

    def work(verdict: str) -> object:
        message = pull(client, consumer)
        return message.seq, message.status or client.request(message.reply, verdict).status

    return Case(
        act=lambda: [work(verdict) for verdict in verdicts],
        answer=[(1, "")] * len(verdicts),
        look=partial(consumer_has, consumer, "ack_floor.stream_seq"),
        state=1,
    )


@operation()
def nats_pull_and_ack(scene: Scene) -> Case:
    return working(scene, "+ACK")


@operation(layouts=(FAR,))
def nats_work_queue(scene: Scene) -> Case:
    return working(scene, "+ACK", retention="workqueue")


@operation(layouts=(FAR,))
def nats_nak_and_term(scene: Scene) -> Case:
    return working(scene, "-NAK", "+TERM")


@operation(layouts=(FAR,))
def nats_pull_without_waiting(scene: Scene) -> Case:
    consumer, client = new_consumer(scene, new_stream(scene)), connect(scene)

    def act() -> object:
        body = json.dumps({"batch": 1, "no_wait": True})
        message = client.request(f"$JS.API.CONSUMER.MSG.NEXT.{consumer}", body)
        return message.status or message.seq

    return Case(act, 1)


@operation(layouts=(FAR,))
def nats_ordered_consumer(scene: Scene) -> Case:
    stream, client = new_stream(scene), connect(scene)
    config = {"name": "reader_1", "ack_policy": "none", "mem_storage": True, "num_replicas": 1}

    def act() -> object:
        client.api(*creation(stream, inactive_threshold=WAIT, **config))
        return [each.seq for each in client.pull(f"{stream}.reader_1", 3, expires=WAIT)]

    return Case(act, [1, 2, 3])
