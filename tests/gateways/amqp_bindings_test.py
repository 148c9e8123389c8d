"""Queues and exchanges with more bindings than one request to the catalogue can hold."""

import re
import signal
import tarfile
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from amqp_import_test import actions, binding, in_vhost
from amqp_monitor_test import Caller
from amqp_saved import OPTIONS, channel_at, send, take
from amqp_topology_test import answer, at_once, connect
from gateway_node import HERE, Node, main, wait_for
from mirror_sites import Site

PADDING = {"padding": "a" * 10_000}  # direct exchanges ignore the arguments of a binding
MANY = range(60)  # with that padding, they need three requests


def declare(site: Site) -> None:
    """Bind the queue `chat` and the exchange `inner` to the exchange `users`, by MANY keys."""
    with channel_at(site) as channel:
        channel.exchange_declare("users", "direct", durable=True)
        channel.exchange_declare("inner", "fanout", durable=True)
        channel.queue_declare("chat", durable=True)
        channel.queue_bind("chat", "inner")
        for number in MANY:
            channel.queue_bind("chat", "users", f"queue.{number}", PADDING)
            channel.exchange_bind("inner", "users", f"exchange.{number}", PADDING)


def reached(channel: Any, keys: Iterable[str]) -> list[str]:
    """Return those keys of the exchange `users` that lead to the queue `chat`."""
    for key in keys:
        send(channel, "users", key, key.encode())
    count = channel.queue_declare("chat", passive=True).method.message_count
    return [take(channel, "chat")[0].decode() for _ in range(count)]


def routes(site: Site, without: str = "") -> None:
    keys = [f"{kind}.{number}" for kind in ("queue", "exchange") for number in (0, 1, 30, 59)]
    with channel_at(site) as channel:
        assert reached(channel, keys) == [key for key in keys if key != without]


def lines(site: Site) -> str:
    return str(site.ask("stream info chat")["spec"].get("bindings", ""))


def written(node: Node) -> int:
    """Return how many bytes the daemons have written, to files and to each other."""
    texts = [Path(f"/proc/{node.pid(name)}/io").read_text() for name in ("raftd", "logd")]
    return sum(int(re.findall(r"wchar: (\d+)", text)[0]) for text in texts)


def test_a_change_writes_much_less_than_the_other_bindings_have(node: Node) -> None:
    declare(site := Site(node, "cheap"))
    with channel_at(site) as channel:
        before = written(node)
        for number in range(25):
            channel.queue_bind("chat", "users", f"more.{number}")
            channel.queue_unbind("chat", "users", f"more.{number}")
            channel.exchange_bind("inner", "users", f"more.{number}")
            channel.exchange_unbind("inner", "users", f"more.{number}")
        assert (written(node) - before) / 100 < len(lines(site)) / 4


def test_bindings_outlast_a_crash_and_end_with_their_exchange(_: Node) -> None:
    with Node(*OPTIONS) as node:
        declare(site := Site(node, "lasting"))
        with channel_at(site) as channel:
            channel.queue_unbind("chat", "users", "queue.1", PADDING)
        node.signal_all(signal.SIGKILL)
        node.up()
        routes(site, without="queue.1")
        with channel_at(site) as channel:
            send(channel, "", "chat", b"an empty queue has no grace period")
            channel.queue_delete("chat")
            site.do("stream undelete chat")
            take(channel, "chat")
            routes(site, without="queue.1")
            channel.exchange_delete("users")
            channel.exchange_declare("users", "direct")
            assert not reached(channel, ["queue.0", "queue.59", "exchange.59"])
        assert lines(site) == "inner chat"


def test_clients_bind_one_queue_at_once(node: Node) -> None:
    declare(Site(node, "default"))
    at_once(
        [node],
        8,
        lambda channel, own: channel.queue_bind("chat", "users", f"own.{own}"),
        lambda channel, own: channel.queue_unbind("chat", "users", f"queue.{own}", PADDING),
    )
    own = [f"own.{number}" for number in range(8)]
    with connect(node) as connection:
        assert reached(connection.channel(), [*own, "queue.7", "queue.8"]) == [*own, "queue.8"]


def test_a_file_brings_all_bindings_back(node: Node) -> None:
    old, new = Site(node, "saved"), Site(node, "restored")
    declare(old)
    old.do(f"stream backup chat {node.dir}/chat.tar")
    new.do(f"stream restore {node.dir}/chat.tar")
    assert lines(new) == lines(old)
    routes(new)
    assert "the bindings of 'chat' are left out" in old.do("stream plan")


def test_an_import_adds_bindings_in_several_requests(node: Node) -> None:
    for first, action in (0, "created"), (250, "updated"), (250, "unchanged"):
        keys = [f"key.{number}" for number in range(first, first + 250)]
        content = in_vhost(
            "moved",
            exchanges=[{"name": "users", "type": "direct"}],
            queues=[{"name": "chat"}],
            bindings=[binding("users", "chat", key, **PADDING) for key in keys],
        )
        assert actions(node, content)["chat"] == action
    with channel_at(Site(node, "moved")) as channel:
        keys = [f"key.{number}" for number in (0, 249, 250, 499)]
        assert reached(channel, keys) == keys


def test_the_management_api_adds_lists_and_removes_them(node: Node) -> None:
    api, keys = Caller(node), [f"key.{number}" for number in range(90)]
    content = {
        "queues": [{"name": "managed"}],
        "bindings": [binding("amq.direct", "managed", key, **PADDING) for key in keys],
    }
    api("POST definitions/%2F", 204, content)
    route = "bindings/%2F/e/amq.direct/q/managed"
    api(f"POST {route}", 201, routing_key="plain")
    listed = api(route)
    assert [each["routing_key"] for each in listed] == [*keys, "plain"]
    for each in listed[0], listed[-1]:
        api(f"DELETE {route}/{each['properties_key']}", 204)
    assert [each["routing_key"] for each in api(route)] == keys[1:]


def test_a_mirror_follows_the_bindings(node: Node) -> None:
    with Node(*OPTIONS) as other:
        east, west = Site(node, "mirrored"), Site(other, "mirrored")
        declare(east)
        west.mirror(east)
        west.do("mirror verify m")
        with channel_at(east) as channel:
            for key in "queue.0", "queue.1":
                channel.queue_unbind("chat", "users", key, PADDING)
            channel.queue_bind("chat", "users", "queue.0", PADDING)
        east.do("stream set chat description=new")
        wait_for(lambda: west.ask("stream info chat")["description"] == "new")
        east.do("stream freeze chat")
        west.do("mirror promote m chat")
        assert lines(west) == lines(east)
        routes(west, without="queue.1")


def test_the_store_brings_all_bindings_back(_: Node) -> None:
    with Node(*OPTIONS) as lost, Node(*OPTIONS) as node:
        old, new = Site(lost, "stored"), Site(node, "stored")
        (lost.dir / "store").mkdir()
        lost.adminctl("store", "set", f"dir:{lost.dir}/store")
        declare(old)
        lost.adminctl("store", "ship", "--wait")
        (node.dir / "key").write_text(lost.adminctl("store", "key"))
        node.adminctl("restore", "--from", f"dir:{lost.dir}/store", "--key", f"{node.dir}/key")
        node.adminctl("cluster", "resume")
        assert lines(new) == lines(old)
        routes(new)


def test_the_bindings_of_level_6_stay_when_the_level_lifts_their_limit(_: Node) -> None:
    old = Node(*OPTIONS)
    with tarfile.open(HERE / "../compat/80771a3/data.tar.xz") as archive:
        archive.extractall(old.dir)
    with old as node, connect(node) as connection:
        channel = connection.channel()
        channel.exchange_declare("users", "direct")
        channel.queue_declare("chat")
        keys = [str(number) for number in range(27)]
        got = [answer(connection, "queue_bind", "chat", "users", key, PADDING) for key in keys]
        assert "adminctl cluster upgrade" in got.pop() and set(got) == {"ok"}
        channel.queue_unbind("chat", "users", "0", PADDING)
        node.adminctl("cluster", "upgrade")
        for key in "26", "27":
            channel.queue_bind("chat", "users", key, PADDING)
        channel.queue_unbind("chat", "users", "1", PADDING)
        assert reached(channel, ["0", "1", "2", "25", "26", "27"]) == ["2", "25", "26", "27"]


if __name__ == "__main__":
    main(globals(), *OPTIONS)
