"""What operators see of Kafka's transactions, and what backups, restores and repairs keep."""

import json
import re
import shutil
import struct
import subprocess
from urllib.request import urlopen

from gateway_node import Node, Skipped, main, wait_for
from kafka_txn_test import TABLE, Producer, begin, change_row
from kafka_wire_test import Client, generations


def words(node: Node, *command: str) -> str:
    return " ".join(node.adminctl(*command).split())


def attempt(node: Node, *command: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(node.command(*command), capture_output=True, text=True, check=False)


def metrics(node: Node, path: str = "") -> str:
    address = (node.dir / "run/logd-0.http").read_text().strip()
    with urlopen(f"http://{address}/metrics{path}") as answer:
        return str(answer.read().decode())


def repair(node: Node) -> None:
    """Start the stopped node as an old copy, and repair the stream s."""
    node.adminctl("node", "restored", str(node.dir))
    node.up()
    wait_for(lambda: attempt(node, "stream", "repair", "s").returncode == 4)
    node.adminctl("stream", "repair", "s", "--accept-loss")
    node.adminctl("cluster", "resume", "--force")


def test_the_command_aborts_in_all_streams_and_fences(node: Node) -> None:
    producer = begin(node, "left")
    begin(node, "right")
    for topic in "left", "right":
        node.adminctl("pub", topic, "1")
        producer.write(b"2", topic)
        node.adminctl("pub", topic, "3")
    info = json.loads(node.adminctl("stream", "info", "right", "-o", "json"))
    assert (info["stable_offset"], info["transactions"][0]["id"]) == (2, "left")
    assert 'railgun_stream_hidden_records{stream="right"} 2' in metrics(node, "/detailed")
    assert words(node, "stream", "export", "right", "--format", "raw", "--to", "2") == "1"
    for command in "backup", "export":
        done = attempt(node, "stream", command, "right", f"{node.dir}/right.tar", "--timeout", "2s")
        assert done.returncode == 5 and "holds back the offsets 2 to 3" in done.stderr
        assert not list(node.dir.glob("right.tar*"))
    backup = node.command("stream", "backup", "right", f"{node.dir}/right.tar")
    waiting = subprocess.Popen(backup, stdout=subprocess.DEVNULL)
    assert "aborted" in node.adminctl("stream", "end-transaction", "right", "left")
    assert words(node, "read", "left") == words(node, "read", "right") == "1 3"
    assert (producer.produce("left", b"4"), producer.end()) == (47, 90)
    assert attempt(node, "stream", "end-transaction", "right", "left").returncode == 3
    assert waiting.wait() == 0
    node.adminctl("stream", "delete", "right", "--yes", "right")
    node.adminctl("stream", "restore", f"{node.dir}/right.tar")
    assert words(node, "read", "right") == "1 3"


def test_a_topic_that_grows_during_its_backup_comes_back_whole(node: Node) -> None:
    node.adminctl("stream", "ensure", "grows", "--partitions", "2")
    producer = begin(node, "grows")
    producer.write(b"0")
    node.adminctl("pub", "grows", "1", "--partition", "1")
    file = f"{node.dir}/grows.tar"
    backup = subprocess.Popen(
        node.command("stream", "backup", "grows", file), stdout=subprocess.DEVNULL
    )
    node.adminctl("stream", "set", "grows", "--partitions", "3")
    node.adminctl("pub", "grows", "2", "--partition", "2")
    assert producer.end() == 0 and backup.wait() == 0
    node.adminctl("stream", "restore", file, "--as", "grown")
    assert sorted(words(node, "read", "grown").split()) == ["0", "1", "2"]


def test_without_a_gateway_a_transaction_is_named_and_ended_as_decided(_: Node) -> None:
    with Node() as node:
        for name in "decided", "open":
            begin(node, name).write(b"1")
        begin(node, "orphan", 10_000).write(b"1")
        node.adminctl("del", TABLE, "orphan")
        with node.hang_gateway():
            change_row(node, "decided", b"\x28\x02")  # state: COMMIT
            for name in "decided", "open":
                node.adminctl("stream", "end-transaction", name, name)
                node.adminctl("pub", name, "2")
            assert (words(node, "read", "decided"), words(node, "read", "open")) == ("1 2", "2")
        wait_for(lambda: "\nrailgun_hanging_transactions 1\n" in metrics(node))
        wait_for(lambda: "transaction 'orphan'" in attempt(node, "cluster", "status").stdout)
        end = "stream", "end-transaction", "orphan", "orphan"
        assert "aborted" in node.adminctl(*end, "--abort-if-lost")
        assert "\nrailgun_open_transactions 0\n" in metrics(node)


def test_a_restore_and_a_repair_keep_only_committed_records(_: Node) -> None:
    with Node() as node, Node() as other:
        (node.dir / "store").mkdir()
        node.adminctl("store", "set", f"dir:{node.dir}/store")
        (node.dir / "key").write_text(node.adminctl("store", "key"))
        good, bad, late = (begin(node, name) for name in ("s", "bad", "late"))
        for producer in good, bad, late:
            producer.write(producer.name.encode(), "s")
        node.adminctl("down")
        shutil.copytree(node.dir / "data", node.dir / "old")
        node.up()
        for producer in good.twin(), bad.twin():
            wait_for(lambda each=producer: each.end(each.name == "s") == 0)  # type: ignore[misc]
        late.twin().write(b"late", "s")
        node.adminctl("pub", "s", "plain")
        generation = generations[Client(node).join("workers")]
        node.adminctl("store", "take-over", "--yes")
        node.adminctl("store", "ship", "--wait")
        node.adminctl("down")
        other.adminctl("restore", "--from", f"dir:{node.dir}/store", "--key", f"{node.dir}/key")
        assert words(other, "read", "s") == "s plain"
        again = begin(other, "late")
        again.write(b"new", "s")
        assert (again.epoch, again.end(), words(other, "read", "s")) == (0, 0, "s plain new")
        assert generations[Client(other).join("workers")] > generation
        # In the old copy, all three are open.
        shutil.rmtree(node.dir / "data")
        (node.dir / "old").rename(node.dir / "data")
        repair(node)
        assert words(node, "read", "s") == "s plain"


def test_a_repair_without_a_store_aborts_what_is_open(_: Node) -> None:
    with Node() as node:
        begin(node, "s").write(b"open")
        node.adminctl("pub", "s", "plain")
        node.adminctl("down")
        repair(node)
        assert words(node, "read", "s") == "plain"


def test_on_a_full_disk_transactions_end_but_do_not_begin(_: Node) -> None:
    with Node() as node:
        producers = [begin(node, name) for name in ("s", "replaced", "ended", "expired")]
        for producer in producers:
            producer.write(producer.name.encode(), "s")
        node.adminctl("pub", "s", "plain")
        change_row(node, "expired", b"\x40\1")  # it began in 1970
        node.adminctl("down")
        if shutil.disk_usage(node.dir).free >= 1 << 40:
            raise Skipped("the disk is too large to count as full")
        node.env["RAILGUN_LOGD_JOURNAL_DISK_FREE"] = "1024G"
        node.up()
        node.adminctl("stream", "end-transaction", "s", "ended")
        good = producers[0].twin()
        assert (good.end(), good.end(), good.add("s")) == (14, 0, 15)
        assert [Producer(node, name).init() for name in ("replaced", "s", "new")] == [0, 15, 15]
        wait_for(lambda: words(node, "read", "s") == "s plain")


def damage(node: Node, *numbers: int) -> None:
    """Damage some OPEN and END entries, counted from 0, and remove the database."""
    node.adminctl("down")
    file = min(node.dir.glob("data/logd*/**/*.jnl"))
    with file.open("r+b") as journal:
        data = journal.read(1 << 20)
        frames = [found.start() for found in re.finditer(b"RJRM.\1[\x0f\x10]", data)]
        for number in numbers:
            journal.seek(frames[number] + 80)
            journal.write(bytes(struct.unpack_from("<I", data, frames[number] + 40)[0]))
    shutil.rmtree(file.parent.parent / "db")
    node.up()


def test_a_damaged_journal_changes_no_outcome(_: Node) -> None:
    with Node() as node:
        outcomes = {"open": [False, True], "end": [True, False], "last": [True], "both": [False]}
        outcomes["next"] = [False, True]
        for name, commits in outcomes.items():
            producer = begin(node, name)
            for each in commits:
                producer.write(b"good" if each else b"bad")
                assert producer.end(each) == 0
            change_row(node, name, b"\x32\0")  # no stream is left to end
        damage(node, 0, 2, 5, 6, 9, 10, 11, 13)
        assert [words(node, "read", name) for name in outcomes] == ["good", "", "", "", ""]
        node.adminctl("down")
        node.up()
        wait_for(lambda: "is past its timeout" in attempt(node, "cluster", "status").stdout)
        end = "stream", "end-transaction"
        assert "outcome is lost" in attempt(node, *end, "end", "end").stderr
        node.adminctl(*end, "end", "end", "--commit-if-lost")
        node.adminctl(*end, "last", "last", "--abort-if-lost")
        node.adminctl(*end, "both", "(lost)", "--abort-if-lost")
        node.adminctl(*end, "next", "next", "--abort-if-lost")
        assert [words(node, "read", name) for name in outcomes] == ["good"] * 3 + ["", "good"]
        assert "\nrailgun_open_transactions 0\n" in metrics(node)


def test_transactions_go_on_when_a_damaged_row_is_removed(_: Node) -> None:
    with Node() as node:
        for name in "whole", "hurt":
            begin(node, name).write(b"open")
        change_row(node, "hurt", b"\xfa\1\6target")  # an unknown field
        node.adminctl("down")
        with min(node.dir.glob("data/logd*/**/*.jnl")).open("r+b") as journal:
            journal.seek(journal.read(1 << 20).index(b"target"))
            journal.write(b"broken")
        node.up()
        assert Producer(node, "whole").init() == 15
        wait_for(lambda: "remove these records" in attempt(node, "cluster", "status").stdout)
        found = attempt(node, "stream", "verify", "--all").stdout
        (offset,) = re.findall(rf"{TABLE} .* damaged +(\d+)", found)
        node.adminctl("stream", "remove", TABLE, "--offsets", offset, "--yes", TABLE)
        node.adminctl("stream", "end-transaction", "hurt", "hurt", "--abort-if-lost")
        for name in "whole", "hurt":
            producer = begin(node, name)
            producer.write(b"new")
            assert (producer.end(), words(node, "read", name)) == (0, "new")
        wait_for(lambda: attempt(node, "cluster", "status").returncode == 0)


if __name__ == "__main__":
    main(globals())
