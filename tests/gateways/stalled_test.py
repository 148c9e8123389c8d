"""logd says which groups are stalled, and why. Lists, descriptions and metrics all show that."""

import os
import shlex
import time
from contextlib import closing
from typing import Any

from amqp_wire import Wire
from confluent_kafka import Consumer, TopicPartition  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from kafka_commands_test import person, script
from kafka_share_test import start
from pika import spec  # type: ignore[import]
from stalled_clients import (
    IMPATIENT,
    OPTIONS,
    add_consumer,
    amqp_holder,
    ask,
    await_stall,
    failing_push,
    http,
    jetstream,
    kafka_without_commits,
    metrics,
    native_holder,
    publish,
    row,
    series,
)


def check_stalled(node: Node, stream: str, group: str, cause: str) -> Any:
    """Each place must name the same cause."""
    stall = await_stall(node, stream, group, cause)
    rows = ask(node, "group", "ls", stream, "--all-partitions")
    listed = [each for each in rows if each["group"] == group]
    described = ask(node, "group", "info", stream, group, "--all-partitions")
    for shown in *listed, described, http(node, f"streams/{stream}/groups/{group}"):
        assert shown["is_stalled"] and shown["stall"]["text"] == stall["text"], (shown, stall)
    firing = [labels["cause"] for labels, value in series(node, "stalled", stream, group) if value]
    assert len(listed) == 1 and firing == [cause], (listed, firing)
    return stall


def prepare(node: Node, stream: str, *options: str) -> None:
    node.adminctl("stream", "ensure", stream)
    node.adminctl("group", "ensure", stream, "work", *options)


def lease(node: Node, stream: str, count: int = 1) -> list[str]:
    path = f"streams/{stream}/groups/work/fetch?limit={count}&wait=60s&lease=1h"
    return [message["receipt"] for message in http(node, path, "POST")["messages"]]


def settle(node: Node, stream: str, verb: str, receipts: list[str]) -> None:
    http(node, f"streams/{stream}/groups/work/{verb}", "POST", {"receipts": receipts})


def test_only_a_group_with_waiting_messages_is_stalled_and_its_state_stays(node: Node) -> None:
    prepare(node, "left")
    node.adminctl("group", "ensure", "left", "other-keys", "--filter", "eu.#")
    node.adminctl("group", "ensure", "left", "my-keys", "--filter", "us.#")
    publish(node, "left", 3, "--key", "us.east")
    node.adminctl("consume", "left", "-g", "done", "-n", "3")
    node.adminctl("consume", "left", "-g", "gone", "-n", "1")
    for group in "work", "my-keys", "gone":
        check_stalled(node, "left", group, "no_member")
    assert row(node, "left", "gone")["state"] == "idle"
    for group in "done", "other-keys":
        assert not row(node, "left", group)["is_stalled"]
        assert [value for _, value in series(node, "stalled", "left", group)] == [0]
    assert "no_member" in person(node, "group ls left")
    assert "start a consumer" in person(node, "group info left gone")


def test_the_search_for_a_match_goes_on_between_questions(node: Node) -> None:
    """A question searches half a megabyte, so questions alone would need 80 steps."""
    prepare(node, "haystack", "--filter", "needle")
    node.adminctl("pub", "haystack", "--key", "hay", stdin=("x" * 999 + "\n") * 40_000)
    publish(node, "haystack", 1, "--key", "needle")
    for _ in range(40):
        if stall := row(node, "haystack", "work").get("stall"):
            break
        time.sleep(0.5)
    assert stall and (stall["cause"], stall["offset"]) == ("no_member", 40_001), stall


def test_a_group_that_is_behind_but_advances_is_not_stalled(node: Node) -> None:
    def advances() -> bool:
        settle(node, "slow", "ack", lease(node, "slow"))
        return not row(node, "slow", "work")["is_stalled"]

    prepare(node, "slow")
    publish(node, "slow", 5000)
    await_stall(node, "slow", "work", "no_member")
    wait_for(advances)
    assert row(node, "slow", "work")["lag_ms"] >= 1000


def test_one_held_message_stalls_a_group_whose_other_messages_advance(node: Node) -> None:
    def is_blamed() -> bool:
        settle(node, "leak", "ack", lease(node, "leak"))
        return bool(row(node, "leak", "work").get("stall", {}).get("offset") == 1)

    prepare(node, "leak")
    publish(node, "leak", 5000)
    lease(node, "leak")
    wait_for(is_blamed)


def test_a_delayed_message_stalls_nothing(node: Node) -> None:
    prepare(node, "later", "--backoff", "1h")
    publish(node, "later", 1)
    settle(node, "later", "nack", lease(node, "later"))
    node.adminctl("group", "ensure", "later", "witness")
    await_stall(node, "later", "witness", "no_member")
    shown = row(node, "later", "work")
    assert shown["lag"] == 1 and not shown["is_stalled"], shown


def test_retention_is_no_progress(node: Node) -> None:
    def is_stalled() -> bool:
        publish(node, "short")
        shown = http(node, "streams/short/groups/work")
        return bool(shown["gap_records"] and shown["is_stalled"])

    node.adminctl("stream", "ensure", "short", "--max-records", "2")
    publish(node, "short", 1)
    node.adminctl("consume", "short", "-g", "work", "-n", "1")
    wait_for(is_stalled)


def test_a_member_that_holds_a_message_is_named_and_the_remedy_works(node: Node) -> None:
    with native_holder(node, "held", "work"):
        stall = check_stalled(node, "held", "work", "member_holds")
        assert stall["offset"] == 1 and row(node, "held", "work")["state"] == "active"
        [connection] = ask(node, "connection", "ls", stall["connection"])
        assert connection["consumers"] == 1 and connection["client"].startswith("adminctl")
        release = shlex.split(stall["remedy"].split("`")[3])
        assert "does not exist" in script(node, "group release held work --member 99").stderr
        assert ask(node, *release[1:])["released"] >= 1


def test_a_paused_group_is_stalled_until_it_has_gone_on(node: Node) -> None:
    prepare(node, "halt")
    node.adminctl("group", "pause", "halt", "work")
    publish(node, "halt")
    assert "group resume halt work" in check_stalled(node, "halt", "work", "paused")["remedy"]
    node.adminctl("group", "resume", "halt", "work")
    settle(node, "halt", "ack", lease(node, "halt", 3))
    assert not row(node, "halt", "work")["is_stalled"]


def test_a_target_of_dead_letters_that_refuses_them_or_is_missing_is_named(node: Node) -> None:
    changes = {"target_full": "freeze {0}", "target_missing": "delete {0} --yes {0}"}
    for cause, change in changes.items():
        stream, target = cause, f"{cause}.dead"
        prepare(node, stream, "--dlq", target)
        node.adminctl("stream", *change.format(target).split())
        publish(node, stream)
        settle(node, stream, "nack?reject=true", lease(node, stream))
        assert check_stalled(node, stream, "work", cause)["target"] == target


def test_a_message_that_fails_again_and_again_stalls_its_group(node: Node) -> None:
    prepare(node, "poison", "--backoff", "1ms,1h")
    publish(node, "poison", 1)
    for _ in range(2):
        settle(node, "poison", "nack", lease(node, "poison"))
    with native_holder(node, "poison", "work", count=0):
        assert check_stalled(node, "poison", "work", "retrying")["offset"] == 1


def test_a_member_that_asks_for_nothing_is_named(node: Node) -> None:
    with native_holder(node, "deaf", "work"):
        await_stall(node, "deaf", "work", "member_holds")
        node.adminctl("group", "release", "deaf", "work")
        assert check_stalled(node, "deaf", "work", "not_reading")["connection"]


def test_a_push_whose_receiver_fails_is_stalled(node: Node) -> None:
    with failing_push(node, "hooks", "shop"):
        check_stalled(node, "hooks", "shop", "retrying")
        [push] = ask(node, "push", "ls", "hooks")
        assert push["state"] == "failing" and push["is_stalled"], push


def test_a_kafka_member_that_does_not_commit_is_named_with_its_partition(node: Node) -> None:
    with kafka_without_commits(node, "clicks", "count"):
        stall = check_stalled(node, "clicks", "count", "no_commit")
        assert stall["partition"] == 1 and "Kafka's offset 1" in stall["text"], stall
        assert stall["consumer"] == "counter" and ask(node, "connection", "ls", stall["consumer"]), stall
        assert [value for _, value in series(node, "members", "clicks", "count")] == [1, 1]
    await_stall(node, "clicks", "count", "no_member")
    assert 'event="a Kafka group has rebalanced" group="count"' in node.log()


def test_a_kafka_group_that_has_never_committed_is_stalled_until_it_commits(node: Node) -> None:
    node.adminctl("stream", "ensure", "fresh")
    publish(node, "fresh")
    settings = {"bootstrap.servers": node.address("kafka"), "group.id": "never"}
    settings |= {"enable.auto.commit": "false", "auto.offset.reset": "earliest"}
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["fresh"])
        assert len(consumer.consume(3, PATIENCE)) == 3
        wait_for(lambda: http(node, "streams/fresh/groups?sums=true"))
        assert await_stall(node, "fresh", "never", "no_commit")["consumer"] == "rdkafka"
        assert "does not commit" in person(node, "group info fresh never")
        assert [value for _, value in series(node, "stalled", "fresh", "never")] == [1]
        consumer.commit(asynchronous=False)
        assert [value for _, value in series(node, "stalled", "fresh", "never")] == [0]


def test_a_kafka_group_that_began_at_the_end_has_no_lag_in_a_quiet_partition(node: Node) -> None:
    node.adminctl("stream", "ensure", "quiet", "--partitions", "2")
    publish(node, "quiet", 3, "--partition", "1")
    settings = {"bootstrap.servers": node.address("kafka"), "group.id": "late"}
    with closing(Consumer(settings | {"enable.auto.commit": "false"})) as consumer:
        consumer.commit(offsets=[TopicPartition("quiet", 0, 0)], asynchronous=False)
        consumer.subscribe(["quiet"])
        wait_for(lambda: not consumer.poll(0.1) and len(series(node, "members", "quiet", "late")) == 2)
        for name in "lag_records", "oldest_age_seconds":
            assert [value for _, value in series(node, name, "quiet", "late")] == [0, 0], name


def test_a_kafka_group_is_found_by_its_own_name(node: Node) -> None:
    for topic, group, stored in ("plain", "tally", "tally"), ("odd", "a#b", "_b64-YSNi"):
        with kafka_without_commits(node, topic, group):
            for line in "group ls", f"group ls {topic}":
                assert group in person(node, line)
            assert "`adminctl group ls`" in script(node, f"group info {group}", 2).stderr
            listing = script(node, f"group ls {group}", 3)
            assert f"/#/groups?kafka={stored}" in listing.stderr, listing
    assert "is a group" not in script(node, "group ls tall", 3).stderr


def test_a_share_groups_member_that_holds_a_record_is_named(node: Node) -> None:
    worker = start(node, "shared", 2)
    worker.take(2)
    stall = check_stalled(node, "shared", "shared", "member_holds")
    assert ask(node, "connection", "ls", stall["connection"])[0]["protocol"] == "kafka"
    worker.close()


def test_jetstreams_consumers_stall_unless_their_filter_matches_nothing(node: Node) -> None:
    with jetstream(node, "EVENTS", "holds") as peer:
        add_consumer(peer, "EVENTS", "unmatched", filter_subject="EVENTS.old")
        add_consumer(peer, "EVENTS", "absent", filter_subject="EVENTS.new")
        assert len(peer.pull("EVENTS.holds", 1)) == 1
        stall = check_stalled(node, "EVENTS", "holds", "member_holds")
        assert ask(node, "connection", "ls", stall["connection"])[0]["protocol"] == "nats"
        check_stalled(node, "EVENTS", "absent", "no_member")
        assert not row(node, "EVENTS", "unmatched")["is_stalled"]
        add_consumer(peer, "EVENTS", "served", filter_subject="EVENTS.rare")
        peer.request("EVENTS.rare", "wanted")
        peer.request(peer.pull("EVENTS.served", 1)[0].reply, "+ACK")
        peer.request("EVENTS.new", "not wanted")
        wait_for(lambda: row(node, "EVENTS", "served")["lag_ms"] >= 2000)
        for group, has_age in ("unmatched", False), ("served", False), ("absent", True):
            [(_, age)] = series(node, "oldest_age_seconds", "EVENTS", group)
            assert (age > 0) == has_age and row(node, "EVENTS", group)["lag"] > 0, (group, age)


def test_a_queue_is_stalled_by_its_consumer_and_then_by_the_lack_of_one(node: Node) -> None:
    with amqp_holder(node, "mail"):
        stall = check_stalled(node, "mail", "queue", "member_holds")
        assert ask(node, "connection", "ls", stall["connection"])[0]["protocol"] == "amqp"
    check_stalled(node, "mail", "queue", "no_member")


def test_a_queue_is_stalled_while_its_dead_letters_wait_for_a_full_queue(node: Node) -> None:
    with Wire(node) as wire:
        wire.declare("parking", [0], **{"x-max-length": 1, "x-overflow": "reject-publish"})
        arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parking"}
        arguments |= {"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once"}
        wire.declare("bills", [0], **arguments, **{"x-overflow": "reject-publish"})
        wire.consume("bills")
        wire.send(spec.Basic.Reject(wire.read(spec.Basic.Deliver).delivery_tag, requeue=False))
        check_stalled(node, "bills", "queue", "target_full")


def test_stalled_groups_survive_the_bound_on_series(_: Node) -> None:
    with Node("--port", "0", env={"RAILGUN_LOGD_GROUPS_METRICS": "1"}) as node:
        for stream in "first", "second", "third":
            prepare(node, stream)
        publish(node, "third")
        await_stall(node, "third", "work", "no_member")
        lines = [line for line in metrics(node).splitlines() if line.startswith("railgun_group")]
    assert len([line for line in lines if '"first"' in line]) == 7, lines
    assert [line for line in lines if '"first"' not in line] == [
        'railgun_group_stalled{stream="third",group="work",cause="no_member"} 1',
        "railgun_groups_left_out 2",
    ], lines


if __name__ == "__main__":
    os.environ |= IMPATIENT
    main(globals(), *OPTIONS)
