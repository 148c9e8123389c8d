"""The server decides what a change will do: its refusals, its plans, and whole Kafka topics."""

import json
import subprocess
import urllib.error
import urllib.request
from typing import Any

from gateway_node import PATIENCE, Node, main, wait_for
from kafka import admin  # type: ignore[import]
from kafka_groups_test import administrator
from queue_client import Queue, error_of
from rights_native import Fields, Link, client_address, decode


def http(node: Node, line: str, status: int = 200, header: str = "", **body: Any) -> Any:
    """`line` has the method, and the path after /v1/streams/."""
    method, path = line.split()
    host, port = client_address(node)
    data = json.dumps(body).encode() if body else None
    request = urllib.request.Request(f"http://{host}:{port}/v1/streams/{path}", data, method=method)
    if header:
        request.add_header(header, "1s")
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE) as answer:
            got, text = answer.status, answer.read()
    except urllib.error.HTTPError as refusal:
        got, text = refusal.code, refusal.read()
    assert got == status, (line, got, text)
    return json.loads(text)


def ctl(node: Node, line: str, code: int = 0, records: int = 0) -> str:
    done = subprocess.run(node.command(*line.split()), input="x\n" * records, text=True,
                          capture_output=True, timeout=PATIENCE, check=False)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def plan(node: Node, line: str, **body: Any) -> tuple[int, bool, str]:
    answer = http(node, f"{line}{'&' if '?' in line else '?'}dry_run=true", **body)
    text = " ".join(each["effect"] for each in answer["effects"])
    return answer["records"], answer["needs_allow_data_loss"], text


def refusal(node: Node, frame: str, channel: int = 0, **fields: Any) -> str:
    return error_of(Link(node, "").ask(frame, fields, channel))


def partitions(node: Node, name: str, *counts: int) -> list[str]:
    """Make a topic with so many records in each partition. Return the names of the partitions."""
    ctl(node, f"stream ensure {name} --partitions {len(counts)}")
    for number, count in enumerate(counts):
        ctl(node, f"pub {name} --partition {number}", records=count)
    return [f"{name}._p{number}" for number in range(len(counts))]


def test_settings_without_effect_are_refused_with_the_remedy(node: Node) -> None:
    ctl(node, "stream ensure plain --dedup off")
    cases: list[tuple[str, Fields, str]] = [
        ("new", {"retention": "acked", "max_records": 5}, "refuse_when_full"),
        ("new", {"retention": "acked", "max_age": "1d"}, "retention_force"),
        ("new", {"refuse_when_full": True}, "without max_records or max_bytes"),
        ("new", {"dedup.mode": "off", "dedup.window": "1h"}, "dedup.mode is off"),
        ("plain/groups/new", {"dlq.max_failed": 3}, "give dlq.stream"),
        ("new", {"dedup.shrink_when_full": False}, "set dedup.mode to optional"),
        ("plain/groups/new", {"dlq.max_failed": 20}, "give dlq.stream"),
        ("plain/groups/new", {"order": "relaxed"}, "exclusive"),
        ("plain/groups/new", {"max_waiting": 9}, "keyed"),
        ("plain/groups/new", {"filter": "us.#,eu.>"}, "write 'eu.*.#'"),
    ]
    for path, settings, remedy in cases:
        assert remedy in http(node, f"PUT {path}", 422, **settings)["detail"]
        words = "group ensure plain new" if "/" in path else "stream ensure new"
        words += "".join(f" --set {name}={str(value).lower()}" for name, value in settings.items())
        assert remedy in ctl(node, words, 2)
        http(node, f"GET {path}", 404)
    assert "write 'eu.*.#'" in refusal(node, "read", stream="plain", filter="eu.>")
    assert "write '*.#'" in refusal(node, "remove", stream="plain", filter=">")
    assert "BAD_CONFIG" in refusal(node, "consume", 1, stream="plain", group="new",
                                   spec={"filter": "eu.>"})


def test_the_stored_settings_can_be_sent_back(node: Node) -> None:
    ctl(node, "stream ensure again")
    ctl(node, "group ensure again g")
    for path in "again", "again/groups/g":
        spec = http(node, f"GET {path}")["spec"]
        assert http(node, f"PUT {path}?version=2", **spec)["version"] == 2
    assert "optional" in ctl(node, "stream set again --dedup-shrink false", 2)
    assert "give dlq.stream" in ctl(node, "group set again g --dlq-max-failed 20", 2)


def test_http_refuses_headers_and_bodies_that_it_would_ignore(node: Node) -> None:
    ctl(node, "stream ensure strict")
    for header in "Railgun-After", "Railgun-Delay", "Railgun-Zone":
        http(node, "POST strict/records", 400, header, text="x")
    assert "Railgun-Fence" in http(node, "POST strict/purge?keep=0", 400, "Railgun-Fence")["detail"]
    assert "no body" in http(node, "DELETE strict", 400, dry_run=True)["detail"]
    assert http(node, "GET strict")["records"] == 0


def test_only_what_a_request_introduces_is_refused(node: Node) -> None:
    spec = {"retention": "ACKED", "max_records": 5}
    assert "ensure_ok" in Link(node, "").ask(
        "ensure", {"kind": "STREAM", "name": "old", "stream": spec, "as_stored": True})
    assert "unchanged" in ctl(node, "stream ensure old --retention acked --max-records 5")
    ctl(node, "stream set old --description still")
    assert "max_records: has no effect" in ctl(node, "stream set old --max-records 6", 2)
    ctl(node, "stream set old --refuse-when-full")
    ctl(node, "group ensure old g --dlq old.dead --dlq-max-failed 3")
    ctl(node, "group set old g dlq.stream=")


def test_an_ensure_without_a_version_takes_effect_or_fails(node: Node) -> None:
    def ensure(**spec: Any) -> Fields:
        fields = {"kind": "GROUP", "name": "mails", "group": "g", "group_spec": spec}
        return Link(node, "").ask("ensure", fields)

    ctl(node, "stream ensure mails")
    ctl(node, "group ensure mails g --ack-wait 5s")
    ctl(node, "group set mails g --backoff 1s,1m")
    assert error_of(ensure(rate=10)).startswith("VERSION_CONFLICT version 2 is stored")
    unchanged = decode("EnsureOk", ensure(ack_wait_ms=5000)["ensure_ok"])
    assert (unchanged["result"], unchanged["version"]) == (2, 2)
    assert http(node, "PUT mails/groups/g?version=1", rate=10)["result"] == "stale_version"


def test_a_consumer_with_other_settings_is_refused_unless_they_are_locked(node: Node) -> None:
    ctl(node, "stream ensure work")
    ctl(node, "group ensure work g --ack-wait 5s")
    asks: Fields = {"stream": "work", "group": "g"}
    assert refusal(node, "consume", 1, **asks, spec={"mode": "MODE_KEYED"}).startswith(
        "DIFFERS the group's mode is 'shared', not 'keyed'")
    assert "ack_wait_ms" in refusal(node, "consume", 1, **asks, spec={"ack_wait_ms": 1000})
    ctl(node, "group lock work g ack_wait")
    assert "consume_ok" in Link(node, "").ask("consume", asks | {"spec": {"ack_wait_ms": 1000}}, 1)


def test_a_seek_that_empties_a_queue_must_allow_the_loss(node: Node) -> None:
    ctl(node, "stream ensure jobs --retention acked")
    ctl(node, "group ensure jobs workers")
    ctl(node, "pub jobs", records=100)
    seek = "POST jobs/groups/workers/seek?to="
    for to, lost in ("latest", 100), ("-1", 99), ("41", 40), ("@2999-01-01", 100), ("first", 0):
        assert plan(node, seek + to)[:2] == (lost, lost != 0), to
    assert "up to 99 messages" in http(node, f"{seek}-1", 409)["detail"]
    assert "up to 100 messages" in ctl(node, "group seek jobs workers --to latest --yes workers", 4)
    assert "needs --allow-data-loss" in ctl(node, "group seek jobs workers --to latest --dry-run")
    assert http(node, "GET jobs/groups/workers")["lag"] == 100

    ctl(node, "group ensure jobs audit")
    assert http(node, f"{seek}11")["floor"] == 10  # the other group keeps them
    assert "up to 10 messages" in ctl(node, "group seek jobs audit --to latest --yes audit", 4)
    ctl(node, "group seek jobs audit --to latest --yes audit --allow-data-loss")
    wait_for(lambda: http(node, "GET jobs")["records"] == 90)


def test_deleting_the_group_of_a_queue_must_allow_the_loss(node: Node) -> None:
    name = Queue(node).name
    ctl(node, f"pub {name}", records=3)
    records, needs_allow, text = plan(node, f"DELETE {name}/groups/queue")
    assert (records, needs_allow) == (3, True) and "the whole queue is deleted" in text
    assert "deletes 3 messages" in ctl(node, f"group delete {name} queue --yes queue", 4)
    http(node, f"DELETE {name}/groups/queue", 409)
    assert http(node, f"GET {name}")["records"] == 3
    http(node, f"DELETE {name}/groups/queue?allow_data_loss=true")
    wait_for(lambda: name not in ctl(node, "stream ls").split())

    ctl(node, "stream ensure news --retention interest")
    ctl(node, "group ensure news only")
    ctl(node, "pub news", records=2)
    assert "up to 2 records" in ctl(node, "group delete news only --yes only", 4)


def test_a_plan_names_dependent_groups_and_timers(node: Node) -> None:
    ctl(node, "stream ensure bills --timers")
    ctl(node, "group ensure bills billing --dlq bills.dead")
    ctl(node, "pub bills.dead x")
    for line in "DELETE bills.dead", "POST bills.dead/purge?keep=0":
        assert "The group billing of the stream bills keeps its dead" in plan(node, line)[2]
    ctl(node, "pub bills --after 1h", records=2)
    ctl(node, "pub bills", records=7)
    assert "drops 2 timers" in plan(node, "PUT bills?version=2", timers=False)[2]
    assert plan(node, "PUT bills?version=2", max_records=3)[:2] == (4, True)
    assert plan(node, "PUT bills?version=2", max_age="1h")[:2] == (0, True)
    assert "billing misses up to 5" in ctl(node, "stream purge bills --keep 2 --dry-run")
    assert "deletes 7 records" in ctl(node, "stream delete bills --dry-run")
    assert "drops 2 timers" in ctl(node, "stream set bills timers=false --dry-run")
    info = http(node, "GET bills")
    assert (info["version"], info["records"], info["timers"]["waiting"]) == (1, 7, 2)


def test_a_setting_reaches_all_partitions_or_none(node: Node) -> None:
    def kafka_sees() -> dict[str, str]:
        with administrator(node) as client:
            resource = admin.ConfigResource(admin.ConfigResourceType.TOPIC, "paid")
            entries = client.describe_configs([resource])[0].resources[0][4]
        return {each[0]: each[1] for each in entries}

    names = partitions(node, "paid", 1, 2, 3)
    http(node, "PUT paid?version=2", 409, max_age="7d")
    refused = http(node, "PUT paid?version=2&allow_data_loss=true", 400, max_age="7d")
    assert "all_partitions" in refused["detail"]
    ctl(node, "stream set paid --partition 0 --max-age 7d --allow-data-loss")
    whole = http(node, "GET paid")
    assert (whole["records"], whole["partitions"], whole["differing"]) == (6, 3, "max_age_ms")
    assert "max_age_ms" not in whole["spec"] and "next_offset" not in whole
    assert "retention.ms" not in kafka_sees()
    assert "paid._p1" in http(node, "PUT paid", 409, max_age="7d")["detail"]

    allowed = "allow_data_loss=true&all_partitions=true"
    assert http(node, f"PUT paid?version=2&{allowed}", max_age="7d")["result"] == "updated"
    assert http(node, "PUT paid", max_age="7d")["result"] == "unchanged"
    assert [http(node, f"GET {name}")["spec"]["max_age_ms"] for name in names] == [604800000] * 3
    assert kafka_sees()["retention.ms"] == "604800000"

    ctl(node, "stream lock paid max_records --partition 1")
    ctl(node, "stream set paid --max-records 1 --allow-data-loss --all-partitions", 4)
    whole = http(node, "GET paid")
    assert (whole["records"], whole["spec"]["max_records"], whole["version"]) == (6, 0, 2)


def test_a_group_is_made_and_controlled_in_all_partitions(node: Node) -> None:
    def each(field: str) -> list[Any]:
        answers = [http(node, f"GET {name}/groups/g") for name in names]
        return [answer.get(field, answer["spec"].get(field)) for answer in answers]

    names = partitions(node, "sent", 1, 2, 3)
    http(node, "PUT sent._p1/groups/g", 201, mode="keyed")
    assert http(node, "GET sent/groups/g")["lag"] == 6
    assert http(node, "PUT sent/groups/g")["result"] == "updated"
    assert each("mode") == ["keyed"] * 3
    http(node, "POST sent/groups/g/pause")
    assert each("is_paused") == [True] * 3
    http(node, "POST sent/groups/g/seek?to=latest", 400)
    assert "sent._p0" in http(node, "POST sent/groups/g/seek?to=2&all_partitions", 400)["detail"]
    http(node, "POST sent/groups/g/seek?to=latest&all_partitions")
    assert each("floor") == [1, 2, 3]
    http(node, "DELETE sent/groups/g", 400)
    http(node, "DELETE sent/groups/g?all_partitions")
    for name in "sent", *names:
        http(node, f"GET {name}/groups/g", 404)


def test_purge_and_delete_need_all_partitions_or_one(node: Node) -> None:
    names = partitions(node, "gone", 1, 2, 3)
    for line in "POST gone/purge?keep=0", "POST gone/purge?before=2&all_partitions", "DELETE gone":
        http(node, line, 400)
    assert plan(node, "POST gone/purge?keep=1&all_partitions")[0] == 3
    assert http(node, "POST gone/purge?keep=1&all_partitions")["purged"] == 3
    assert http(node, "POST gone._p0/purge?keep=0")["purged"] == 1
    http(node, "DELETE gone?all_partitions")
    for name in names:
        http(node, f"GET {name}", 410)
    assert "undelete_ok" in Link(node, "").ask("undelete", {"name": "gone", "scope": "SCOPE_TOPIC"})
    assert [http(node, f"GET {name}")["records"] for name in names] == [0, 1, 1]


if __name__ == "__main__":
    main(globals())
