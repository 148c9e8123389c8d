"""adminctl takes the files of other brokers' tools, and plans in YAML and JSON."""

import base64
import json
import subprocess
from typing import Any

import pika  # type: ignore[import]
from amqp_monitor_test import Caller, channel_of
from confluent_kafka import Producer  # type: ignore[import]
from gateway_node import PATIENCE, Node, main

RPK = [{"topic": "t", "key": "ann", "value": '{"a": "}\\""}', "timestamp": 1700000000000,
        "headers": [{"key": "h", "value": "1"}, {"key": "h", "value": "2"}], "partition": 0,
        "offset": 0},
       {"topic": "t", "key": "bob", "timestamp": 1700000000001, "partition": 0, "offset": 1}]
RABBIT = {"payload_bytes": 2, "redelivered": False, "exchange": "", "routing_key": "jobs",
          "message_count": 0, "properties": [], "payload": "/wA=", "payload_encoding": "base64"}


def load(node: Node, stream: str, content: bytes | str, *options: str) -> str:
    """Import into a new stream. Return the error, or nothing."""
    if not options:
        node.adminctl("stream", "ensure", stream)
    done = subprocess.run(node.command("stream", "import", stream, *options), capture_output=True,
                          input=content if isinstance(content, bytes) else content.encode(),
                          timeout=PATIENCE, check=False)
    return done.stderr.decode() if done.returncode else ""


def records(node: Node, stream: str) -> list[Any]:
    lines = map(json.loads, node.adminctl("read", stream, "-ojson").splitlines())
    return [{name: line[name] for name in line.keys() - {"offset", "ts_us"}} for line in lines]


def test_what_kcat_prints_is_imported_without_a_change(node: Node) -> None:
    def kcat(topic: str) -> bytes:
        command = "kcat", "-b", node.address("kafka"), "-CJeqt", topic, "-Xfetch.wait.max.ms=10"
        return subprocess.check_output(command, timeout=PATIENCE).replace(topic.encode(), b"")

    node.adminctl("stream", "ensure", "original")
    producer = Producer({"bootstrap.servers": node.address("kafka")})
    headers = [("h", b"1"), ("h", b"\xff\0"), ("null", None), ("empty", b"")]
    producer.produce("original", bytes(range(256)), b"\xfe", headers=headers)
    producer.produce("original", None, "gone")
    producer.produce("original", "", "")
    producer.produce("original", "Köln")
    assert producer.flush(PATIENCE) == 0
    printed = kcat("original")
    assert printed.count(b"\n") == 4 and load(node, "duplicate", printed) == ""
    assert kcat("duplicate") == printed


def test_what_rpk_prints_is_imported_indented_or_not(node: Node) -> None:
    for name, indent in ("indented", 2), ("compact", None):
        printed = "".join(json.dumps(each, indent=indent) + "\n" for each in RPK)
        assert load(node, name, printed) == ""
        assert records(node, name) == [
            {"event_ms": 1700000000000, "key": "ann", "payload": RPK[0]["value"],
             "headers": [{"name": "h", "value": "1"}, {"name": "h", "value": "2"}]},
            {"event_ms": 1700000000001, "key": "bob", "payload": "", "is_null": True}]
    assert load(node, "timed", json.dumps(RPK), "--keep-times") == ""
    assert node.adminctl("read", "timed", "-f", "%t\n").startswith("2023-11-14T22:13:20")
    assert "by their time" in load(node, "unsorted", json.dumps(RPK[::-1]), "--keep-times")


def test_the_messages_of_a_get_come_back_with_their_properties(node: Node) -> None:
    with channel_of(node) as channel:
        for name in "old", "new":
            channel.queue_declare(name, durable=True)
        channel.queue_bind("old", "amq.topic", "#")
        properties = pika.BasicProperties(
            content_type="image/png", correlation_id="7", timestamp=5, priority=2,
            headers={"text": "ü", "number": -3, "table": {"list": [True, "a"]}})
        channel.basic_publish("amq.topic", "a.b", bytes(range(256)) * 400, properties)
        channel.basic_publish("", "old", "]}")
    got = Caller(node).take("%2F/old", encoding="auto")
    assert [each["payload_encoding"] for each in got] == ["base64", "string"]
    assert load(node, "new", json.dumps(got), "--skip", "0") == ""
    assert Caller(node).take("%2F/new", encoding="auto") == got
    assert load(node, "bare", json.dumps(RABBIT)) == ""
    assert base64.b64decode(records(node, "bare")[0]["payload_base64"]) == b"\xff\0"


def test_the_binary_headers_of_a_get_are_decoded(node: Node) -> None:
    binary = bytes(range(256))
    shown = "Not UTF-8, base64 is: " + base64.encodebytes(binary).decode().strip()
    headers = {"sig": shown, "table": {"list": [shown, "text"]}}
    with channel_of(node) as channel:
        channel.queue_declare("signed", durable=True)
        assert load(node, "signed", json.dumps({**RABBIT, "properties": {"headers": headers}}),
                    "--skip", "0") == ""
        properties = channel.basic_get("signed")[1]
    assert properties.headers == {"sig": binary, "table": {"list": [binary, "text"]}}


def test_an_incomplete_message_or_file_is_refused(node: Node) -> None:
    for number, (content, reason) in enumerate([
        (json.dumps({**RABBIT, "payload_bytes": 9}), "without `truncate`"),
        (json.dumps({**RABBIT, "payload": "no!"}), "payload_encoding must be"),
        (json.dumps({**RABBIT, "properties": {"headers": {"a": "Not UTF-8, base64 is: !"}}}),
         "no valid base64"),
        (json.dumps({**RABBIT, "more": 1}), "'more' would be lost"),
        (json.dumps({**RABBIT, "properties": {"colour": 1}}), "'colour' would be lost"),
        (json.dumps({**RPK[0], "value": "\ufffd"}), "use kcat -J"),
        (json.dumps({**RPK[1], "value_size": 3}), "--meta-only"),
        (json.dumps({**RPK[1], "payload": "x"}), "'payload' would be lost"),
        (json.dumps(RPK[0]) + json.dumps(RPK[1]), "something follows"),
        (json.dumps(RPK)[:-1], "the list has no end"),
        (json.dumps(RPK)[:-9], "line 2"),
    ]):
        error = load(node, f"bad{number}", content)
        assert reason in error, (content, error)


def test_a_missing_stream_and_a_misspelt_field_get_hints(node: Node) -> None:
    assert "stream ensure absent`" in load(node, "absent", json.dumps(RPK), "--skip", "0")
    done = subprocess.run(node.command("stream", "ensure", "-f", "-"), capture_output=True,
                          input="streams: [{name: a, max_agee: 1d}]", text=True, check=False)
    assert "did you mean max_age?" in done.stderr, done


def test_a_plan_means_the_same_in_each_language(node: Node) -> None:
    yaml = """# the shop
streams:
  - name: invoices
    description: "sent \\U0001F4E8"
    max_age: 30d
    dedup: {mode: optional}
    groups:
      - {name: billing, backoff: [1s, 10s]}
"""
    stream = {"name": "invoices", "description": "sent 📨", "max_age": "30d",
              "dedup.mode": "optional", "groups": [{"name": "billing", "backoff": ["1s", "10s"]}]}
    plans = []
    for namespace, text in ("yaml", yaml), ("json", json.dumps({"streams": [stream]}, indent="\t")):
        node.adminctl("-N", namespace, "stream", "ensure", "-f", "-", stdin=text)
        plans.append(node.adminctl("-N", namespace, "stream", "plan").partition("streams = ")[2])
    assert plans[0] == plans[1] and '"sent 📨"' in plans[0] and '"1s,10s"' in plans[0], plans


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0", "--amqp-port", "0")
