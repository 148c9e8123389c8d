"""What the questions cost that JetStream's monitors repeat, for scale.py."""
import contextlib
import json
import time
from collections.abc import Callable

from gateways import Gateway
from plain_clients import Nats
from settings import Settings

SUBJECTS, STREAMS = (30_000, 300_000), (300, 3_000)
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
    with Gateway(settings, settings.programs, "nats") as node, connect(node) as link:
        request_all(link, [f"$JS.API.STREAM.CREATE.s{n}" for n in range(count)], "")
        request_all(link, [f"s{n}" for n in range(count)], "x")
        return {"account info, processor µs": cost(node, lambda: link.request("$JS.API.INFO", ""))}
