"""The questions that JetStream's monitors repeat, and other requests that must stay cheap."""

from typing import Any

from gateway_node import Node, main, wait_for
from jetstream_peer import SECOND, Peer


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

    def grown() -> list[int]:
        now = peer.api("INFO")
        return [now[each] - before[each]
                for each in ("memory", "storage", "reserved_memory", "reserved_storage")]

    peer = Peer(node.address("nats"))
    before = peer.api("INFO")
    peer.api("STREAM.CREATE.a-sum", {"storage": "memory", "max_bytes": 5000})
    for first in range(0, 4100, 410):  # each batch ends within the timeout, also on a busy machine
        peer.send("\r\n".join(f"PUB $JS.API.STREAM.CREATE.sum{n} made 0\r\n"
                              for n in range(first, first + 409)))
        peer.api(f"STREAM.CREATE.sum{first + 409}")
    peer.api("STREAM.CREATE.z-sum", {"max_bytes": 7000})
    wait_for(lambda: peer.api("INFO")["streams"] == before["streams"] + 4102)  # two pages
    for name in "a-sum", "z-sum", "z-sum":
        peer.request(name, "payload")
        assert grown() == [stored("a-sum"), stored("z-sum"), 5000, 7000] and stored("a-sum") != 0
    for name in "a-sum", "z-sum":
        peer.request(name, "payload")
    assert grown()[:2] == [stored("a-sum"), stored("z-sum")]
    peer.api("STREAM.PURGE.a-sum")
    assert grown()[:2] == [0, stored("z-sum")]
    peer.api("STREAM.MSG.DELETE.z-sum", {"seq": 1, "no_erase": True})
    assert grown()[:2] == [0, stored("z-sum")]
    peer.api("CONSUMER.DURABLE.CREATE.z-sum.c", {"config": {"durable_name": "c"}})
    assert peer.api("INFO")["consumers"] == before["consumers"] + 1
    node.adminctl("pub", "a-sum", "of another client")
    wait_for(lambda: grown()[0] == stored("a-sum") != 0)

    def answers_without_logd() -> bool:
        """A question that logd does not answer counts no bytes."""
        sums = grown()
        with node.hang("logd"):
            return grown() == sums and sums[0] != 0

    wait_for(answers_without_logd)
    peer.api("STREAM.DELETE.z-sum")
    assert grown() == [stored("a-sum"), 0, 5000, 0]


def test_the_download_of_a_small_object_stores_no_consumer(node: Node) -> None:
    def download(name: str, chunks: int) -> None:
        inbox = f"_INBOX.{name}"
        peer.send(f"SUB {inbox} {name}")
        config = {"name": name, "deliver_subject": inbox, "filter_subject": f"$O.b.C.{name}",
                  "ack_policy": "none", "flow_control": True, "idle_heartbeat": 5 * SECOND,
                  "inactive_threshold": 300 * SECOND}
        info = peer.api(f"CONSUMER.CREATE.OBJ_b.{name}", {"stream_name": "OBJ_b", "config": config})
        assert info["num_pending"] == chunks
        got = [peer.receive(name) for _ in range(chunks)]
        assert [each.payload for each in got] == [name] * chunks and got[-1].pending == 0
        assert peer.api(f"CONSUMER.INFO.OBJ_b.{name}")["delivered"]["consumer_seq"] == chunks
        peer.send(f"UNSUB {name}")

    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.OBJ_b", {"subjects": ["$O.b.>"], "allow_rollup_hdrs": True})
    for name in "large", "small", "large":
        peer.request(f"$O.b.C.{name}", name)
    download("small", 1)
    assert peer.api("CONSUMER.NAMES.OBJ_b")["total"] == 0
    download("large", 2)
    assert peer.api("CONSUMER.NAMES.OBJ_b")["consumers"] == ["large"]
    wait_for(lambda: "error" in peer.api("CONSUMER.INFO.OBJ_b.small"))


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
