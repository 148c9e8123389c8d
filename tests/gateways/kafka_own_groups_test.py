"""Teams that share a namespace see and configure only their own Kafka groups."""

import json

from gateway_node import Node, main, wait_for
from kafka.protocol.admin import DescribeGroupsRequest  # type: ignore[import]
from kafka_consumer_test import Member, create
from kafka_share_client import Worker, ask, configure
from kafka_wire_test import Client

NOT_TOPIC, NOT_GROUP, BAD_CONFIG = 29, 30, 40
DEAD = "errors_deadletterqueue_topic_name"


def user(node: Node, name: str, *rules: str) -> Client:
    options = [f"--rule={each}" for each in rules]
    return Client(node).log_in(node.adminctl("user", "add", name, *options))


def team(node: Node, name: str, *more: str) -> Client:
    topics = f"allow pub,sub,ensure,manage stream:{name}-*"
    return user(node, name, topics, f"allow consume,manage stream:{name}-*@{name}-*", *more)


def applied(node: Node, group: str, topic: str) -> tuple[str, int]:
    """Let a worker with all rights fetch. Return its dead-letter topic and delivery limit."""
    worker = Worker(Client(node), group).join(topic)
    assert worker.fetch() == [] and worker.errors == [], worker.errors
    worker.close()
    spec = json.loads(node.adminctl("group", "info", topic, group, "-o", "json"))["spec"]
    return spec.get("dlq.stream") or "", spec["dlq.max_failed"]


def listed(client: Client) -> set[str]:
    return {each[0] for each in ask(client, "list", [], [])[1]}


def described(client: Client, group: str) -> tuple[int, int]:
    """Return the error and the number of members."""
    found = client.send(DescribeGroupsRequest[0]([group])).receive().groups[0]
    return found[0], len(found[-1])


def test_settings_reach_only_the_topics_of_their_author(node: Node) -> None:
    create(node, **{"red-jobs": 1, "red-secret": 1, "pay": 1})
    red = team(node, "red", "deny sub stream:red-secret")
    assert configure(red, "blue-app", share_delivery_count_limit=2) == NOT_GROUP
    assert configure(red, "red-app", **{DEAD: "pay"}) == BAD_CONFIG
    assert configure(red, "red-app", **{DEAD: "red-dead"}) == 0
    assert applied(node, "red-app", "red-jobs") == ("red-dead", 5)
    assert applied(node, "red-app", "pay") == applied(node, "red-app", "red-secret") == ("", 5)
    assert configure(red, "red-app", share_delivery_count_limit=2) == 0
    wait_for(lambda: applied(node, "red-app", "red-jobs") == ("red-dead", 2))
    assert applied(node, "red-app", "pay") == ("", 5)
    assert configure(Client(node), "red-app", share_delivery_count_limit=3) == 0
    wait_for(lambda: applied(node, "red-app", "pay") == ("", 3))


def test_no_group_begins_to_discard_because_its_author_is_deleted(node: Node) -> None:
    create(node, **{"old-a": 1, "old-b": 1})
    assert configure(team(node, "old"), "old-app", **{DEAD: "old-dead"}) == 0
    assert applied(node, "old-app", "old-a") == ("old-dead", 5)
    node.adminctl("user", "delete", "old", "--yes", "old")
    assert applied(node, "old-app", "old-a") == ("old-dead", 5)
    worker = Worker(Client(node), "old-app").join("old-b")
    assert worker.fetch() == [] and worker.errors == [NOT_TOPIC]
    assert configure(Client(node), "old-app", **{DEAD: "old-dead"}) == 0
    assert applied(node, "old-app", "old-b") == ("old-dead", 5)


def test_a_team_resets_and_deletes_its_share_group(node: Node) -> None:
    create(node, **{"tan-jobs": 1})
    tan = team(node, "tan")
    assert ask(tan, "seek", "tan-app", [("tan-jobs", [(0, 0)])])[0] == 0
    assert ask(tan, "forget", "tan-app", [("tan-jobs",)])[0] == 0 and listed(tan) == {"tan-app"}
    assert ask(tan, "delete", ["tan-app"]) == ([("tan-app", 0)],) and not listed(tan)


def test_a_rule_without_a_group_shows_only_the_groups_of_its_streams(node: Node) -> None:
    create(node, mine=1, theirs=1)
    users = [user(node, verb, f"allow {verb} stream:mine") for verb in ("consume", "manage")]
    for group, topic in ("near", "mine"), ("far", "theirs"):
        assert configure(Client(node), group, consumer_session_timeout_ms=3_600_000) == 0
        assert Member(Client(node), group, "a").beat(topics=[topic]) == 0
    assert configure(Client(node), "far", **{DEAD: "graves"}) == 0
    applied(node, "shared", "theirs")
    for client in users:
        assert listed(client) == {"near"}
        assert described(client, "near") == (0, 1) and described(client, "far") == (0, 0)
        assert ask(client, "delete", ["far"]) == ([("far", NOT_GROUP)],)
    node.adminctl("group", "ensure", "mine", "far")  # as the owner of that stream could
    for client in users:
        assert described(client, "far") == (NOT_GROUP, 0)
        assert ask(client, "settings", [(32, "far", None)], 0, 0)[0][0][0] == NOT_GROUP


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
