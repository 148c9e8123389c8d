"""No job is lost when a group is created or its filter changes, and removed jobs hold nothing up."""
import json
import os
import signal

import pytest
from conftest import Node
from test_blocking import take

from railgun import Client, Error, Stream


def logd_of(node: Node) -> int:
    daemons = json.loads(node.adminctl("status", "-o", "json"))["daemons"]
    return int(next(each["pid"] for each in daemons if each["daemon"].startswith("logd")))


def new_stream(node: Node, client: Client, *options: str) -> Stream:
    name = "s" + os.urandom(6).hex()
    node.adminctl("stream", "ensure", name, *options)
    return client.stream(name)


@pytest.mark.parametrize("retention", ["acked", "interest"])
@pytest.mark.parametrize("crashes", [False, True])
def test_a_group_at_latest_begins_where_it_was_created(node: Node, client: Client, retention: str,
                                                       crashes: bool) -> None:
    stream = new_stream(node, client, "--retention", retention)
    stream.publish("before")
    if crashes:
        os.kill(logd_of(node), signal.SIGKILL)
    node.adminctl("group", "ensure", stream.name, "g", "--from", "latest")
    stream.publish("after")
    with stream.consume("g") as consumer:
        stream.publish("joined")
        assert take(consumer).text == "after"


@pytest.mark.parametrize("mode", ["shared", "keyed", "exclusive"])
def test_a_held_job_outlasts_a_narrower_filter_and_a_crash(node: Node, client: Client,
                                                           mode: str) -> None:
    stream = new_stream(node, client, "--retention", "acked", "--remove-acked", "true")
    node.adminctl("group", "ensure", stream.name, "g", "--group-mode", mode)
    stream.publish("held", key="us")
    with stream.consume("g") as consumer, stream.consume("other") as other:
        take(consumer)
        node.adminctl("group", "set", stream.name, "g", "filter=eu")
        other.ack_sync(take(other))
    stream.publish("unwanted", key="us")
    os.kill(logd_of(node), signal.SIGKILL)
    with stream.consume("g") as consumer:
        job = take(consumer)
        consumer.ack_sync(job)
        stream.publish("wanted", key="eu")
        assert [job.text, take(consumer).text] == ["held", "wanted"]


@pytest.mark.parametrize("options", ["", "--partitions 3"])
def test_a_rejection_needs_a_dead_letter_stream(node: Node, client: Client, options: str) -> None:
    stream = new_stream(node, client, *options.split())
    stream.publish("bad", key="k")
    with stream.consume("g") as consumer:
        with pytest.raises(Error, match="dead-letter stream"):
            take(consumer).nack(reject=True)
        again = take(consumer)
        node.adminctl("group", "set", stream.name, "g", f"dlq.stream={stream.name}.dead")
        again.nack(reject=True)
    while stream.group_info("g").dead == 0:
        os.sched_yield()


@pytest.mark.parametrize("kind", ["--group-mode shared", "--group-mode keyed --max-waiting 16"])
def test_a_replayed_job_outlasts_another_filter(node: Node, client: Client, kind: str) -> None:
    stream = new_stream(node, client, "--retention", "acked")
    node.adminctl("group", "ensure", stream.name, "g", "--filter", "eu", "--dlq",
                  stream.name + ".dead", *kind.split())
    stream.publish("refund", key="eu")
    for _ in range(20):
        stream.publish("abroad", key="us")
    stream.publish("sale", key="eu")
    with stream.consume("g") as consumer:
        take(consumer).nack(reject=True)
        consumer.ack_sync(take(consumer))
    while stream.group_info("g").dead == 0:
        os.sched_yield()
    node.adminctl("dlq", "replay", stream.name, "g", "--all")
    node.adminctl("group", "set", stream.name, "g", "filter=us")
    stream.publish("end", key="us")
    texts = []
    with stream.consume("g") as consumer:
        while (job := take(consumer)).text != "end":
            texts.append(job.text)
            job.ack()
    assert sorted(texts) == ["abroad"] * 20 + ["refund"]


@pytest.mark.parametrize(("mode", "is_delayed"), [("shared", False), ("exclusive", False),
                                                  ("exclusive", True), ("keyed", True)])
def test_a_removed_job_is_not_in_flight(node: Node, stream: Stream, mode: str,
                                        is_delayed: bool) -> None:
    node.adminctl("group", "ensure", stream.name, "g", "--group-mode", mode, "--max-in-flight", "1")
    stream.publish("kept", key="ann")
    stream.publish("bad", key="ann")
    stream.publish("good", key="ann")
    with stream.consume("g") as consumer:
        take(consumer).ack()
        bad = take(consumer)
        if is_delayed:
            bad.nack(3600)
        node.adminctl("stream", "remove", stream.name, "--offsets", "2", "--yes", stream.name)
        assert take(consumer).text == "good"
        assert stream.group_info("g").delayed == 0


def test_a_removed_job_at_work_holds_up_only_its_own_key(node: Node, stream: Stream) -> None:
    stream.ensure_group("g", mode="keyed", max_in_flight=1)
    for key in "cy", "ann", "ann", "bob":
        stream.publish("job", key=key)
    with stream.consume("g", transactional=True) as consumer:
        take(consumer).ack()
        removed = take(consumer)
        node.adminctl("stream", "remove", stream.name, "--offsets", "2", "--yes", stream.name)
        consumer.ack_sync(other := take(consumer))
        info = stream.group_info("g")
        assert (other.offset, info.in_flight, info.lag) == (4, 0, 1)
        consumer.commit([removed], {})
        assert take(consumer).offset == 3


def test_a_program_chooses_what_a_crash_counts_for(node: Node, stream: Stream) -> None:
    stream.ensure_group("g", on_crash="ignore", isolate=90)
    spec = json.loads(node.adminctl("group", "info", stream.name, "g", "-o", "json"))["spec"]
    assert (spec["on_crash"], spec["isolate_ms"]) == ("ignore", 90000)
