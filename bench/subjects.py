"""What the requests cost that JetStream's clients and monitors repeat, for scale.py."""
import contextlib
import itertools
import json
import time
from collections.abc import Callable

from gateways import Gateway
from plain_clients import Nats
from settings import Settings

SUBJECTS, STREAMS = (30_000, 300_000), (300, 3_000)
OBJECTS, CONSUMERS = (200, 2_000), (200, 2_000)
REPEATS, WINDOW = 200, 500


def connect(node: Gateway) -> contextlib.closing[Nats]:
    return contextlib.closing(Nats(int(node.address().split(":")[-1]), "_INBOX.bench"))


def request_all(link: Nats, subjects: list[str], payload: str) -> None:
    for first in range(0, len(subjects), WINDOW):
        for subject in subjects[first:first + WINDOW]:
            link.publish(subject, payload, link.subject)
        for _ in subjects[first:first + WINDOW]:
            link.receive()


def cost(node: Gateway, step: Callable[[], None]) -> float:
    """Returns the node's processor µs for a step that was taken before."""
    step()
    time.sleep(2)  # the node finishes the work of the preparation
    before = node.cpu_seconds()
    for _ in range(REPEATS):
        step()
    return (node.cpu_seconds() - before) / REPEATS * 1e6


def many_subjects(settings: Settings, count: int) -> dict[str, float]:
    def after_publish(request: str, body: str = "") -> float:
        def step() -> None:
            link.request("a.1.b", "x")
            link.request(f"$JS.API.{request}", body)
        return cost(node, step)

    with Gateway(settings, settings.programs, "nats") as node, connect(node) as link:
        link.request("$JS.API.STREAM.CREATE.a", json.dumps({"subjects": ["a.>"]}))
        request_all(link, [f"a.{n % 1000}.{n if n % 7 else 'b'}" for n in range(count)], "x")
        link.request("$JS.API.CONSUMER.DURABLE.CREATE.a.c", json.dumps({"config": {
            "durable_name": "c", "ack_policy": "explicit", "filter_subject": "a.*.b"}}))
        return {"a publish and stream info, processor µs": after_publish("STREAM.INFO.a"),
                "a publish and consumer info with a filter, processor µs":
                    after_publish("CONSUMER.INFO.a.c"),
                "a publish and the last message of a wildcard, processor µs":
                    after_publish("STREAM.MSG.GET.a", json.dumps({"last_by_subj": "a.7.*"}))}


def many_streams(settings: Settings, count: int) -> dict[str, float]:
    def publish_and_ask() -> None:
        link.request(f"s{next(serials) % count}", "x")
        link.request("$JS.API.INFO", "")

    serials = itertools.count()
    with Gateway(settings, settings.programs, "nats") as node, connect(node) as link:
        request_all(link, [f"$JS.API.STREAM.CREATE.s{n}" for n in range(count)], "")
        request_all(link, [f"s{n}" for n in range(count)], "x")
        return {"account info, processor µs": cost(node, lambda: link.request("$JS.API.INFO", "")),
                "a publish and account info, processor µs": cost(node, publish_and_ask)}


def many_objects(settings: Settings, count: int) -> dict[str, float]:
    def get() -> None:
        """The requests of nats.go."""
        serial = next(serials)
        name, inbox = f"o{serial * 7 % count}", f"_INBOX.get{serial}"
        link.request("$JS.API.STREAM.MSG.GET.OBJ_b", json.dumps({"last_by_subj": f"$O.b.M.{name}"}))
        link.socket.sendall(f"SUB {inbox} get{serial}\r\n".encode())
        link.request(f"$JS.API.CONSUMER.CREATE.OBJ_b.c{serial}", json.dumps({"config": {
            "deliver_subject": inbox, "filter_subject": f"$O.b.C.{name}", "ack_policy": "none",
            "flow_control": True, "idle_heartbeat": 5 * 10**9, "num_replicas": 1}}))
        link.receive()
        link.socket.sendall(f"UNSUB get{serial}\r\n".encode())
        link.request(f"$JS.API.CONSUMER.DELETE.OBJ_b.c{serial}", "")

    serials = itertools.count()
    with Gateway(settings, settings.programs, "nats") as node, connect(node) as link:
        link.request("$JS.API.STREAM.CREATE.OBJ_b",
                     json.dumps({"subjects": ["$O.b.>"], "allow_rollup_hdrs": True}))
        request_all(link, [f"$O.b.{part}.o{n}" for n in range(count) for part in "CM"], "x" * 200)
        return {"get a small object, processor µs": cost(node, get)}


def many_consumers(settings: Settings, count: int) -> dict[str, float]:
    def job() -> None:
        link.request("jobs.7", "x")
        link.publish("$JS.API.CONSUMER.MSG.NEXT.jobs.c7", "1", link.subject)
        link.request(link.receive(), "+ACK")

    with Gateway(settings, settings.programs, "nats") as node, connect(node) as link:
        link.request("$JS.API.STREAM.CREATE.jobs",
                     json.dumps({"subjects": ["jobs.>"], "retention": "workqueue"}))
        for n in range(count):
            link.request(f"$JS.API.CONSUMER.DURABLE.CREATE.jobs.c{n}", json.dumps({"config": {
                "durable_name": f"c{n}", "ack_policy": "explicit", "filter_subject": f"jobs.{n}"}}))
        return {"one job at a time, processor µs": cost(node, job)}
