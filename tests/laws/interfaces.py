"""interfaces: an operation has the same effect or the same refusal through every interface.

Each interface gets a stream of its own, in the same state. A new rule of the server belongs in
TRIALS, with the outcome that the manual promises.
"""

from dataclasses import dataclass, field
from functools import partial
from typing import Any

from .callers import Caller, Fields, all_callers
from .nodes import Node
from .verdict import Law, Refused, eventually, expect, require
from .world import World

PAYLOADS = ["a", "b", "c"]  # each is also its record's key and ID
# The options of each kind of stream. All have the group `work`, in version 2. In a topic, each
# partition has one of the records.
KINDS = {"stream": [], "topic": ["--partitions=3"], "queue": ["--retention=acked"]}


@dataclass
class Trial:
    kind: str
    op: str
    fields: Fields
    refusal: str = ""  # then nothing may change
    gets: list[str] = field(default_factory=list)


def group(name: str, **more: object) -> Fields:
    return {"group": name} | more


def record(payload: str, key: str, identifier: str = "") -> Fields:
    message = {"payload": payload, "key": key} | ({"id": identifier} if identifier else {})
    return {"message": message}


LATER = record("d", "d") | {"when": {"after_ms": 1}}
TRIALS = {
    # Settings take effect, or are refused.
    "raise": Trial("stream", "ensure_stream", {"version": 2, "record_max_bytes": 9000}),
    "limit": Trial("stream", "ensure_stream", {"version": 2, "max_records": 1}, "DIFFERS"),
    "idle-limit": Trial("queue", "ensure_stream", {"version": 2, "max_records": 9}, "BAD_CONFIG"),
    "stale": Trial("stream", "ensure_group", group("work", ack_wait_ms=7000), "VERSION_CONFLICT"),
    "no-target": Trial("stream", "ensure_group", group("new", dlq_max_failed=3), "BAD_CONFIG"),
    "nats-filter": Trial("stream", "ensure_group", group("new", filter="eu.>"), "BAD_CONFIG"),
    "nats-read": Trial("stream", "read", {"filter": "eu.>", "count": 1}, "BAD_REQUEST"),
    "no-timers": Trial("stream", "schedule", LATER, "BAD_REQUEST"),
    # Message IDs count by default.
    "repeat": Trial("stream", "publish", record("a", "a", "a")),
    "other-payload": Trial("stream", "publish", record("d", "a", "a"), "DUPLICATE_MISMATCH"),
    "other-key": Trial("stream", "publish", record("a", "d", "a"), "DUPLICATE_MISMATCH"),
    # A queue loses no job unasked.
    "look": Trial("queue", "consume", group("look", start={"last": 1}, count=1), gets=["c"]),
    "skip": Trial("queue", "seek", group("work", to="latest"), "DIFFERS"),
    "seek": Trial("stream", "seek", group("work", to="latest")),
    "purge": Trial("stream", "purge", {}),
    # A topic's name means the whole topic.
    "all-settings": Trial("topic", "ensure_stream", {"version": 2, "record_max_bytes": 9000}),
    "all-groups": Trial("topic", "ensure_group", group("new", ack_wait_ms=7000)),
    "by-key": Trial("topic", "publish", record("d", "customer-1")),
    "get": Trial("topic", "get", {"key": "c"}, gets=["c"]),
    "read": Trial("topic", "read", {"count": 3}, gets=PAYLOADS),
    "work": Trial("topic", "consume", group("work", count=3), gets=PAYLOADS),
    "from-offset": Trial("topic", "read", {"start": {"offset": 1}, "count": 1}, "BAD_REQUEST"),
    "at-offset": Trial("topic", "publish", record("d", "a") | {"expect_offset": 2}, "BAD_REQUEST"),
    "to-offset": Trial("topic", "seek", group("work", to=2), "BAD_REQUEST"),
    "purge-all": Trial("topic", "purge", {}, "BAD_REQUEST"),
    "delete-groups": Trial("topic", "delete_group", group("work"), "BAD_REQUEST"),
    "delete-all": Trial("topic", "delete_stream", {}, "BAD_REQUEST"),
}
# adminctl refuses some commands before it asks the server.
LOCAL_REFUSALS = {"USAGE": "BAD_REQUEST"}


def prepare(node: Node, kind: str, name: str) -> list[str]:
    """Return the names of the partitions."""
    node.insist("stream", "ensure", name, *KINDS[kind])
    node.ensure(f"streams/{name}/groups/work?version=2")
    partitions = [f"{name}._p{at}" for at in range(3)] if kind == "topic" else [name]
    for at, text in enumerate(PAYLOADS):
        path = f"streams/{partitions[at % len(partitions)]}/records"
        node.http("POST", path, text, Railgun_Key=text, Idempotency_Key=text)
    return partitions


def state_of(node: Node, partitions: list[str]) -> list[Any]:
    """Return the settings, records and groups of each partition, without what names the stream."""
    state: list[Any] = []
    for partition in partitions:
        path = f"streams/{partition}"
        records = [(each["offset"], each["payload"]) for each in node.get(f"{path}/records")]
        names = [each["group"] for each in node.get(f"{path}/groups")]
        groups = {name: node.get(f"{path}/groups/{name}") for name in names}
        positions = {name: (each["spec"], each["floor"]) for name, each in groups.items()}
        state.append((node.get(path)["spec"], records, positions))
    return state


def attempt(caller: Caller, trial: Trial, stream: str) -> tuple[str, list[str]]:
    """Return the refusal, and the payloads that the caller has got."""
    try:
        return "", sorted(caller.call(trial.op, trial.fields | {"stream": stream}))
    except Refused as refusal:
        if LOCAL_REFUSALS.get(refusal.error, refusal.error) != trial.refusal:
            raise
        return trial.refusal, []


def compare_trial(world: World, callers: list[Caller], title: str, trial: Trial) -> None:
    node, wanted = world.node, None
    for caller in [each for each in callers if each.offers(trial.op)]:
        name = f"{title.replace('-', '_')}.{caller.name}"
        with world.checking(Law.ALIKE, trial.op, name):
            partitions = prepare(node, trial.kind, name)
            before = state_of(node, partitions)
            outcome = attempt(caller, trial, name)
            require(outcome == (trial.refusal, trial.gets), f"the outcome is {outcome}")
            wanted = before if trial.refusal else wanted or state_of(node, partitions)
            eventually(partial(expect_state, node, partitions, wanted))


def expect_state(node: Node, partitions: list[str], wanted: list[Any]) -> None:
    found = state_of(node, partitions)
    expect(found == wanted, f"the stream is {found}, not {wanted}")


def compare(world: World) -> None:
    with all_callers(world.node) as callers:
        for title, trial in TRIALS.items():
            compare_trial(world, callers, title, trial)
