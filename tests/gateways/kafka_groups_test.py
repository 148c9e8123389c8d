"""Kafka's consumer groups, committed offsets and administration, with real clients."""

import json
import re
import subprocess
from collections.abc import Callable
from contextlib import closing
from typing import Any

import kafka  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, run, wait_for
from kafka import admin, errors


def options(node: Node, token: str = "") -> dict[str, Any]:
    """Return the settings of a client of kafka-python."""
    login = {
        "security_protocol": "SASL_PLAINTEXT",
        "sasl_mechanism": "PLAIN",
        "sasl_plain_username": "any",
        "sasl_plain_password": token,
    }
    return {"bootstrap_servers": node.address("kafka"), **(login if token else {})}


def administrator(node: Node, token: str = "") -> Any:
    return closing(kafka.KafkaAdminClient(**options(node, token)))


def consumer(node: Node, group: str, token: str = "") -> Any:
    settings = {"group_id": group, "enable_auto_commit": False, "fetch_max_wait_ms": 50}
    settings |= {"auto_offset_reset": "earliest", "heartbeat_interval_ms": 100}
    return closing(kafka.KafkaConsumer(**settings, **options(node, token)))


def commit(node: Node, group: str, topic: str, offset: int, token: str = "") -> None:
    with consumer(node, group, token) as client:
        client.commit({kafka.TopicPartition(topic, 0): kafka.OffsetAndMetadata(offset, "note")})


def offsets(client: Any, group: str) -> dict[str, tuple[int, str]]:
    found = client.list_consumer_group_offsets(group)
    return {key.topic: (value.offset, value.metadata) for key, value in found.items()}


def refused(error: Any, action: Callable[[], object]) -> str:
    """Return the text of the error, which the action must raise."""
    try:
        action()
    except error as raised:
        return str(raised)
    raise AssertionError(f"no {error}")


def fill(node: Node, stream: str, count: int, *scope: str) -> None:
    node.adminctl(*scope, "stream", "ensure", stream)
    node.adminctl(*scope, "pub", stream, stdin="".join(f"m{i}\n" for i in range(count)))


def user(node: Node, *words: str) -> str:
    return str(re.findall(r"rgt1[^@]*", node.adminctl(*words))[0])


def spec(node: Node, stream: str) -> Any:
    return json.loads(node.adminctl("stream", "info", stream, "-o", "json"))["spec"]


def test_librdkafka_kafkajs_kafka_python_and_adminctl_continue_each_other(node: Node) -> None:
    fill(node, "relay", 3)
    kcat = ("kcat", "-b", node.address("kafka"), "-q", "-X", "auto.offset.reset=earliest")
    assert run(*kcat, "-G", "relay", "-e", "relay").split() == ["m0", "m1", "m2"]
    node.adminctl("pub", "relay", stdin="a\nb\nc\nd\ne\n")
    assert node.javascript("kafka_groups.mjs", "relay").split()[:3] == ["a", "b", "c"]
    assert node.adminctl("consume", "relay", "-g", "relay", "-n", "1").split()[-1] == "d"
    with consumer(node, "relay") as client:
        client.subscribe(["relay"])
        record = next(client)
        assert (record.offset, record.value) == (7, b"e")


def test_two_workers_share_four_partitions(node: Node) -> None:
    node.javascript("kafka_groups.mjs", "share")
    assert "workers" in node.adminctl("group", "ls", "shared._p3")


def test_a_reset_by_kafkajs_holds_until_a_native_consumer_moves_on(node: Node) -> None:
    fill(node, "reset", 3)
    commit(node, "reset", "reset", 1)
    assert node.javascript("kafka_groups.mjs", "reset").strip() == "-2"
    assert node.adminctl("consume", "reset", "-g", "reset", "-n", "1").split()[-1] == "m1"
    with administrator(node) as client:
        assert offsets(client, "reset") == {"reset": (2, "")}


def test_groups_of_any_name_are_listed_described_and_deleted(node: Node) -> None:
    name = "billing app:eu"
    fill(node, "bills", 2)
    commit(node, name, "bills", 0)
    assert "_b64-YmlsbGluZyBhcHA6ZXU" in node.adminctl("group", "ls", "bills")
    with administrator(node) as client:
        assert offsets(client, name) == {"bills": (0, "note")}
        assert (name, "") in client.list_consumer_groups()
        assert client.describe_consumer_groups([name])[0].state == "Empty"
        assert client.delete_consumer_groups([name]) == [(name, errors.NoError)]
        assert client.delete_consumer_groups([name]) == [(name, errors.GroupIdNotFoundError)]
    with consumer(node, name) as client:
        assert client.committed(kafka.TopicPartition("bills", 0)) is None


def test_a_group_with_a_native_consumer_is_neither_moved_nor_deleted(node: Node) -> None:
    fill(node, "busy", 1)
    command = node.command("consume", "busy", "-g", "busy", "-n", "2")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as native, administrator(node) as it:
        try:
            wait_for(lambda: offsets(it, "busy") == {"busy": (1, "")})
            refused(errors.CommitFailedError, lambda: commit(node, "busy", "busy", 0))
            assert it.delete_consumer_groups(["busy"]) == [("busy", errors.NonEmptyGroupError)]
        finally:
            node.adminctl("pub", "busy", stdin="end\n")
        assert native.wait(PATIENCE) == 0


def test_settings_reach_all_partitions_and_compaction_suspends_retention(node: Node) -> None:
    def resource(**configs: Any) -> list[Any]:
        return [admin.ConfigResource("topic", "set", **configs)]

    def settings() -> dict[str, str]:
        (described,) = client.describe_configs(resource())[0].resources
        return {entry[0]: entry[1] for entry in described[4]}

    def alter(configs: dict[str, str]) -> Any:
        return client.alter_configs(resource(configs=configs)).resources[0][0]

    given = {"retention.ms": "60000", "segment.ms": "7"}
    with administrator(node) as client:
        client.create_topics([admin.NewTopic("set", 2, 3, topic_configs=given)])
        client.create_partitions({"set": admin.NewPartitions(3)})
        assert len(client.describe_topics(["set"])[0]["partitions"]) == 3
        assert given.items() <= settings().items()
        assert spec(node, "set._p2")["max_age_ms"] == 60000
        assert alter({"retention.ms": "soon"}) == errors.InvalidConfigurationError.errno
        assert alter({"retention.ms": "5", "cleanup.policy": "compact"}) == 0
        assert settings()["retention.ms"] == "5" and settings()["segment.ms"] == "604800000"
        assert [spec(node, name)["max_age_ms"] for name in ("set", "set._p1")] == [0, 0]
        client.delete_topics(["set"])
        assert "set._p" not in node.adminctl("stream", "ls", "--all")
        assert "set" not in client.list_topics()


def test_wrong_topics_are_refused_with_a_reason(node: Node) -> None:
    def create(name: str, partitions: int, **more: bool) -> Callable[[], object]:
        return lambda: client.create_topics([admin.NewTopic(name, partitions, 1)], **more)

    fill(node, "old._p1", 1)
    with administrator(node) as client:
        create("once", 1, validate_only=True)()
        create("once", 1)()
        refused(errors.TopicAlreadyExistsError, create("once", 2))
        refused(errors.InvalidPartitionsError, create("many", 10_001))
        refused(errors.InvalidTopicError, create("once more", 1))
        assert "has had records" in refused(errors.PolicyViolationError, create("old", 2))
        refused(errors.UnknownTopicOrPartitionError, lambda: client.delete_topics(["old"]))


def test_records_are_deleted_up_to_an_offset(node: Node) -> None:
    fill(node, "trim", 3)
    assert node.javascript("kafka_groups.mjs", "trim").split() == ["2", "3"]


def test_rights_and_namespaces_apply(node: Node) -> None:
    fill(node, "pay", 2)
    fill(node, "pay", 2, "-N", "games")
    reader = user(node, "user", "add", "reader", "--role", "read")
    rules = ("--rule", "allow consume stream:pay@mine", "--rule", "allow sub stream:pay")
    ruled = user(node, "user", "add", "ruled", *rules)
    gamer = user(node, "-N", "games", "user", "add", "gamer", "--role", "consume")
    denied = errors.GroupAuthorizationFailedError
    commit(node, "theirs", "pay", 2)
    commit(node, "theirs", "pay", 1, gamer)
    refused(denied, lambda: commit(node, "theirs", "pay", 0, ruled))
    for token in reader, ruled:
        with consumer(node, "theirs", token) as client:
            client.subscribe(["pay"])
            refused(denied, client.__next__)
    with consumer(node, "mine", ruled) as member, administrator(node, gamer) as other:
        member.subscribe(["pay"])
        assert next(member).value == b"m0"
        assert other.list_consumer_groups() == [("theirs", "")]
        assert offsets(other, "theirs") == {"pay": (1, "note")}
        assert other.delete_consumer_groups(["theirs"]) == [("theirs", denied)]
        topic_denied = errors.TopicAuthorizationFailedError
        refused(topic_denied, lambda: other.delete_topics(["pay"]))
        refused(topic_denied, lambda: other.create_topics([admin.NewTopic("new", 2, 1)]))
    with administrator(node, ruled) as limited, administrator(node) as owner:
        assert ("theirs", "") not in limited.list_consumer_groups()
        refused(denied, lambda: offsets(limited, "theirs"))
        assert offsets(owner, "theirs") == {"pay": (2, "note")}


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
