"""What sources keep of their moved messages is bounded, and refuses no client for long."""

import base64
import os

from gateway_node import Node, main, wait_for
from mirror_sites import Site
from rights_native import ERRORS, Fields, Link, decode

SMALL_JOURNAL = {
    "RAILGUN_LOGD_HISTORY_JOURNAL": "1M",
    "RAILGUN_LOGD_JOURNAL_FILE_SIZE": "1M",
    "RAILGUN_LOGD_LIMITS_BATCH_SIZE": "256K",
    "RAILGUN_LOGD_LIMITS_RECORD_SIZE": "128K",
    "RAILGUN_LOGD_JOURNAL_RELEASE_INTERVAL": "100ms",
}


def noise() -> str:
    return base64.b64encode(os.urandom(48_000)).decode()


def error_of(answer: Fields) -> str:
    return ERRORS[decode("Error", answer.get("error", b"")).get("code", 0)]


def test_only_the_relay_says_where_messages_have_moved(node: Node) -> None:
    node.adminctl("stream", "ensure", "_amqp.relay", "--retention", "acked")
    link = Link(node, "")
    assert "consume_ok" in link.ask("consume", {"stream": "_amqp.relay", "group": "mine"}, 1)
    moved = {"log_group": 999, "stream_id": bytes(range(16)), "revision": 1 << 60, "first": 1}
    assert error_of(link.ask("ack", {"sync": 1, "moved": moved}, 1)) == "DENIED"
    assert "ack_ok" in link.ask("ack", {"sync": 1}, 1)


def test_messages_that_are_kept_for_a_mirror_give_way_at_a_quota(_: Node) -> None:
    count = 200
    with Node(env=SMALL_JOURNAL) as node:
        site = Site(node, "default")
        site.do("stream ensure jobs --retention acked")
        site.do("group ensure jobs workers --dlq failed")
        ask = {"stream": "jobs", "takes_jobs": True, "copier": {"id": 7, "end": 1}}
        Link(node, "").ask("read_state", ask)
        for _batch in range(count // 2):
            site.do("pub jobs", f"{noise()}\n{noise()}\n")
        site.do(f"consume jobs -g workers -n {count} --reject")
        wait_for(lambda: node.metric("kept_messages") == count)
        site.do("stream purge failed --yes failed")
        node.adminctl("quota", "set", "default", "--bytes", "1M")
        wait_for(lambda: "QUOTA" in site.error("pub jobs pear"))
        wait_for(lambda: not site.error("pub jobs pear"))
        assert node.metric("kept_messages") == 0


def test_a_reader_ends_no_keeping_for_another_user_but_a_removal_does(_: Node) -> None:
    def reader(name: str) -> Link:
        secret = node.adminctl("user", "add", name, "--role", "read")
        return Link(node, secret.removeprefix("railgun://").partition("@")[0])

    def say_end(link: Link, copier: int, end: int) -> None:
        fields = {"stream": "jobs", "copier": {"id": copier, "end": end}}
        assert "read_state_ok" in link.ask("read_state", fields)

    def copied() -> bytes:
        fields = {"stream": "jobs", "start": {"at": "AT_FIRST"}, "for_copy": 1}
        return bytes(mirror.ask("read", fields)["read_ok"])

    with Node() as node:
        site = Site(node, "default")
        site.do("stream ensure jobs --retention acked")
        site.do("group ensure jobs workers --dlq failed")
        mirror, other = reader("mirror"), reader("other")
        for word in "first", "secret", "third":
            site.do(f"pub jobs {word} --key {word}")
        say_end(mirror, 7, 1)
        site.do("consume jobs -g workers -n 3 --reject")
        wait_for(lambda: node.metric("kept_messages") == 3)
        for copier in range(1, 20):
            say_end(other, copier, 4)
        say_end(mirror, 7, 2)
        wait_for(lambda: node.metric("kept_messages") == 2)
        assert b"secret" in copied()
        site.do("stream remove jobs --key secret --yes jobs")
        assert b"secret" not in copied() and b"third" in copied()


if __name__ == "__main__":
    main(globals())
