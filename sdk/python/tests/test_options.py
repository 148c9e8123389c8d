"""Each option of a call reaches the server through librailgun, also inside a batch, and an unknown
one is refused. An option that is missing in the tables fails the test."""
import inspect
import json
import select
import socket
import threading
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import pytest
from conftest import WAIT, Node

import railgun
from railgun import Client, NewRecord, NewTimer, Stream

Options = dict[str, Any]
# For each option: its value, and other options that it needs.
STREAM: dict[str, tuple[Any, Options]] = {
    "version": (7, {}), "description": ("d", {}), "max_age": (70, {}), "max_bytes": (7 << 20, {}),
    "max_records": (7, {}), "record_max_bytes": (7000, {}), "retention": ("acked", {}),
    "dedup": ("required", {}), "dedup_window": (70, {}), "dedup_max_ids": (7000, {}),
    "dedup_reject": (True, {"dedup": "optional"}), "fence": ("f", {}), "delete_grace": (70, {}),
    "subjects": ("options.x", {}), "labels": ({"a": "b"}, {}), "table": (True, {}),
    "per_key": (7, {}), "tombstone_age": (70, {"table": True}),
    "compact_after": (70, {"per_key": 1}), "refuse_when_full": (True, {"max_records": 7}),
    "retention_force": (True, {"retention": "acked"}),
    "remove_acked": (True, {"retention": "acked"}), "timers": (True, {}),
}
GROUP: dict[str, tuple[Any, Options]] = {
    "version": (7, {}), "description": ("d", {}), "mode": ("keyed", {}), "start": ("latest", {}),
    "filter": ("a.*", {}), "ack_wait": (70, {}), "backoff": ([7], {}), "max_in_flight": (7, {}),
    "max_in_flight_member": (7, {}), "drain_timeout": (70, {}), "inactive_ttl": (7000, {}),
    "dlq_stream": ("options-dead", {}), "dlq_max_failed": (7, {"dlq_stream": "options-dead"}),
    "on_crash": ("count", {}), "isolate": (7, {}), "labels": ({"a": "b"}, {}),
    "priorities": ("strict", {}), "rate": (7, {}), "rate_per": (70, {"rate": 7}),
}
RECORD: Options = {"key": "k", "id": "i", "headers": {"a": "b"}, "event_ms": 7, "is_null": True,
                   "ttl_ms": 70000, "replaces": True, "priority": 7}
TIMER: dict[str, tuple[Any, Options]] = {
    "name": ("other", {}), "after": (7000, {"at": None}), "every": (7000, {}),
    "at": (datetime(2091, 1, 1, tzinfo=UTC), {}), "cron": ("@daily", {}),
    "zone": ("Asia/Tokyo", {"cron": "@daily"}), "key": ("k", {}), "id": ("i", {}),
    "headers": ({"a": "b"}, {}), "priority": (7, {}), "ttl": (70, {}), "replaces": (True, {}),
}
CONSUME: Options = {"group": "other", "mode": "keyed", "start": "latest", "filter": "a.*",
                    "transactional": True, "prefetch": 7, "prefetch_bytes": 7000, "priority": 7,
                    "on_demand": True, "name": "n"}
SUBSCRIBE: Options = {"group": "other", "exchange": "options", "max_messages": 7, "name": "n",
                      "policy": "conflate", "sticky_by_key": True, "no_echo": True,
                      "prefer_near": True}
# These act in the library. test_run.py and test_blocking.py cover them.
LOCAL = {"timeout", "max_work", "on_event"}
# Conditions and permissions, which the tests of their refusals cover.
CONDITIONS = {"expect_offset", "expect_last_id", "fence", "allow_data_loss", "all_partitions",
              "stream_id"}
# test_events.py, test_control.py and test_services.py try each of these options.
TRIED: dict[Callable[..., object], set[str]] = {
    Stream.append: set(), Stream.history: {"last"}, Stream.seek_group: set(),
    Stream.purge: {"before", "keep", "forget_ids"}, Stream.release_group: {"offsets"},
    Stream.dead_letters: {"limit"}, Stream.replay_dead_letters: {"offsets"},
    Stream.drop_dead_letters: {"offsets"}, railgun.Subscription.run: {"concurrency", "timeout"}}


def options_of(call: Callable[..., object]) -> set[str]:
    return {name for name, each in inspect.signature(call).parameters.items()
            if each.default is not each.empty}


def test_the_tables_have_all_options() -> None:
    for call, table in ((Client.ensure_stream, STREAM), (Stream.ensure_group, GROUP),
                        (Stream.publish, RECORD), (Stream.publish_async, RECORD),
                        (NewRecord, RECORD), (Stream.schedule, TIMER), (NewTimer, TIMER)):
        assert options_of(call) - CONDITIONS == set(table) - CONDITIONS  # type: ignore[arg-type]
    assert options_of(Stream.consume) - LOCAL - CONDITIONS == set(CONSUME)
    assert options_of(Client.subscribe) - LOCAL == set(SUBSCRIBE)
    for tried, options in TRIED.items():
        assert options_of(tried) - CONDITIONS == options


def test_no_call_takes_an_unknown_option() -> None:
    kinds = Client, Stream, railgun.Consumer, railgun.Reader, railgun.Subscription
    calls = [call for kind in kinds for name, call in inspect.getmembers(kind, inspect.isfunction)
             if name[0] != "_"]
    for call in *calls, NewRecord, NewTimer, railgun.Append, railgun.connect, railgun.push.verify:
        with pytest.raises(TypeError):
            inspect.signature(call).bind_partial(unknown=1)


def test_a_batch_takes_no_dictionary_of_options(client: Client) -> None:
    jobs = client.ensure_stream("dictionaries", timers=True)
    odd: Any = [{"payload": "x", "after": 60}]
    calls: list[Callable[[Any], object]] = [jobs.publish_batch, jobs.schedule_all]
    for call in calls:
        with pytest.raises(TypeError):
            call(odd)
    with pytest.raises(TypeError):
        jobs.publish_batch([NewTimer("x", after=60)])  # type: ignore[list-item]


def test_each_setting_is_stored(node: Node, client: Client, stream: Stream) -> None:
    def stored(*words: str) -> object:
        info = json.loads(node.adminctl(*words, "-o", "json"))
        return [info.get(field) for field in ("spec", "version", "labels", "subjects")]

    for option, (value, needed) in STREAM.items():
        client.ensure_stream(f"without-{option}", **needed)
        client.ensure_stream(f"with-{option}", **needed | {option: value})
        assert (stored("stream", "info", f"without-{option}")
                != stored("stream", "info", f"with-{option}")), option
    for option, (value, needed) in GROUP.items():
        stream.ensure_group(f"without-{option}", **needed)
        stream.ensure_group(f"with-{option}", **needed | {option: value})
        assert (stored("group", "info", stream.name, f"without-{option}")
                != stored("group", "info", stream.name, f"with-{option}")), option


def test_each_field_of_a_record_is_stored(node: Node, client: Client) -> None:
    ways: list[Callable[[Stream, Options], object]] = [
        lambda table, fields: table.publish("", **fields),
        lambda table, fields: table.publish_async("", **fields).result(),
        lambda table, fields: table.publish_batch([NewRecord("", **fields)])]
    for way, publish in enumerate(ways):
        table = client.ensure_stream(f"fields-{way}", table=True, per_key=0)
        publish(table, {"key": "other"})
        publish(table, RECORD | {"is_null": False})
        publish(table, {"key": "deleted", "is_null": True})
        lines = node.adminctl("stream", "export", table.name).splitlines()
        plain, full, null = (json.loads(line) for line in lines if '"offset"' in line)
        differing = {name for name in full if full[name] != plain[name]} - {"offset", "ts_us"}
        assert differing == set(RECORD) - {"is_null"}
        assert full["key"] == "k" and null["is_null"]


def test_each_field_of_a_timer_is_stored(client: Client) -> None:
    jobs = client.ensure_stream("timer-fields", timers=True, table=True)
    base: Options = {"name": "t", "at": datetime(2090, 1, 1, tzinfo=UTC)}
    for option, (value, needed) in TIMER.items():
        if option == "after":
            assert jobs.schedule("x", after=7000).due != jobs.schedule("x", after=9000).due
        elif option == "id":
            changes = [jobs.schedule("x", id="i", after=7000).change for _ in range(2)]
            assert changes == ["created", "unchanged"]
        else:  # a schedule is unchanged unless its times or its runs differ
            period: Options = {} if "cron" in needed or option == "cron" else {"every": 9}
            before = base | needed | period
            jobs.schedule("x", **before)
            assert jobs.schedule("x", **before | {option: value}).change != "unchanged", option
            timer = NewTimer("x", **before | {option: value})
            assert jobs.schedule_all([timer])[0].change == "unchanged", option


def sent_by(node: Node, call: Callable[[Client], Any]) -> bytes:
    """Returns what a new client sends until the call has opened its consumer or subscription."""
    def relay() -> None:
        host, port = node.address.split(":")
        with listener.accept()[0] as near, socket.create_connection((host, int(port))) as far:
            while data := (ready := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                sent.extend(data if ready is near else b"")
                (far if ready is near else near).sendall(data)
    sent = bytearray()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=relay, daemon=True).start()
        with railgun.connect(f"127.0.0.1:{listener.getsockname()[1]}", timeout=WAIT) as client:
            sent.clear()
            with call(client):
                return bytes(sent)


@pytest.mark.parametrize("kind, option", [*(("consume", it) for it in CONSUME),
                                          *(("subscribe", it) for it in SUBSCRIBE)])
def test_each_option_of_a_source_is_sent(node: Node, client: Client, stream: Stream, kind: str,
                                         option: str) -> None:
    def request(options: Options) -> bytes:
        given: Options = {"group": stream.name, **options}
        if kind == "subscribe":
            return sent_by(node, lambda it: it.subscribe("a", **given))
        sent = sent_by(node, lambda it: it.stream(stream.name).consume(**given))
        stream.delete_group(given["group"])
        return sent
    client.ensure_exchange("options")
    changed = request({option: (CONSUME if kind == "consume" else SUBSCRIBE)[option]})
    plain = [request({}) for _ in range(3)]
    # Some bytes are random. The others are equal in all plain requests.
    assert len(changed) != len(plain[0]) or any(
        byte not in same for byte, *same in zip(changed, *plain) if len(set(same)) == 1)
