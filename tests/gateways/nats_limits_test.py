"""nats_limits_test: programs with long names, many filters, many watchers and large values."""

import json

from gateway_node import Node, main
from jetstream_peer import SECOND, Peer


def test_keys_and_objects_have_long_names_to_which_rules_apply(node: Node) -> None:
    node.javascript("buckets.mjs", "names")


def test_a_value_has_exactly_the_largest_size(node: Node) -> None:
    node.javascript("buckets.mjs", "largest")


def test_a_watcher_has_thousands_of_keys(node: Node) -> None:
    node.javascript("buckets.mjs", "filters")


def test_many_filters_outlast_a_pause_and_a_restart(_: Node) -> None:
    with Node("--nats-port", "0") as node:
        peer = Peer(node.address("nats"))
        peer.api("STREAM.CREATE.wide", {"subjects": ["wide.>"]})
        filters = [f"wide.{number}.>" for number in range(2000)]
        config = {"durable_name": "c", "ack_policy": "explicit", "filter_subjects": filters}
        for _attempt in range(2):
            info = peer.api("CONSUMER.CREATE.wide.c", {"config": config, "action": "create"})
            assert "error" not in info, info
        assert "error" not in peer.api("CONSUMER.PAUSE.wide.c")
        for number in 2000, 1999:
            peer.request(f"wide.{number}.a.b", "")
        node.adminctl("down")
        node.up()
        peer = Peer(node.address("nats"))
        assert [each.seq for each in peer.pull("wide.c", 1)] == [2]
        assert peer.api("CONSUMER.INFO.wide.c")["config"]["filter_subjects"] == filters


def test_the_long_filters_of_a_stream_have_a_limit(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.full", {"subjects": ["full.>"]})
    filters = [f"full.{number:04000}" for number in range(64)]
    for replicas in 0, 1:  # stored, and in memory
        config: dict[str, object] = {"filter_subjects": filters}
        config["inactive_threshold"] = 3600 * SECOND
        for number in range(17):
            name = f"c{replicas}_{number}"
            config |= {"name": name, "num_replicas": replicas}
            info = peer.api(f"CONSUMER.CREATE.full.{name}", {"config": config})
            assert ("error" in info) == (number == 16), info.get("error")
    peer.api("STREAM.DELETE.full")


def test_one_connection_has_more_than_a_thousand_ordered_consumers(node: Node) -> None:
    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.crowd", {"subjects": ["crowd"]})
    names = [f"c_{number}" for number in range(1100)]
    for name in names:
        config = {"name": name, "num_replicas": 1, "inactive_threshold": 3600 * SECOND}
        info = peer.api(f"CONSUMER.CREATE.crowd.{name}", {"config": config})
        assert "error" not in info, info
    assert json.loads(peer.request("crowd", "news").payload)["seq"] == 1
    for name in names[0], names[-1]:
        assert peer.pull(f"crowd.{name}", 1)[0].payload == "news"
    peer.close()


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
