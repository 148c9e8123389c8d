"""The replicas that Kafka's monitors see. Needs the ports 7500 to 7799."""

from contextlib import ExitStack
from typing import Any

from gateway_node import Node, wait_for
from kafka.protocol import admin, metadata  # type: ignore[import]
from kafka_topics_test import create, reassign, spec
from kafka_wire_test import Client, batch

# A journal that is soon full.
SIZES = "JOURNAL_FILE_SIZE=2M JOURNAL_RESERVE=2M LIMITS_BATCH_SIZE=512K LIMITS_RECORD_SIZE=64K"
SMALL = dict(f"RAILGUN_LOGD_{each}".split("=") for each in SIZES.split())


def shown(node: Node, version: int = 5) -> Any:
    """Return the error, the replicas, those in sync, and those that are offline."""
    client = Client(node).send(metadata.MetadataRequest[version](["t"], *[False][: version // 4]))
    error, _, leader, *lists = client.receive().topics[0][-1][0]
    assert leader == -1 or lists[0][0] == lists[1][0] == leader
    return [error, *("".join(map(str, sorted(each))) for each in lists)]


def replicas(node: Node, topic: str) -> list[list[int]]:
    (found,) = Client(node).send(metadata.MetadataRequest[5]([topic], False)).receive().topics
    return [each[3] for each in found[-1]]


def check_factors(node: Node) -> None:
    for factor in 1, 2, 3, 4:
        assert create(node, f"f{factor}", "min.insync.replicas=3", factor=factor) == 0
        assert [len(each) for each in replicas(node, f"f{factor}")] == [factor] * 2
    assert reassign(node, "f4", 1, 2) == 0
    more = admin.CreatePartitionsRequest[0]([("f4", (3, None))], 60000, False)
    assert Client(node).send(more).receive().topic_errors[0][1] == 0
    assert [len(each) for each in replicas(node, "f4")] == [2, 4, 2]
    assert reassign(node, "f1", 3, 1, 2) == 0
    wait_for(lambda: replicas(node, "f1")[0] == [3, 1, 2])
    assert reassign(node, "f1", 3) == 0
    wait_for(lambda: replicas(node, "f1")[0] == [3])
    assert spec(node, "f1")["replicas"] == 3


def restart(node: Node, *options: str) -> None:
    node.adminctl("down")
    node.options = options or node.options
    node.up()


def main() -> None:
    with ExitStack() as stack:
        nodes: list[Node] = []
        for port in "7500", "7600", "7700":
            joining = ["--join", nodes[0].adminctl("cluster", "token").strip()] if nodes else []
            node = Node("--kafka-port", "0", "--cluster-port", port, *joining, env=SMALL)
            nodes.append(stack.enter_context(node))
        first, third = nodes[0], nodes[2]
        first.adminctl("cluster", "status", "--wait")
        first.adminctl("stream", "ensure", "t")
        wait_for(lambda: all(shown(each) == [0, "123", "123", ""] for each in nodes))
        asked = [(2, "t", ["min.insync.replicas"]), (4, "1", ["default.replication.factor"])]
        found = Client(first).send(admin.DescribeConfigsRequest[0](asked)).receive().resources
        assert [each[-1][0][1] for each in found] == ["2", "3"]
        check_factors(first)

        third.adminctl("down")
        wait_for(lambda: replicas(first, "f1")[0] in ([1], [2]))
        wait_for(lambda: Client(first).produce("f3", batch(b"x"))[0] == 19)
        wait_for(lambda: Client(first).produce("f2", batch(b"x"))[0] == 0)
        wait_for(lambda: shown(first) == [0, "123", "12", "3"])
        wait_for(lambda: shown(first, 0) == [9, "12", "12"])

        first.adminctl("pub", "t", stdin=("x" * 50_000 + "\n") * 200)
        third.env["RAILGUN_LOGD_JOURNAL_DISK_FREE"] = "1024G"  # it runs, but cannot catch up
        third.up()
        wait_for(lambda: all(shown(each) == [0, "123", "12", ""] for each in nodes))

        del third.env["RAILGUN_LOGD_JOURNAL_DISK_FREE"]
        restart(third)
        wait_for(lambda: all(shown(each) == [0, "123", "123", ""] for each in nodes))

        restart(third, "--kafka-port", "off")  # it is no broker
        wait_for(lambda: shown(first) == [0, "12", "12", ""])
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
