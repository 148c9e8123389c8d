"""Mirrors from Kafka's protocol. The source is our own gateway, or a mock cluster."""

import random
import re
import shlex
import subprocess
import time
from typing import Any

import confluent_kafka as rd  # type: ignore[import]
from confluent_kafka import admin
from gateway_node import HERE, PATIENCE, Node, Skipped, build_dir, main, run, wait_for
from kafka_broker import IN_TRANSACTION, OFFSETS, Brokers, partition_of
from kafka_test import token_of
from kafka_topics_test import BROKER, DELETE, OF_ALL, OWN, change, create, entries, spec


def at(node: Node) -> dict[str, Any]:
    return {"bootstrap.servers": node.address("kafka"), "log_level": 0}


def records(address: str, topic: str, *options: str) -> list[str]:
    form = "%p %o %T %K %k %S %s %h\n"
    command = ["kcat", "-Cqe", "-b", address, "-t", topic, "-f", form, *options]
    return sorted(run(*command, "-Xfetch.wait.max.ms=10").splitlines())


def attempt(node: Node, *words: str) -> str:
    done = subprocess.run(node.command(*words), capture_output=True, text=True, check=False)
    return f"{done.returncode} {done.stdout}{done.stderr}"


def mirror(new: Node, name: str, address: str, *options: str) -> str:
    source = "--from", f"kafka://{address}", "--streams", name
    return attempt(new, "mirror", "ensure", name, *source, *options)


def forget(new: Node, name: str) -> None:
    for kind in "mirror", "stream":
        new.adminctl(kind, "delete", name, "--yes", name)


def settings_of(node: Node, topic: str) -> dict[str, str]:
    client, resource = admin.AdminClient(at(node)), admin.ConfigResource("topic", topic)
    found = client.describe_configs([resource])[resource].result()
    return {name: entry.value for name, entry in found.items()}


def follow_the_manual(old: Node, new: Node) -> None:
    page = (HERE.parents[1] / "docs/use/kafka-migrate.md").read_text()
    token = token_of(old, "user", "add", "mover", "--role", "read,consume")
    authority = new.dir / "ca.pem"
    authority.write_text(old.adminctl("cert", "ca"))
    secret = "\ufeff" + "\r\n".join(re.findall(r"(?m)^(?:security|sasl|ssl)\.\S+=.*$", page)[:5])
    secret = secret.replace("PASSWORD", token)
    (new.dir / "secret").write_text(secret.replace("/etc/railgun/kafka-ca.pem", str(authority)))
    commands = re.findall(r"(?m)^adminctl (mirror .*)$", page)
    assert len(commands) == 6
    for command in commands:
        words = command.replace("kafka1:9092", old.address("kafka"))
        words = words.replace("kafka.properties", str(new.dir / "secret"))
        said = attempt(new, *shlex.split(words))
        assert said.startswith("0 ") and ("Flink" in said) == ("promote" in command), said


def test_a_group_continues_in_a_compacted_topic_with_aborts(old: Node) -> None:
    config = {"cleanup.policy": "compact", "segment.bytes": "99999"}
    client = admin.AdminClient(at(old))
    client.create_topics([admin.NewTopic("t", 2, 1, config=config)])["t"].result()
    producer = rd.Producer(at(old) | {"transactional.id": "writer"})
    producer.init_transactions()
    for number, value in enumerate(["a", "no", "", "no", None, "no", "b", "no"]):
        producer.begin_transaction()
        for i in 0, 1:
            headers = [("h", value), ("h", "again")]
            producer.produce("t", value, f"k{number}", i, timestamp=9000 - number, headers=headers)
        producer.flush()
        (producer.abort_transaction if value == "no" else producer.commit_transaction)()
    group = {"group.id": "the readers", "auto.offset.reset": "error"}
    reader = rd.Consumer(at(old) | group)
    positions = [rd.TopicPartition("t", 0, 5), rd.TopicPartition("t", 1, 8)]
    reader.commit(offsets=positions, asynchronous=False)
    reader.close()
    with Node() as new:
        follow_the_manual(old, new)
        copied = records(new.address("kafka"), "t")
        assert len(copied) == 8 and copied == records(old.address("kafka"), "t")
        assert settings_of(new, "t") == settings_of(old, "t")
        run("kcat", "-P", "-b", new.address("kafka"), "-tt", "-p1", "-kk", stdin="new")
        reader = rd.Consumer(at(new) | group)
        reader.subscribe(["t"])
        got = {(r.partition(), r.offset(), r.value()) for r in reader.consume(2, PATIENCE)}
        reader.commit(asynchronous=False)
        reader.close()
        assert got == {(0, 6, b"b"), (1, 8, b"new")}, got


def test_the_defaults_of_brokers_do_not_become_the_settings_of_a_topic(old: Node) -> None:
    moving = "leader.replication.throttled.replicas=" + ",".join(f"{i}:1" for i in range(2000))
    assert change(old, "", "log.retention.ms=9000000", kind=BROKER) == 0
    assert create(old, "heir", "segment.ms=5", moving) == 0
    assert change(old, "", "log.retention.ms", DELETE, BROKER) == 0
    with Node() as new:
        assert mirror(new, "heir", old.address("kafka")).startswith("0 ")
        wait_for(lambda: entries(new, "heir"))
        shown = entries(new, "heir")
        assert shown["retention.ms"][:2] == ("9000000", OF_ALL) and shown["segment.ms"][1] == OWN


def test_limits_remove_nothing_that_kafka_would_keep(old: Node) -> None:
    def write(node: Node, topic: str, *hours: int) -> None:
        producer = rd.Producer(at(node))
        for ahead in hours:
            timestamp = int(time.time() + ahead * 3600) * 1000
            producer.produce(f"kept.{topic}", noise.randbytes(40000), None, 1, timestamp=timestamp)
        assert producer.flush(PATIENCE) == 0

    def count(topic: str) -> int:
        return len(records(new.address("kafka"), f"kept.{topic}", "-f", "%o\n"))

    def has_tombstone(topic: str) -> bool:
        address = new.address("kafka")
        run("kcat", "-P", "-b", address, "-t", f"kept.{topic}", "-p1", "-kclock", stdin="tick")
        return "gone" in records(address, f"kept.{topic}", "-f", "%k\n")

    for topic, open_ms in ("open", 86400000), ("closed", 1):
        compacted = "cleanup.policy=compact", "delete.retention.ms=1", f"segment.ms={open_ms}"
        assert create(old, f"kept.{topic}", *compacted) == 0
        run("kcat", "-PZK:", "-b", old.address("kafka"), f"-tkept.{topic}", "-p1", stdin="gone:")
    noise = random.Random(1)
    ages = {"mixed": [-48] * 9 + [0], "ahead": [9] * 10, "old": [-48]}
    ages["long"] = [*range(-60, -41), 0]
    for topic, hours in ages.items():
        segment = ["segment.bytes=160000"] * (topic == "long")
        assert create(old, f"kept.{topic}", "retention.ms=86400000", *segment) == 0
        write(old, topic, *hours)
    assert create(old, "kept.size", "retention.bytes=5000", "segment.bytes=2000") == 0
    with Node() as new:
        source = f"kafka://{old.address('kafka')}"
        new.adminctl("mirror", "ensure", "kept", "--from", source, "--streams", "kept.#")
        new.adminctl("mirror", "promote", "kept")
        assert change(new, "kept.open", "segment.ms=1") == 0
        wait_for(lambda: not has_tombstone("closed"))
        for _ in range(4):  # each is a compaction
            assert has_tombstone("open")
            wait_for(lambda: count("open") <= 2)
        wait_for(lambda: count("old") == 0 and count("long") < 10)
        write(new, "old", 0, 9, 0)
        for topic in "ahead", "old", "size":
            assert change(new, f"kept.{topic}", "retention.ms=1") == 0
        wait_for(lambda: count("old") == 2)
        assert count("mixed") == count("ahead") == 10 and count("long") > 4
        assert spec(new, "kept.size._p1")["max_bytes"] == 7000
        assert entries(new, "kept.size")["retention.bytes"][0] == "5000"
        assert change(new, "kept.size", "retention.bytes=4000") == 0
        assert spec(new, "kept.size._p1")["max_bytes"] == 4000


def test_a_topic_whose_name_is_mapped_is_copied(old: Node) -> None:
    client, name = admin.AdminClient(at(old)), "odd..name"
    client.create_topics([admin.NewTopic(name, 2, 1)])[name].result()
    run("kcat", "-P", "-b", old.address("kafka"), "-t", name, "-p1", stdin="kept")
    with Node() as new:
        source = f"kafka://{old.address('kafka')}"
        new.adminctl("mirror", "ensure", "odd", "--from", source, "--streams", "odd.#")
        wait_for(lambda: new.adminctl("stream", "ls", "--all").count("odd._.name._t") == 2)
        wait_for(lambda: records(new.address("kafka"), name) == records(old.address("kafka"), name))


def test_the_mock_cluster_is_copied_from_its_first_offset_on(new: Node) -> None:
    own = {"test.mock.num.brokers": 3, "log_level": 0, "batch.num.messages": 100}
    producer = rd.Producer(own)
    address = ",".join(f"{b.host}:{b.port}" for b in producer.list_topics().brokers.values())
    for i in range(8000):  # the mock keeps 5 MiB of a partition
        producer.produce("mock", f"{i:1000}", partition=0 if i > 20 else i % 4)
    producer.flush()
    new.adminctl("mirror", "ensure", "mock", "--from", f"kafka://{address}")
    producer.produce("mock", "later", partition=3)
    producer.flush()
    wanted = records(address, "mock")
    assert 4000 < len(wanted) < 8000
    wait_for(lambda: "later" in new.adminctl("read", "mock._p3"))
    new.adminctl("mirror", "verify", "mock")
    assert records(new.address("kafka"), "mock") == wanted
    new.adminctl("mirror", "delete", "mock", "--yes", "mock")


def test_markers_and_empty_batches_are_gaps(new: Node) -> None:
    old = Brokers()
    for value in b"a", b"no", b"b":
        old.append(value, IN_TRANSACTION)
        old.end(value != b"no")
    for _ in range(30):
        old.append(None)
    old.append(b"no", IN_TRANSACTION)
    old.append(b"c")
    assert mirror(new, "real", old.address).startswith("0 ")
    wait_for(lambda: len(records(new.address("kafka"), "real")) == 2)
    old.end(False)
    wait_for(lambda: len(records(new.address("kafka"), "real")) == 3)
    assert records(new.address("kafka"), "real", "-f", "%s%o\n") == ["a0", "b4", "c37"]
    old.fetch_error = 29
    old.append(b"d")
    wait_for(lambda: "authorization failed" in attempt(new, "mirror", "info", "real"))
    forget(new, "real")


def test_positions_follow_their_coordinator(new: Node) -> None:
    def commit() -> None:
        old.append(b"a")
        old.position += 1
        info = "group", "info", "real", "g"
        wait_for(lambda: re.search(rf"floor +{old.position}", attempt(new, *info)))

    old = Brokers()
    assert mirror(new, "real", f"127.0.0.1:{old.ports[1]}").startswith("0 ")
    commit()
    old.coordinator = 1
    commit()
    old.coordinator = 0
    old.stop(1)  # the only one that the mirror was given
    commit()
    assert len(old.fetchers) <= 2, "the copier has crashed"
    forget(new, "real")


def test_groups_that_are_offline_keep_their_positions(new: Node) -> None:
    def has_position() -> bool:
        asked = old.requests[OFFSETS]
        wait_for(lambda: old.requests[OFFSETS] > asked)  # once for each round of the copier
        return bool(re.search(r"floor +1", attempt(new, "group", "info", "real", "g")))

    old = Brokers()
    old.append(b"a")
    old.position = 1
    assert mirror(new, "real", old.address).startswith("0 ")
    wait_for(has_position)
    old.offline = partition_of(b"g")
    wait_for(lambda: not has_position() or "positions" in attempt(new, "mirror", "info", "real"))
    assert has_position()
    forget(new, "real")


def test_a_promotion_waits_for_the_positions_of_share_groups(new: Node) -> None:
    old = Brokers()
    old.append(b"a")
    old.is_share = True
    mirror(new, "real", old.address)
    if rd.libversion()[1] < 0x02030000 and not any(build_dir().glob("lib/railgun/librdkafka*")):
        wait_for(lambda: "needs librdkafka 2.3" in attempt(new, "mirror", "info", "real"))
        forget(new, "real")
        raise Skipped("the rest needs librdkafka 2.3, or LIBRDKAFKA=bundled")
    problem = "cannot read the positions of share groups"
    wait_for(lambda: problem in attempt(new, "mirror", "info", "real"))
    said = attempt(new, "mirror", "promote", "real", "--timeout", "1s")
    assert said.startswith("5 ") and f"stream 'real': {problem}" in said, said
    old.is_share = False
    wait_for(lambda: problem not in attempt(new, "mirror", "info", "real"))
    forget(new, "real")


def test_a_new_topic_of_the_same_name_is_not_joined_to_the_copy(old: Node) -> None:
    old.adminctl("stream", "ensure", "again")
    old.adminctl("pub", "again", stdin="a\nb\n")
    with Node() as new:
        assert mirror(new, "again", old.address("kafka")).startswith("0 ")
        wait_for(lambda: len(records(new.address("kafka"), "again")) == 2)
        with old.hang_gateway():
            old.adminctl("stream", "delete", "again", "--yes", "again")
            old.adminctl("stream", "ensure", "again")
            old.adminctl("pub", "again", stdin="x\ny\nz\n")
        wait_for(lambda: "diverged" in attempt(new, "mirror", "info", "again"))
        assert len(records(new.address("kafka"), "again")) == 2


def test_no_partition_is_added_to_a_copy_or_to_a_frozen_topic(old: Node) -> None:
    old.adminctl("stream", "ensure", "fixed")
    old.adminctl("stream", "freeze", "fixed")
    with Node() as new:
        assert mirror(new, "fixed", old.address("kafka")).startswith("0 ")
        wait_for(lambda: '"fixed"' in run("kcat", "-L", "-b", new.address("kafka")))
        for node in old, new:
            client = admin.AdminClient(at(node))
            answer = client.create_partitions([admin.NewPartitions("fixed", 2)])["fixed"]
            assert "POLICY_VIOLATION" in str(answer.exception())
            assert "fixed._p1" not in node.adminctl("stream", "ls", "--all")


def test_a_wrong_secret_is_explained(node: Node) -> None:
    login = 'sasl.jaas.config=Plain required \\\n\tusername="a" password="hidden";'
    for secret, reason in {
        "# first\nplugin.library.paths=hidden": "line 2: only security.protocol",
        "sasl.mechanism=GSSAPI": "line 1: the mechanism must be",
        f"security.protocol=SASL_PLAINTEXT\n{login}": "SASL authentication error",
        "ssl.ca.location=/absent/ca.pem": "(/absent/ca.pem): No such file",
        "security.protocol=ssl": "certificate verify failed",
    }.items():
        file = node.dir / "secret"
        file.write_text(secret)
        said = mirror(node, "wrong", node.address("kafka"), "--secret-file", str(file))
        assert not said.startswith("0 ") and reason in said and "hidden" not in said, said


if __name__ == "__main__":
    main(globals())
