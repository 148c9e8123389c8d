"""The questions that JetStream's monitors repeat, about many subjects and many streams."""

from typing import Any

from gateway_node import Node, main, wait_for
from jetstream_peer import Peer


def test_many_subjects_are_counted_exactly_beside_a_publisher(node: Node) -> None:
    def subjects() -> Any:
        return peer.api("STREAM.INFO.wide")["state"].get("num_subjects")

    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.wide", {"subjects": ["wide.>"]})
    peer.send("\r\n".join(f"PUB wide.{n % 10}.{n} 0\r\n" for n in range(300_000)))
    peer.request("wide.last", "")
    wait_for(lambda: subjects() == 300_001)
    for number in range(1, 30):
        peer.request(f"wide.new.{number}", "")
        peer.request("wide.7.7", "")
        assert subjects() == 300_001 + number
    for subject, sequence in ("wide.3.*", 299_994), ("wide.*.55", 56), ("wide.*.7", 300_059):
        found = peer.api("STREAM.MSG.GET.wide", {"last_by_subj": subject})
        assert found["message"]["seq"] == sequence
    absent = peer.api("STREAM.MSG.GET.wide", {"last_by_subj": "wide.*.none"})
    assert absent["error"]["err_code"] == 10037
    peer.api("STREAM.PURGE.wide", {"filter": "wide.new.*"})
    assert subjects() == 300_001


def test_the_account_sums_all_streams_and_follows_each_publish(node: Node) -> None:
    def stored(name: str) -> Any:
        return peer.api(f"STREAM.INFO.{name}")["state"]["bytes"]

    peer = Peer(node.address("nats"))
    before = peer.api("INFO")
    peer.api("STREAM.CREATE.a-sum", {"storage": "memory", "max_bytes": 5000})
    peer.send("\r\n".join(f"PUB $JS.API.STREAM.CREATE.sum{n} made 0\r\n" for n in range(4100)))
    peer.api("STREAM.CREATE.z-sum", {"max_bytes": 7000})
    wait_for(lambda: peer.api("INFO")["streams"] == before["streams"] + 4102)  # two pages
    for name in "a-sum", "z-sum", "z-sum":
        peer.request(name, "payload")
        now = peer.api("INFO")
        grown = [now[each] - before[each]
                 for each in ("memory", "storage", "reserved_memory", "reserved_storage")]
        assert grown == [stored("a-sum"), stored("z-sum"), 5000, 7000] and grown[0] != 0


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
