"""On a stream with the retention `acked`, a Kafka commit removes only what its client has got."""

from contextlib import closing

from confluent_kafka import Consumer, TopicPartition  # type: ignore[import]
from gateway_node import Node, main, wait_for


def fill(node: Node, name: str) -> None:
    node.adminctl("stream", "ensure", name, "--retention", "acked")
    node.adminctl("pub", name, stdin="1\n2\n3\n")


def consumer(node: Node, start: str) -> "closing[Consumer]":
    settings = {
        "bootstrap.servers": node.address("kafka"),
        "group.id": "kafka",
        "auto.offset.reset": start,
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "fetch.wait.max.ms": 20,
    }
    return closing(Consumer(settings))


def read_to_end(member: Consumer) -> list[bytes]:
    values: list[bytes] = []
    while (message := member.poll(30)).error() is None:
        values.append(message.value())
    return values


def wait_until_kept(node: Node, name: str, payloads: str) -> None:
    wait_for(lambda: node.adminctl("read", name).split() == payloads.split())


def test_a_consumer_that_starts_at_the_end_leaves_the_older_jobs(node: Node) -> None:
    fill(node, "late")
    with consumer(node, "earliest") as browser:  # it has the same client ID, and commits nothing
        browser.assign([TopicPartition("late", 0, 0)])
        assert read_to_end(browser) == [b"1", b"2", b"3"]
    with consumer(node, "latest") as member:
        member.subscribe(["late"])
        assert read_to_end(member) == []
        node.adminctl("pub", "late", "4")
        assert read_to_end(member) == [b"4"]
        member.commit(asynchronous=False)
    wait_until_kept(node, "late", "1 2 3")
    assert node.adminctl("consume", "late", "-g", "workers", "-n", "3").split() == ["1", "2", "3"]
    wait_until_kept(node, "late", "")


def test_a_reset_leaves_the_jobs_that_a_consumer_had_only_fetched(node: Node) -> None:
    fill(node, "reset")
    with consumer(node, "earliest") as member:
        member.subscribe(["reset"])
        assert read_to_end(member) == [b"1", b"2", b"3"]
        member.commit(offsets=[TopicPartition("reset", 0, 1)], asynchronous=False)
    with consumer(node, "earliest") as tool:
        tool.commit(offsets=[TopicPartition("reset", 0, 3)], asynchronous=False)
        node.adminctl("pub", "reset", "4")
        tool.subscribe(["reset"])
        assert read_to_end(tool) == [b"4"]
        tool.commit(asynchronous=False)
    wait_until_kept(node, "reset", "2 3")


def test_a_member_drains_the_queue_across_restarts(node: Node) -> None:
    fill(node, "steady")
    with consumer(node, "earliest") as member:
        member.subscribe(["steady"])
        assert read_to_end(member) == [b"1", b"2", b"3"]
        member.commit(offsets=[TopicPartition("steady", 0, 1)], asynchronous=False)
        for payload in "4", "5":
            node.kill("logd")
            wait_for(lambda: node.adminctl("stream", "info", "steady"))
            node.adminctl("pub", "steady", payload, "--id", payload)
            while (message := member.poll(30)).error() is not None:
                pass
            assert message.value() == payload.encode()
        member.commit(asynchronous=False)
    wait_until_kept(node, "steady", "")


def test_a_member_that_jumps_beside_another_reader_leaves_the_jobs(node: Node) -> None:
    fill(node, "jump")
    with consumer(node, "earliest") as member:
        member.subscribe(["jump"])
        assert read_to_end(member) == [b"1", b"2", b"3"]
        member.commit(asynchronous=False)
    node.adminctl("pub", "jump", stdin="4\n5\n")
    with consumer(node, "earliest") as browser:
        browser.assign([TopicPartition("jump", 0, 3)])
        assert read_to_end(browser) == [b"4", b"5"]
    with consumer(node, "earliest") as member:
        at_end = [TopicPartition("jump", 0, 5)]
        member.subscribe(["jump"], on_assign=lambda *_: member.assign(at_end))
        assert read_to_end(member) == []
        member.commit(offsets=at_end, asynchronous=False)
        node.adminctl("pub", "jump", "6")
        assert read_to_end(member) == [b"6"]
        member.commit(asynchronous=False)
    wait_until_kept(node, "jump", "4 5")


if __name__ == "__main__":
    main(globals())
