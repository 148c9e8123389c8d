"""A Kafka group whose coordinator fails. Needs the ports 9092 to 9094 and 7500 to 7799."""

import subprocess
from contextlib import ExitStack, closing, suppress
from typing import Any

import kafka  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, run, wait_for


def ask(node: Node, question: Any) -> Any:
    """Call the function with a new admin client. Return None if the cluster is not ready."""
    try:
        with closing(kafka.KafkaAdminClient(bootstrap_servers=node.address("kafka"))) as client:
            return question(client)
    except (kafka.errors.KafkaError, FileNotFoundError):
        return None


def coordinators(client: Any) -> dict[tuple[int, ...], str]:
    """Ask all brokers about some groups. Return a group for each set of those that answer."""
    found = {}
    for name in "abcdefghijkl":
        answering = []
        for broker in 1, 2, 3:
            with suppress(kafka.errors.NotCoordinatorForGroupError):
                client.describe_consumer_groups([name], group_coordinator_id=broker)
                answering.append(broker)
        found[tuple(answering)] = name
    return found


def test_workers_lose_and_repeat_nothing_committed_when_their_coordinator_goes(first: Node) -> None:
    def brokers(node: Node) -> int:
        return len(ask(node, lambda client: client.describe_cluster()["brokers"]) or [])

    def committed() -> int:
        found = ask(first, lambda client: client.list_consumer_group_offsets(group)) or {}
        return sum(each.offset for each in found.values())

    def is_shared(client: Any) -> bool:
        (described,) = client.describe_consumer_groups([group])
        return bool(described.state == "Stable" and len(described.members) == 2)

    def produce(part: int) -> None:
        for partition in range(4):
            records = "".join(f"{part}-{partition}-{i}\n" for i in range(25))
            run(*kcat, "-P", "-t", "jobs", "-p", str(partition), stdin=records)
        wait_for(lambda: committed() == 100 * part)

    token = first.adminctl("cluster", "token").strip()
    kcat = ["kcat", "-b", first.address("kafka"), "-Xenable.idempotence=true", "-E"]
    with ExitStack() as stack:
        nodes = [first]
        for i in 1, 2:
            joining = ("--cluster-port", str(7500 + 100 * i), "--join", token)
            nodes.append(stack.enter_context(Node("--kafka-port", str(9092 + i), *joining)))
        wait_for(lambda: all(brokers(node) == 3 for node in nodes))
        first.adminctl("cluster", "status", "--wait")
        assert ask(first, lambda client: client.create_topics([kafka.admin.NewTopic("jobs", 4, 3)]))
        groups = ask(first, coordinators)
        assert set(groups) == {(1,), (2,), (3,)}, groups
        group = groups[(3,)]
        command = [*kcat[:3], "-E", "-q", "-G", group, "-Xauto.offset.reset=earliest"]
        command += ["-Xheartbeat.interval.ms=200", "-Xauto.commit.interval.ms=100"]
        workers = [subprocess.Popen([*command, "jobs"], stdout=subprocess.PIPE) for _ in range(2)]
        for worker in workers:
            stack.callback(worker.kill)
        wait_for(lambda: ask(first, is_shared))
        produce(1)
        nodes[2].adminctl("down")
        wait_for(lambda: brokers(first) == brokers(nodes[1]) == 2)
        produce(2)
        seen = []
        for worker in workers:
            worker.terminate()
            seen += worker.communicate(timeout=PATIENCE)[0].split()
        assert len(set(seen)) == 200 and sum(line.startswith(b"1-") for line in seen) == 100


if __name__ == "__main__":
    main(globals(), "--kafka-port", "9092", "--cluster-port", "7500")
