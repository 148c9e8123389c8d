"""topics: a Kafka topic that gets more partitions between all kinds of maintenance."""

from functools import partial

from .verdict import Law, eventually, expect, require
from .world import World

NAME, KEYS, PARTITIONS_MAX = "growing", 6, 4
PATH = f"streams/{NAME}"


def begin(world: World) -> list[str]:
    """Return the list for the payloads that `judge` publishes."""
    with world.checking(Law.SUCCESS, "create", NAME):
        world.node.insist("stream", "ensure", NAME, "--partitions", 2)
        world.node.ensure(f"{PATH}/groups/all", {"ack_wait_ms": 3_600_000})
    return []


def judge(world: World, sent: list[str], step: str) -> None:
    """The topic's name reaches every record: for a reader, for a read by key, and for a group."""
    node, turn = world.node, len(sent) // KEYS
    new = [f"{key}.{turn}" for key in range(KEYS)]
    worked: set[str] = set()

    def work() -> None:
        messages = node.http("POST", f"{PATH}/groups/all/fetch?limit=100&wait=100ms")["messages"]
        if receipts := [message["receipt"] for message in messages]:
            node.http("POST", f"{PATH}/groups/all/ack", {"receipts": receipts})
        worked.update(message["payload"] for message in messages)
        expect(worked >= {*new}, f"the group does not get {sorted({*new} - worked)}")

    with world.checking(Law.MAINTENANCE, step, NAME):
        node.insist("stream", "set", NAME, "--partitions", min(2 + turn, PARTITIONS_MAX))
        for key, payload in enumerate(new):
            headers = {"Railgun_Key": f"k{key}", "Idempotency_Key": payload}
            eventually(partial(node.http, "POST", f"{PATH}/records", payload, **headers))
        sent += new
        read = [record["payload"] for record in node.insist("read", NAME)]
        require(sorted(read) == sorted(sent), f"the topic has {read}, not {sent}")
        values = [node.insist("get", NAME, f"k{key}")["payload"] for key in range(KEYS)]
        require(values == new, f"the keys have the values {values}, not {new}")
        eventually(work)
