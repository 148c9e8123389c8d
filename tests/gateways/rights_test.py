"""Draws roles and rules, and tries every request of every protocol against rights_model.py.

SEED=n repeats a run. ROUNDS=n draws more users.
"""

import os
import re
from collections.abc import Callable
from random import Random

import rights_amqp
import rights_http
import rights_kafka
import rights_native
import rights_nats
from gateway_node import SEED, Node, main
from kafka_consumer_test import create
from rights_model import GROUPS, NAMES, RESERVED, ROLES, Rights, Table, Target
from rights_model import draw_rights, draw_target
from user_rights import replace_rights

ROUNDS = int(os.environ.get("ROUNDS") or 20)
PORTS = "--kafka-port", "0", "--nats-port", "0", "--nats-monitor-port", "0", "--amqp-port", "0"


def furnish(node: Node, partitions: int = 2) -> str:
    """Create what the model names. Return the token of the user under test."""
    create(node, **dict.fromkeys(NAMES, partitions))
    owner = rights_native.Link(node, "")
    for name in NAMES:
        for partition in 0, 1:
            owner.ensure(Target(name, partition, GROUPS[0], ""))
    node.adminctl("user", "add", "neighbour", "--rule", f"allow pub txn:{RESERVED}")
    return str(re.findall(r"rgt1[^@]*", node.adminctl("user", "add", "drawn", "--role=read"))[0])


def try_table(table: Table, draw: Callable[[Random], Rights] = draw_rights) -> None:
    """Each row gets a target that the user may use, and one that it may not, if there are such."""
    random = Random(SEED)
    users = [Rights((name,)) for name in ROLES] if draw is draw_rights else []
    users += [draw(random) for _ in range(ROUNDS)]
    wrong: dict[str, str] = {}
    with Node(*PORTS) as node:
        listed, known = table.requests(node), {key.partition(",")[0] for key in table.rows}
        assert listed == known, f"no row: {listed - known}; no request: {known - listed}"
        # JetStream reads no topic with several partitions. The rules know partitions by name.
        link = table.connect(node, furnish(node, 1 if table is rights_nats.TABLE else 2))
        for rights in users:
            replace_rights(node, "drawn", *rights.options())
            for key, row in table.rows.items():
                targets = [draw_target(random) for _ in range(8)]
                for may, target in {row.need(rights, each): each for each in targets}.items():
                    if row.send(link, target) != may:
                        outcome = "refused" if may else "allowed"
                        wrong.setdefault(key, f"{key} was {outcome}: {target} {rights.options()}")
    assert not wrong, "\n".join([f"SEED={SEED}", *wrong.values()])


def test_native_frames(_: Node) -> None:
    try_table(rights_native.TABLE)


def test_http_routes(_: Node) -> None:
    try_table(rights_http.TABLE)


def test_kafka(_: Node) -> None:
    try_table(rights_kafka.TABLE)


def test_nats(_: Node) -> None:
    try_table(rights_nats.TABLE)


def test_nats_with_subjects(_: Node) -> None:
    try_table(rights_nats.TABLE, rights_nats.draw_subjects)


def test_amqp(_: Node) -> None:
    try_table(rights_amqp.TABLE)


if __name__ == "__main__":
    main(globals())
