"""adminctl ends with exit code 0 only if all of its work is done."""

import json
import signal
import subprocess
from typing import Any

from gateway_node import PATIENCE, Node, main, wait_for
from kafka_whole_test import ask, do

FAILED, USAGE, NOT_FOUND, UNAVAILABLE = 1, 2, 3, 5


def records(node: Node, stream: str) -> list[Any]:
    return [json.loads(line) for line in node.adminctl("read", stream, "-o", "json").splitlines()]


def test_an_idle_worker_fails_while_a_failed_message_is_left(node: Node) -> None:
    for stream in "jobs", "done":
        do(node, f"stream ensure {stream}")
    do(node, "pub jobs", stdin="good\nbad\n")
    for verb in "consume", "pipe --to done":
        group = verb.split()[0]
        do(node, f"group ensure jobs {group} --backoff 1h")
        work = f"{verb} jobs -g {group} --idle 2s --exec"
        assert "1 messages still wait" in do(node, f"{work} 'grep good'", FAILED)
        do(node, f"group release jobs {group}")
        do(node, f"{work} cat")
        do(node, f"{verb} jobs -g {group}.again --idle 2s --exec 'test $RAILGUN_ATTEMPT = 2'")
        do(node, f"group ensure jobs {group}.dying --dlq dead --dlq-max-failed 1")
    do(node, "consume jobs -g consume.dying --idle 2s --exec false")  # as the group is configured
    said = do(node, "pipe jobs --to done -g pipe.dying --idle 2s --exec false", FAILED)
    assert "2 messages have become dead letters" in said, said


def test_an_idle_worker_of_a_paused_group_fails(node: Node) -> None:
    do(node, "stream ensure held")
    do(node, "pub held x")
    do(node, "group ensure held g")
    do(node, "group pause held g")
    assert "the group is paused" in do(node, "consume held -g g --idle 1s", UNAVAILABLE)


def test_a_closed_pipe_fails_and_is_not_the_fault_of_the_message(node: Node) -> None:
    do(node, "stream ensure unread")
    do(node, "group ensure unread g --dlq dead --dlq-max-failed 1")
    command = node.command("consume", "unread", "-g", "g")
    with subprocess.Popen(command, stdout=subprocess.PIPE) as worker:
        assert worker.stdout is not None
        worker.stdout.close()
        do(node, "pub unread x")
        assert worker.wait(PATIENCE) == FAILED
    record = json.loads(node.adminctl("consume", "unread", "-g", "g", "-n", "1", "-o", "json"))
    assert record["payload"] == "x" and ask(node, "dlq ls unread") == []


def test_a_request_fails_with_the_command_of_its_responder(node: Node) -> None:
    command = node.command("reply", "broken", "--exec", "echo half; exit 3", "-n", "1")
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as responder:
        assert responder.stderr is not None and "subscribed" in responder.stderr.readline()
        said = do(node, "req broken x --wait 1m", FAILED)
        assert "the command failed" in said and "half" not in said, said
        assert responder.wait(PATIENCE) == FAILED


def test_a_pipe_keeps_expiry_priorities_and_tombstones(node: Node) -> None:
    for stream in "leases", "copied", "changed":
        do(node, f"stream ensure {stream} --table")
    do(node, "stream ensure log")
    do(node, "put leases a 1 --ttl 1h")
    do(node, "pub leases 2 -k b --priority 7")
    do(node, "del leases c")
    for target, options in ("copied", ""), ("changed", "--exec cat"):
        do(node, f"pipe leases -g {target} --to {target} -n 3 {options}")
        expiring, urgent, deleted = records(node, target)
        assert 0 < expiring["ttl_ms"] < 3_600_000 and expiring["replaces"]
        assert (urgent["priority"], deleted) == (7, {**deleted, "key": "c", "is_null": True})
    assert "--drop-ttl" in do(node, "pipe leases -g refused --to log -n 1", USAGE)
    do(node, "pipe leases -g log --to log -n 3 --drop-ttl")
    assert [each["key"] for each in records(node, "log")] == ["a", "b", "c"]


def test_lists_are_complete(node: Node) -> None:
    do(node, "stream ensure many")
    do(node, "group ensure many g --dlq many.dead")
    do(node, "pub many", stdin="x\n" * 1200)
    do(node, "consume many -g g -n 1200 --reject")
    wait_for(lambda: ask(node, "stream info many.dead")["records"] == 1200)
    assert [each["offset"] for each in ask(node, "dlq ls many g")] == list(range(1, 1201))
    assert len(ask(node, "dlq ls many g --limit 7")) == 7
    wait_for(lambda: ask(node, "dlq ls many g --limit 1")[0]["state"] == "dead")
    assert "no such dead letter: 5000" in do(node, "dlq replay many g 1 5000", NOT_FOUND)


def test_dead_letters_are_listed_with_few_reads(node: Node) -> None:
    def check(copied_from: int, kept_from: int) -> None:
        reads = node.metric("reads_total")
        letters = ask(node, "dlq ls sparse g")
        assert node.metric("reads_total") - reads < 50
        assert [(each["offset"], each["payload"], bool(each["time"])) for each in letters] == [
            (offset, str(offset) if offset >= kept_from else None, offset >= copied_from)
            for offset in range(2, 3001, 2)]

    do(node, "stream ensure sparse")
    do(node, "group ensure sparse g --dlq sparse.dead")
    do(node, "pub sparse", stdin="".join(f"{offset}\n" for offset in range(1, 3002)))
    do(node, "consume sparse -g g -n 1501 --reject --nack-every 2")
    wait_for(lambda: [each["state"] for each in ask(node, "dlq ls sparse g")] == ["dead"] * 1500)
    check(1, 1)
    do(node, "stream purge sparse.dead --before 701 --yes sparse.dead")
    check(1402, 1)
    do(node, "stream purge sparse --before 900 --yes sparse")
    check(1402, 900)


def test_a_line_without_an_end_is_refused(node: Node) -> None:
    do(node, "stream ensure endless")
    for verb in "pub", "stream import":
        with open("/dev/zero", "rb") as zeros:
            done = subprocess.run(node.command(*verb.split(), "endless"), stdin=zeros, text=True,
                                  capture_output=True, timeout=PATIENCE, check=False)
        assert done.returncode != 0 and "it is longer than" in done.stderr, done


def test_an_import_refuses_fields_that_it_would_lose(node: Node) -> None:
    do(node, "stream ensure imported")
    lines = '{"payload": "a", "partition": 2}\n{"payload": "b", "colour": "red"}\n'
    assert "'colour' would be lost" in do(node, "stream import imported", USAGE, lines)
    assert do(node, "read imported") == "a\n"


def test_a_freeze_with_a_mistyped_name_freezes_nothing(node: Node) -> None:
    do(node, "stream ensure orders")
    assert "'bils'" in do(node, "stream freeze orders,bils", NOT_FOUND)
    do(node, "pub orders x")


def test_a_publisher_that_is_stopped_fails(node: Node) -> None:
    command = node.command("es", "pub", "ticks", "x", "-n", "1M", "--rate", "50")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as publisher:
        do(node, "es sub ticks -n 1")
        publisher.send_signal(signal.SIGTERM)
        assert publisher.wait(PATIENCE) == FAILED


if __name__ == "__main__":
    main(globals())
