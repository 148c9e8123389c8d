"""Labels belong to users: they and the state of the gateways never change each other."""

import json
import subprocess
from typing import Any
from urllib.request import Request, urlopen

from gateway_node import PATIENCE, Node, main, wait_for
from jetstream_peer import Peer
from kafka import admin  # type: ignore[import]
from kafka_groups_test import administrator, spec
from kafka_settings_test import create, partitions
from mirror_sites import Site

OPTIONS = "--listen", "127.0.0.1", "--nats-port", "0", "--kafka-port", "0"
QUEUE = {"retention": "interest", "deny_purge": True}
PUSH = {"durable_name": "push", "deliver_subject": "to", "ack_policy": "explicit", "max_deliver": 2}
OBJECTS = "stream topic", "stream queue", "stream queue-dead", "group queue push"


def api(node: Node, subject: str, body: object = None) -> Any:
    peer = Peer(node.address("nats"))
    answer = peer.api(subject, body)
    peer.close()
    assert "error" not in answer, answer
    return answer


def do(node: Node, what: str, verb: str, *words: str) -> Any:
    noun, *names = what.split()
    return json.loads(node.adminctl(noun, verb, *names, *words, "-o", "json"))


def refusal(node: Node, *words: str) -> str:
    done = subprocess.run(node.command(*words), capture_output=True, text=True, check=False)
    assert done.returncode != 0, words
    return done.stderr


def prepare(node: Node) -> None:
    create(node, "topic", 3, {"segment.ms": "7"})
    api(node, "STREAM.CREATE.queue", QUEUE)
    api(node, "CONSUMER.CREATE.queue.push", {"config": PUSH})


def seen(node: Node) -> list[object]:
    """Return what the clients of Kafka and NATS see of the objects."""
    with administrator(node) as client:
        (topic,) = client.describe_configs([admin.ConfigResource("topic", "topic")])[0].resources
    return [
        partitions(node, "topic"),
        topic[4],
        api(node, "STREAM.INFO.queue")["config"],
        api(node, "CONSUMER.INFO.queue.push")["config"],
        "queue-dead" in api(node, "STREAM.NAMES")["streams"],
    ]


def label_by_command(node: Node, labels: str) -> None:
    for what in OBJECTS:
        words = f"labels={labels}", "--partition=0"
        do(node, what, "set", *words)
        assert do(node, what, "set", *words)["result"] == "unchanged"


def label_by_plan(node: Node, labels: str) -> None:
    fields = f'version = 20; labels = "{labels}";'
    (node.dir / "plan").write_text(
        f'streams = ({{name = "topic"; {fields}}}, {{name = "queue-dead"; {fields}}},'
        f'{{name = "queue"; {fields} groups = ({{name = "push"; {fields}}});}});'
    )
    for _ in range(2):
        node.adminctl("stream", "ensure", "-f", f"{node.dir}/plan")


def label_by_http(node: Node, labels: str) -> None:
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    for what in OBJECTS:
        path = "/groups/".join(what.replace("topic", "topic._p0").split()[1:])
        url = f"http://{address}/v1/streams/{path}?version=30"
        body = json.dumps({"labels": labels}).encode()
        request = Request(url, body, {"Content-Type": "application/json"}, method="PUT")
        urlopen(request, timeout=PATIENCE).close()


def expect_labels(node: Node, labels: str) -> None:
    for what in OBJECTS:
        shown = do(node, what, "info", "--partition=0")["spec"].get("labels", "")
        assert shown == labels, (what, shown)


def change_through_gateways(node: Node, count: int) -> None:
    before = seen(node)
    with administrator(node) as client:
        client.create_partitions({"topic": admin.NewPartitions(count)})
        client.alter_configs([admin.ConfigResource("topic", "topic", {"segment.ms": str(count)})])
    api(node, "STREAM.UPDATE.queue", QUEUE | {"max_msgs": count, "max_consumers": count})
    api(node, "CONSUMER.CREATE.queue.push", {"config": PUSH | {"max_deliver": count}})
    api(node, "CONSUMER.PAUSE.queue.push", {"pause_until": f"209{count}-01-01T00:00:00Z"})
    assert [old != new for old, new in zip(before, seen(node), strict=True)] == [True] * 4 + [False]


def check_both_directions(node: Node) -> None:
    prepare(node)
    before = seen(node)
    for label, labels in (
        (label_by_command, "team=shop\nkafka.owner=me"),
        (label_by_command, ""),
        (label_by_plan, "by=plan"),
        (label_by_http, "by=http\n\nplain\n"),
    ):
        label(node, labels)
        assert seen(node) == before
        expect_labels(node, labels)
    for change in (
        "stream set topic labels=kafka.partitions=1",
        "stream set topic labels=kafka.config.segment.ms=8",
        "stream set topic labels=nats.dead_letters=true",
        "stream set topic partitions=4 --partition 0",
        "stream set queue gateway=",
        "stream set queue-dead belongs_to_queue=false",
        "group set queue push labels=nats.config={}",
        "group set queue push kept_while_delayed=false",
        "stream ensure new --set gateway=a=b",
    ):
        assert "only Kafka and NATS clients" in refusal(node, *change.split())
    assert seen(node) == before
    change_through_gateways(node, 4)
    expect_labels(node, labels)


def test_users_and_gateways_change_only_their_own(node: Node) -> None:
    check_both_directions(node)
    label_by_command(node, "x" * 8192)
    for what in OBJECTS:
        do(node, what, "lock", "labels")
    change_through_gateways(node, 5)
    expect_labels(node, "x" * 8192)


def test_an_update_through_nats_changes_no_other_field_of_a_native_queue(node: Node) -> None:
    node.adminctl("stream", "ensure", "native", "--retention", "acked")
    before = spec(node, "native")
    for change in {"description": "one"}, {"description": "two"}:
        api(node, "STREAM.UPDATE.native", api(node, "STREAM.INFO.native")["config"] | change)
        assert spec(node, "native") == before | change
    node.adminctl("group", "ensure", "native", "workers", "--max-in-flight-member", "3")
    config = api(node, "CONSUMER.INFO.native.workers")["config"] | change
    api(node, "CONSUMER.CREATE.native.workers", {"stream_name": "native", "config": config})
    group = do(node, "group native workers", "info")["spec"]
    assert (change | {"max_in_flight_member": 3, "ack_wait_ms": 0}).items() <= group.items()


def test_a_topic_can_get_its_lost_partitions_back(node: Node) -> None:
    for stream in "lost", "lost._p1", "lost._p2":
        node.adminctl("stream", "ensure", stream, "--labels", "team=shop")
    node.adminctl("stream", "set", "lost", "partitions=3")
    assert partitions(node, "lost") == (0, 3)
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    with urlopen(f"http://{address}/v1/streams/lost", timeout=PATIENCE) as answer:
        for shown in json.load(answer)["spec"], spec(node, "lost._p0"):
            assert (shown["labels"], shown["partitions"]) == ("team=shop", 3)


def test_backups_the_store_and_mirrors_keep_both(_: Node) -> None:
    with Node(*OPTIONS) as node:
        (node.dir / "store").mkdir()
        node.adminctl("store", "set", f"dir:{node.dir}/store")
        (node.dir / "key").write_text(node.adminctl("store", "key"))
        prepare(node)
        label_by_command(node, "team=shop")
        streams = "topic", "topic._p1", "topic._p2", "queue-dead", "queue"
        with Node(*OPTIONS) as other:
            for stream in streams:
                file = f"{node.dir}/{stream}.tar"
                node.adminctl("stream", "backup", stream, file, "--partition=0")
                other.adminctl("stream", "restore", file, *["--partition=0"] * (stream == "topic"))
            assert seen(other) == seen(node)
            expect_labels(other, "team=shop")
        with Node(*OPTIONS) as other:
            east, west = Site(node, "default"), Site(other, "default")
            west.mirror(east)
            for stream in streams:
                west.wait(stream, state="copying")
            label_by_command(node, "x" * 8192)
            change_through_gateways(node, 4)
            before = seen(node)
            wait_for(lambda: spec(other, "topic")["partitions"] == 4)
            west.wait("topic._p3", state="copying")
            node.adminctl("store", "ship", "--wait")
            east.switch_to(west)
            assert seen(other) == before
            expect_labels(other, "x" * 8192)
        node.adminctl("down")
        with Node() as other:
            other.adminctl("restore", "--from", f"dir:{node.dir}/store", "--key", f"{node.dir}/key")
            assert seen(other) == before
            expect_labels(other, "x" * 8192)


if __name__ == "__main__":
    main(globals())
