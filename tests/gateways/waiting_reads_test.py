"""A Read that waits holds up nothing else on its connection, and takes no room for its page."""

from itertools import islice, repeat

from gateway_node import Node, main, wait_for
from rights_native import Fields, Link

READERS = 1000
FOREVER_MS = 60_000
FIRST_CORR = 1_000_000
MIB = 1 << 20
PING_BYTES_MAX = 32


def link_with(node: Node, stream: str) -> Link:
    link = Link(node, "")
    assert "ensure_ok" in link.ask("ensure", {"kind": "STREAM", "name": stream})
    return link


def publish(link: Link, stream: str, payload: str) -> None:
    batch = {"records": {"payload": payload, "key": "k"}}
    assert "publish_ok" in link.ask("publish", {"stream": stream, "batch": batch})


def send_reads(link: Link, count: int, **read: object) -> None:
    for corr in range(FIRST_CORR, FIRST_CORR + count):
        link.send("read", read, corr=corr)


def answer_of_next(link: Link, frame: str, fields: Fields) -> Fields:
    """Send a request. No other answer may come before its answer."""
    link.send(frame, fields, corr=1)
    answer = link.receive()
    assert answer["corr"] == 1 and "error" not in answer, answer
    return answer


def count_pages_with(link: Link, payload: str, count: int) -> int:
    """Receive so many answers, and count the different ones that have the payload. Decoding them
    would take too long."""
    frames = (link.input.read(int.from_bytes(link.input.read(4), "little")) for _ in repeat(0))
    pages = islice((frame for frame in frames if not 0 < len(frame) < PING_BYTES_MAX), count)
    return len({page[:PING_BYTES_MAX] for page in pages if payload.encode() in page})


def follow(link: Link, stream: str, count: int) -> None:
    """Return when all Reads wait in logd."""
    send_reads(link, count, stream=stream, start={"at": "AT_LATEST"}, wait_ms=FOREVER_MS)
    answer_of_next(link, "read", {"stream": stream, "key": "k", "last_per_key": True})


def test_a_get_and_a_publish_pass_reads_that_wait_for_records(node: Node) -> None:
    link = link_with(node, "quiet")
    link.ask("ensure", {"kind": "STREAM", "name": "other"})
    follow(link, "quiet", READERS)
    answer_of_next(link, "publish", {"stream": "other", "batch": {"records": {"payload": "x"}}})
    publish(Link(node, ""), "quiet", "news")
    assert count_pages_with(link, "news", READERS) == READERS


def test_reads_that_wake_at_once_take_bounded_memory_and_miss_nothing(node: Node) -> None:
    link = link_with(node, "burst")
    follow(link, "burst", READERS)
    writer = Link(node, "")
    publish(writer, "burst", "news" + "x" * 100_000)
    assert "read_ok" in writer.ask("read", {"stream": "burst"})  # its page comes after the others
    assert node.metric("outbound_bytes", "frontd-0") <= 9 * MIB  # of 100 MB
    assert count_pages_with(link, "news", READERS) == READERS


def test_reads_that_wait_for_room_hold_up_neither_a_ping_nor_a_get(node: Node) -> None:
    link = link_with(node, "slow")
    publish(link, "slow", "x")
    get = {"stream": "slow", "key": "k", "last_per_key": True, "max_bytes": 1}
    with node.hang("logd"):
        send_reads(link, 10, stream="slow", max_bytes=4 * MIB)  # only two have room
        link.send("read", get, corr=2)
        assert "pong" in answer_of_next(link, "ping", {})
    order = [link.receive()["corr"] for _ in range(11)]
    assert order == [FIRST_CORR, FIRST_CORR + 1, 2, *range(FIRST_CORR + 2, FIRST_CORR + 10)]


def test_a_client_may_leave_while_its_reads_wait_for_room(node: Node) -> None:
    link = link_with(node, "left")
    publish(link, "left", "x" * 500_000)
    send_reads(link, 200, stream="left")
    wait_for(lambda: node.metric("outbound_bytes", "frontd-0") > 4 * MIB)
    link.input.close()
    link.socket.close()
    wait_for(lambda: node.metric("outbound_bytes", "frontd-0") == 0)
    assert "read_ok" in Link(node, "").ask("read", {"stream": "left"})


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
