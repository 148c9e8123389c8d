"""Lists and descriptions: what a person sees at a terminal, and what scripts keep."""

import json
import re
import signal
import subprocess
from contextlib import ExitStack
from typing import Any
from urllib.request import urlopen

from gateway_node import PATIENCE, Node, main, run, wait_for
from kafka import KafkaConsumer, OffsetAndMetadata, TopicPartition  # type: ignore[import]
from kafka_settings_test import create
from rights_limits_test import rules, run_as
from terminal import in_terminal


def seen(node: Node, line: str, code: int = 0) -> list[list[str]]:
    """Return the cells that a person sees."""
    done = in_terminal(node.command(*line.split()))
    assert done.code == code, done
    return [re.split(" {2,}", row.strip()) for row in done.text.splitlines()]


def facts(node: Node, line: str) -> dict[str, str]:
    return {row[0]: row[1] for row in seen(node, line) if len(row) == 2}


def do(node: Node, line: str, stdin: str = "") -> Any:
    return json.loads(node.adminctl(*line.split(), "-o", "json", stdin=stdin))


def fails(node: Node, line: str, code: int) -> str:
    done = subprocess.run(node.command(*line.split()), capture_output=True, text=True, check=False)
    assert done.returncode == code, done
    return done.stderr


def get(node: Node, path: str) -> Any:
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    with urlopen(f"http://{address}/v1/{path}", timeout=PATIENCE) as answer:
        return json.load(answer)


def reject(node: Node, stream: str, count: int, *options: str) -> None:
    node.adminctl("group", "ensure", stream, "sender", "--dlq", "failed", *options)
    node.adminctl("consume", stream, "-g", "sender", "-n", str(count), "--reject", *options)
    wait_for(lambda: do(node, f"group info {stream} sender {' '.join(options)}")["dead"] == count)


def test_streams_show_their_kind_and_can_be_sorted(node: Node) -> None:
    assert seen(node, "stream ensure k.log --max-age 7d") == [["stream 'k.log': created"]]
    do(node, "stream ensure k.queue --retention acked")
    do(node, "stream ensure k.table --table true")
    do(node, "pub k.log", "x\n" * 1200)
    for line in "put a 1", "put b 1", "put c 1", "del a", "del b", "del c", "put a 2":
        do(node, line.replace(" ", " k.table ", 1))
    title, *rows = seen(node, "stream ls --prefix k. --sort -size")
    assert title == "NAME,KIND,RECORDS,SIZE,KEEPS,REPLICAS,GROUPS,LAST WRITE".split(",")
    assert [row[:3] + row[4:6] for row in rows] == [
        ["k.log", "stream", "1,200", "7 d", "1/1"],
        ["k.table", "table, 1 key", "3", "for ever", "1/1"],
        ["k.queue", "queue", "0", "until acked", "1/1"],
    ]
    assert re.fullmatch("now|.* ago", rows[0][7]) and rows[2][7] == "-"
    assert [s["records"] for s in do(node, "stream ls --prefix k. --sort RECORDS")] == [0, 3, 1200]
    assert "last_write" in fails(node, "stream ls --sort colour", 2)
    released = "NAME VERSION STREAM ID CREATED DESCRIPTION RECORDS BYTES".split()
    assert node.adminctl("stream", "ls").split()[:8] == released
    assert facts(node, "stream info k.log")["settings"] == "max_age 7 d"
    assert facts(node, "stream info k.table")["keys"] == "1 (and 2 deleted)"
    assert len(seen(node, "stream info k.table")) <= 12
    assert facts(node, "stream info k.table --all")["keys"] == "1"
    table = do(node, "stream info k.table")
    assert (table["keys"], table["live_keys"]) == (3, 1)
    assert do(node, "node ls")[0]["leads"] >= 3


def test_dead_letters_are_found_without_names(node: Node) -> None:
    do(node, "stream ensure mail -N post")
    do(node, "pub mail --key to -N post", "one\n\x1b[2J\x9b\n" + "é" * 900 + "\nfour\n")
    reject(node, "mail", 3, "-N", "post")
    do(node, "group pause mail sender -N post")
    title, row = seen(node, "group ls -N post")
    assert title == "STREAM,GROUP,STATE,LAG,OLDEST,IN FLIGHT,DEAD,MEMBERS".split(",")
    assert row[:4] == ["mail", "sender", "paused", "1"] and row[4] != "-" and row[6] == "3"
    info = facts(node, "group info mail sender -N post")
    assert info["settings"] == "dlq.stream failed" and len(info) <= 12
    assert ["post", "mail", "sender"] in [row[:3] for row in seen(node, "group ls -A")]
    letters = [each for each in do(node, "dlq ls -A") if each["namespace"] == "post"]
    assert [(each["key"], each["bytes"]) for each in letters] == [("to", n) for n in (3, 6, 1800)]
    assert all(each["time"] for each in letters)
    title, *rows = seen(node, "dlq ls -N post")
    payloads = [row[title.index("PAYLOAD")] for row in rows]
    assert payloads == ["one", r"\x1b[2J\xc2\x9b", "é" * 20 + "..."]
    assert "no such dead letter: 99" in fails(node, "dlq replay mail sender 99 -N post", 3)
    for unknown in "letter: 7-9.", "letter: 2-4":
        assert unknown in fails(node, "dlq drop mail sender 2-4 7-9 -N post", 0)
    do(node, "stream purge failed --yes failed -N post")
    assert [(e["payload"], e["time"]) for e in do(node, "dlq ls mail -N post")] == [("one", None)]


def test_a_topic_is_one_row_whatever_the_page(node: Node) -> None:
    create(node, "pay", 12, {})
    for name in "pay-x", "pay._p1x", "pay._p12":  # they sort among its partitions
        do(node, f"stream ensure {name}")
    for partition, count in (0, 1), (3, 10), (11, 100):
        do(node, f"pub pay --partition {partition}", "x\n" * count)
    assert seen(node, "stream ls --prefix pay")[1][:3] == ["pay", "12 partitions", "111"]
    streams = do(node, "stream ls --prefix pay --all")
    assert (len(streams), streams[0]["records"], streams[0]["topic_records"]) == (15, 1, 111)
    names = [""]
    while page := get(node, f"streams?prefix=pay&sums=true&limit=1&after={names[-1]}"):
        names.append(page[0]["name"])
    assert names[1:] == ["pay", "pay-x", "pay._p12", "pay._p1x"]
    assert facts(node, "stream info pay")["records"] == "111"

    address = node.address("kafka")
    member = KafkaConsumer("pay", bootstrap_servers=address, group_id="b", enable_auto_commit=False)
    wait_for(lambda: member.poll(20) or member.assignment())
    wait_for(lambda: any(each["members"] for each in do(node, "group ls pay --all-partitions")))
    (group,) = do(node, "group ls pay --all-partitions")
    assert (group["lag"], group["members"], group["uncommitted"]) == (111, 1, 12)
    member.commit({TopicPartition("pay", 3): OffsetAndMetadata(4, "")})
    rows = seen(node, "group info pay b")
    assert ["lag", "107"] in rows and ["members", "1"] in rows
    assert rows[-9][:5] == ["3", "active", "4", "10", "6"] and "kafka-python" in rows[-9][-1]
    assert rows[-1][:5] == ["11", "no position", "-", "100", "100"]
    member.commit({TopicPartition("pay", 0): OffsetAndMetadata(1, "")})
    member.close()
    (first,) = do(node, "group ls pay --partition 0")
    assert (first["lag"], first["topic_lag"]) == (0, 106)
    do(node, "group pause pay b --partition 3")
    reject(node, "pay._p3", 2)  # a native group reads only the partitions that have it
    groups = get(node, "streams/pay/groups?sums=true&limit=1")
    groups += get(node, "groups?sums=true&limit=1&after=pay/b")
    assert [(g["group"], g["lag"], g["dead"]) for g in groups] == [("b", 106, 0), ("sender", 8, 2)]
    assert groups[0]["state"] == "partly paused"
    assert [row[:2] for row in seen(node, "dlq ls pay sender")[1:]] == [["pay._p3", "sender"]] * 2
    assert do(node, "stream info pay --all-partitions")["groups"] == 2

    do(node, "stream delete pay._p11 --yes pay._p11")
    rows = seen(node, "stream info pay", 5)
    assert ["state", "1 of 12 unavailable"] in rows and ["records", "-"] in rows


def test_rules_hide_partitions_and_payloads(node: Node) -> None:
    create(node, "t", 3, {})
    for partition, count in (0, 1), (2, 10):
        do(node, f"pub t --partition {partition}", "secret\n" * count)
    do(node, "group ensure t._p2 hidden")
    reject(node, "t", 1, "--partition=0")
    given = rules("allow manage stream:t", "deny manage stream:t._p2")
    user = node.adminctl("user", "add", "jo", *given)

    def ask(line: str) -> Any:
        return json.loads(run_as(node, user, *line.split(), "-o", "json").stdout)

    assert [(s["records"], s["groups"]) for s in ask("stream ls")] == [(None, 1)]
    assert [(g["group"], g["lag"]) for g in ask("group ls")] == [("sender", None)]
    assert [(each["offset"], each["payload"]) for each in ask("dlq ls")] == [(1, None)]
    do(node, "group ensure t all")
    given = rules("allow manage,sub,consume stream:t", "deny manage,sub,consume stream:t._p2")
    user = node.adminctl("user", "add", "al", *given)
    assert ask("read t --partition 0")["payload"] == "secret"
    for line in "stream info t", "group info t all", "read t", "keys t", "stream export t":
        assert run_as(node, user, *line.split()).returncode == 6, line


def said(node: Node, line: str, code: int = 0) -> str:
    return "\n".join(" ".join(row) for row in seen(node, line, code))


def test_hints_about_a_topic(node: Node) -> None:
    do(node, "stream ensure d --partitions 3")
    do(node, "pub d --partition 1", "x\n" * 76)
    assert "murmur2_random" in said(node, "pub d --key k x")
    assert "--all-partitions" in said(node, "stream purge d --yes d", 2)


def test_a_person_counts_a_topic_once(node: Node) -> None:
    before = facts(node, "status")
    do(node, "stream ensure topic --partitions 3 -N counted")
    do(node, "group ensure topic g --all-partitions -N counted")
    do(node, "stream ensure topic._p7 -N counted")
    assert ["counted", "2", "1", "0", "0"] in seen(node, "ns ls")
    assert re.search(r"counted +4 +3 ", node.adminctl("ns", "ls"))
    after, parts = facts(node, "status"), do(node, "status")
    for name, added in ("streams", 2), ("groups", 1):
        count = int(before[name].split()[0]) + added
        assert after[name] == f"{count} ({parts[name]} if each partition counts)", after


def test_settings_without_effect_are_refused(node: Node) -> None:
    queue = "--retention acked --max-records 100"
    plan = node.dir / "idle.conf"
    plan.write_text('streams=({name="w3";retention="acked";max_records=100;});')
    do(node, "stream ensure w1 --retention acked")
    do(node, "stream ensure w2 --retention acked --partitions 2")
    for line, remedy in (
        (f"stream ensure w5 {queue}", "refuse_when_full"),
        (f"stream ensure w6 {queue} --partitions 2", "refuse_when_full"),
        ("stream set w1 --max-records 200 --allow-data-loss", "refuse_when_full"),
        ("stream set w2 --max-records 2 --allow-data-loss --all-partitions", "refuse_when_full"),
        ("stream ensure w1 --max-records 400 --version 9 --allow-data-loss", "refuse_when_full"),
        ("group ensure w1 f --filter eu.>", "'eu.*.#'"),
        ("consume w1 -g c --filter eu.> --idle 100ms", "'eu.*.#'"),
        ("push ensure w1 p --filter eu.> --url https://127.0.0.1:1/", "'eu.*.#'"),
    ):
        assert remedy in said(node, line, 2), line
        assert remedy in fails(node, line, 2), line  # so the first has changed nothing
    assert "refuse_when_full" in said(node, f"stream ensure -f {plan}", 4)
    seen(node, f"stream ensure w4 {queue} --refuse-when-full")


def test_a_refused_plan_ends_with_its_verdict(node: Node) -> None:
    plan = node.dir / "overlap.conf"
    plan.write_text(
        'streams=({name="o1";subjects="b a.*";max_age="7d";},{name="o2";subjects=["a.b"];});'
    )
    lines = said(node, f"stream ensure -f {plan}", 4).splitlines()
    assert "max_age 7 d," in lines[1] and "those of 'o1'" in lines[-2], lines
    assert "nothing was applied" in lines[-1]


def test_small_commands_say_what_they_did(node: Node) -> None:
    do(node, "stream ensure once --table true")
    assert said(node, "put once k y") == "stored in once at offset 1"
    assert said(node, "del once k") == "deleted in once at offset 2"
    assert node.adminctl("put", "once", "k", "z").split() == ["offset", "3"]
    assert "did you mean -N" in fails(node, "stream ls -n shop", 2)
    do(node, "group ensure once g")
    assert facts(node, "group resume once g")["state"] == "resumed"
    assert do(node, "group resume once g")["state"] == "running"
    with subprocess.Popen(node.command("reply", "words", "--exec", "wc -w")) as responder:
        try:
            wait_for(lambda: in_terminal(node.command("req", "words", "a b")) == (0, "2\n"))
        finally:
            responder.kill()


def test_replicas_are_those_that_answer(_: Node) -> None:
    def states() -> list[tuple[str, int]]:
        return [(each["state"], each["replicas_up"]) for each in do(first, "stream ls")]

    def has_moved(stream: str) -> bool:
        info = do(first, f"stream info {stream}")
        return not info["copying"] and [each["node"] for each in info["replicas"]] == [1]

    def status() -> str:
        return in_terminal(first.command("cluster", "status", "-o", "json")).text

    with ExitStack() as stack:
        first = stack.enter_context(Node("--cluster-port", "23100"))
        options = "--join", first.adminctl("cluster", "token").strip(), "--cluster-port"
        others = [stack.enter_context(Node(*options, port)) for port in ("23200", "23300")]
        wait_for(lambda: sum(each["is_voter"] for each in do(first, "node ls")) == 3)
        do(first, "stream ensure alone --replicas 1")
        do(first, "stream move alone --to 1")
        do(first, "stream ensure orders --replicas 3")
        do(first, "group ensure orders g")
        do(first, "stream ensure wide --partitions 30 --replicas 3 -N t")
        do(first, "stream ensure zoo --partitions 2 --replicas 3 -N t")
        do(first, "stream ensure split --partitions 4 --replicas 3 -N u")
        do(first, "stream delete split._p3 --now --yes split._p3 -N u")
        do(first, "stream ensure split._p3 --replicas 1 -N u")
        do(first, "stream move split._p3 --to 1 -N u")
        do(first, "pub split._p3 readable -N u")
        wait_for(lambda: has_moved("alone") and has_moved("split._p3 -N u"))
        wait_for(lambda: states() == [("ok", 1), ("ok", 3)])
        team = first.adminctl("user", "add", "team", "--role", "admin").strip()
        plan = run(first.program, "stream", "plan", env={"RAILGUN_SERVER": team})
        assert re.findall("replicas = .", plan) == ["replicas = 1"], plan
        others[0].signal_all(signal.SIGKILL)
        wait_for(lambda: states() == [("ok", 1), ("degraded", 2)])
        assert "2/3" in seen(first, "stream ls")[2]
        narrow = ["sh", "-c", 'stty cols 64; "$@"', "sh", *first.command("streams")]
        assert "2/3" in in_terminal(narrow).text
        assert facts(first, "stream info orders")["replicas"].startswith("2/3 on nodes")
        names = "default/orders", "t/wide", "t/zoo"  # the partitions leave room for the others
        wait_for(lambda: all(name in status() for name in names))
        others[1].signal_all(signal.SIGKILL)
        wait_for(lambda: states() == [("ok", 1), ("unavailable", 1)])
        assert do(first, "group ls")[0]["state"] == "unavailable"
        assert "left out" in fails(first, "dlq ls", 5)
        wait_for(lambda: do(first, "stream ls --all-partitions -N t")[1]["unavailable"] == 2)
        text = said(first, "read zoo -N t --timeout 2s", 5)
        assert "no leader in partition 0 and 1 more" in text and "partitions 0-1" in text, text
        wait_for(lambda: do(first, "stream ls --all-partitions -N u")[0]["unavailable"] == 3)
        text = said(first, "read split -N u --timeout 2s", 5)
        assert "readable" in text.splitlines() and text.count("cannot read") == 1, text
        assert "partitions 0-2" in text, text
        lines = said(first, "read split -n 1 -N u").splitlines()
        # That note appears once the node has waited in vain for the catalogue's leader.
        assert [line for line in lines if "lists may be old" not in line] == ["readable"], lines


if __name__ == "__main__":
    main(globals(), "--listen", "127.0.0.1", "--kafka-port", "0")
