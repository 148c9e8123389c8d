"""Kafka's producers and readers, with real clients: kcat, kafkajs and kafka-python."""

import json
import re
import subprocess
import time
import urllib.request
from contextlib import closing
from typing import Any

import kafka  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, run
from kafka_wire_test import Client, batch

LINES = "".join(f"line {i} {'x' * (i % 200)}\n" for i in range(3000))


def kcat(node: Node, *words: str, stdin: str = "") -> str:
    return run("kcat", "-b", node.address("kafka"), "-Xfetch.wait.max.ms=10", *words, stdin=stdin)


def kcat_fails(node: Node, *words: str, stdin: str = "x\n") -> str:
    """Return what kcat complains about."""
    command = ["kcat", "-b", node.address("kafka"), *words]
    done = subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=PATIENCE, check=False
    )
    assert done.returncode != 0, done.stdout + done.stderr
    return done.stderr


def login(token: str, security: str = "sasl_plaintext", mechanism: str = "PLAIN") -> list[str]:
    settings = f"security.protocol={security} sasl.mechanism={mechanism} sasl.username=any"
    return [f"-X{each}" for each in [*settings.split(), f"sasl.password={token}"]]


def token_of(node: Node, *words: str) -> str:
    return str(re.findall(r"rgt1[^@]*", node.adminctl(*words))[0])


def stored(node: Node, stream: str, *scope: str) -> list[Any]:
    lines = node.adminctl(*scope, "read", stream, "-o", "json").splitlines()
    return [json.loads(line) for line in lines]


def reader(node: Node, topic: str, **settings: Any) -> Any:
    client = kafka.KafkaConsumer(bootstrap_servers=node.address("kafka"), **settings)
    client.assign([kafka.TopicPartition(topic, 0)])
    client.seek(kafka.TopicPartition(topic, 0), 0)
    return closing(client)


def test_kcat_produces_with_every_codec_and_adminctl_reads(node: Node) -> None:
    for codec in "none", "gzip", "snappy", "lz4", "zstd":
        command = ["kcat", "-b", node.address("kafka"), "-P", "-t", codec, "-z", codec, "-d", "msg"]
        done = subprocess.run(
            command, input=LINES, capture_output=True, text=True, timeout=PATIENCE, check=True
        )
        assert f", {codec.replace('none', 'uncompressed')})" in done.stderr, done.stderr
        assert kcat(node, "-C", "-t", codec, "-e", "-X", "check.crcs=true") == LINES
        assert [each["payload"] for each in stored(node, codec)] == LINES.splitlines()


def test_snappy_in_the_framing_of_java_is_read(node: Node) -> None:
    values = [bytes([i]) * 30000 for i in range(5)]  # several blocks
    settings = {"compression_type": "snappy", "batch_size": 500000, "linger_ms": 60000}
    with closing(kafka.KafkaProducer(bootstrap_servers=node.address("kafka"), **settings)) as out:
        sent = [out.send("framed", value) for value in values]
        out.flush()
        assert [each.get().offset for each in sent] == [0, 1, 2, 3, 4]
    with reader(node, "framed") as client:
        assert [next(client).value for _ in values] == values


def test_kafkajs_keeps_keys_headers_times_and_null(node: Node) -> None:
    node.javascript("kafka_records.mjs")
    first = stored(node, "js")[0]
    assert (first["offset"], first["key"], first["payload"]) == (1, "ann", "one"), first


def test_native_records_have_their_time_of_storing_and_are_found_by_it(node: Node) -> None:
    part = kafka.TopicPartition("native", 0)
    node.adminctl("stream", "ensure", "native")
    for value in "abc":
        node.adminctl("pub", "native", "--key", value, value)
    with reader(node, "native") as client:
        records = [next(client) for _ in "abc"]
        assert (records[1].offset, records[1].key, records[1].value) == (1, b"b", b"b")
        times = [record.timestamp for record in records]
        assert abs(times[0] / 1000 - time.time()) < 3600 and times[0] < times[1] < times[2]
        for wanted, offset in (0, 0), (times[1], 1), (times[1] + 1, 2):
            assert client.offsets_for_times({part: wanted})[part] == (offset, times[offset])
        assert client.offsets_for_times({part: times[2] + 1})[part] is None
        node.adminctl("stream", "purge", "native", "--keep", "1", "--yes", "native")
        assert (client.beginning_offsets([part])[part], client.end_offsets([part])[part]) == (2, 3)
    with reader(node, "native", auto_offset_reset="earliest") as client:
        assert next(client).offset == 2  # after OFFSET_OUT_OF_RANGE


def test_records_without_acknowledgement_are_stored(node: Node) -> None:
    kcat(node, "-P", "-t", "unsure", "-X", "acks=0", "-X", "batch.num.messages=100", stdin=LINES)
    assert kcat(node, "-C", "-t", "unsure", "-c", "3000") == LINES


def test_an_idempotent_producer_keeps_its_order(node: Node) -> None:
    settings = ["-X", "enable.idempotence=true", "-X", "batch.num.messages=50"]
    kcat(node, "-P", "-t", "once", *settings, stdin=LINES)
    assert kcat(node, "-C", "-t", "once", "-e") == LINES


def test_clients_show_why_they_are_refused(node: Node) -> None:
    large = ["-X", "message.max.bytes=3000000"]
    assert "Broker: Message size too large" in kcat_fails(
        node, "-P", "-t", "no", *large, stdin="x" * 1100000
    )
    assert "Broker: Invalid topic" in kcat(node, "-L", "-t", "two words")
    # If that answer arrives before kcat has read its input, librdkafka calls the topic unknown.
    refusal = kcat_fails(node, "-P", "-t", "two words")
    assert "Broker: Invalid topic" in refusal or "Local: Unknown topic" in refusal, refusal
    assert "Unknown topic" in kcat_fails(node, "-C", "-t", "absent", "-e")
    assert "absent" not in node.adminctl("stream", "ls") and not stored(node, "no")
    other = [*login("x", mechanism="OAUTHBEARER"), "-Xenable.sasl.oauthbearer.unsecure.jwt=true"]
    other.append("-Xsasl.oauthbearer.config=principal=any")
    assert "supported mechanisms: PLAIN,SCRAM" in kcat_fails(node, "-L", "-m", "2", *other)


def test_the_token_decides_namespace_and_rights_also_with_tls(node: Node) -> None:
    games = ("-N", "games")
    node.adminctl(*games, "stream", "ensure", "scores")
    token = token_of(node, *games, "user", "add", "ann", "--role", "write")
    authority = node.dir / "ca.pem"
    authority.write_text(node.adminctl("cert", "ca"))
    encrypted = [*login(token, "sasl_ssl"), f"-Xssl.ca.location={authority}"]
    kcat(node, "-P", "-t", "scores", *encrypted, stdin="1")
    with closing(  # sends the password without a header
        kafka.KafkaProducer(
            bootstrap_servers=node.address("kafka"),
            security_protocol="SASL_PLAINTEXT",
            sasl_mechanism="PLAIN",
            sasl_plain_username="any",
            sasl_plain_password=token,
        )
    ) as producer:
        assert producer.send("scores", b"2").get().offset == 1
    assert [each["payload"] for each in stored(node, "scores", *games)] == ["1", "2"]
    assert "scores" not in kcat(node, "-L")
    assert "Unknown topic" in kcat(node, "-L", "-t", "new", *login(token))
    assert "Topic authorization failed" in kcat_fails(node, "-Ct", "scores", "-o0", *login(token))
    assert "wrong user name" in kcat_fails(node, "-L", "-m", "2", *login(token + "x"))


def test_a_client_that_lacks_its_login_is_told_so(_: Node) -> None:
    with Node("--kafka-port", "0", env={"RAILGUN_FRONTD_LISTEN_LOCAL": "none"}) as node:
        node.adminctl("stream", "ensure", "secret")
        assert "secret" not in kcat(node, "-L")
        assert "Topic authorization failed" in kcat_fails(node, "-P", "-t", "secret")
        assert "Topic authorization failed" in kcat_fails(node, "-C", "-t", "other")


def metrics(node: Node) -> str:
    port = (node.dir / "run/frontd-15.http").read_text().strip().rpartition(":")[2]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as response:
        return str(response.read().decode())


def test_a_fetch_reads_little_more_than_its_reply_holds(node: Node) -> None:
    def received() -> int:
        return sum(map(int, re.findall(r"\nrailgun_bus_received_bytes\S* (\d+)", metrics(node))))

    client, size = Client(node), 600_000
    offsets = {f"wide{i}": 0 for i in range(8)}
    for topic in offsets:
        node.adminctl("stream", "ensure", topic)
        assert client.produce(topic, batch(bytes(size)))[0] == 0
    client.ask_records(0, **offsets).receive()
    before = received()
    found = client.ask_records(0, **offsets).records()
    assert found == [(0, 1, [bytes(size)])] + [(0, 1, [])] * 7
    assert size < received() - before < 3 * size


def test_metrics_count_the_records(node: Node) -> None:
    def counts() -> list[int]:
        found = dict(re.findall(r"\nrailgun_kafka_(\w+)_records_total\S* (\d+)", metrics(node)))
        return [int(found["produced"]), int(found["fetched"])]

    before = counts()
    kcat(node, "-P", "-t", "counted", stdin="a\nb\n")
    kcat(node, "-C", "-t", "counted", "-e", "-o", "1")
    assert counts() == [before[0] + 2, before[1] + 1]


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
