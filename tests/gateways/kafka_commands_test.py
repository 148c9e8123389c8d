"""adminctl's commands treat a Kafka topic as one thing, at a terminal and in scripts."""

import json
import os
import shlex
import subprocess
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import cycle
from threading import Thread
from typing import Any

import kafka  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from kafka.partitioner.default import murmur2  # type: ignore[import]
from kafka_groups_test import administrator, commit, options
from kafka_settings_test import create
from terminal import in_terminal

ALL = "--all-partitions"
VALUES = sorted(map(str, range(60)))
LINES = "".join(f"{'é' * (i % 5)}k{i}:{i}\n" for i in range(60))


def script(node: Node, line: str, code: int = 0, login: str = "") -> Any:
    command = [str(node.program), *line.split()] if login else node.command(*line.split())
    env = {**os.environ, "RAILGUN_SERVER": login}
    done = subprocess.run(
        command, input=LINES, env=env, capture_output=True, text=True, timeout=PATIENCE, check=False
    )
    assert done.returncode == code, done
    return done


def result(node: Node, line: str, code: int = 0) -> Any:
    return json.loads(script(node, f"{line} -o json", code).stdout)


def person(node: Node, line: str, code: int = 0) -> str:
    done = in_terminal(node.command(*line.split()))
    assert done.code == code, done
    return done.text


def fill(node: Node, topic: str, count: int = 4) -> None:
    create(node, topic, count, {})
    script(node, f"pub {topic} -K :")


def values(node: Node, topic: str, option: str = "") -> list[str]:
    return sorted(script(node, f"read {topic} {option}").stdout.split())


def streams(node: Node, prefix: str, option: str = "") -> list[str]:
    listed = result(node, f"stream ls --all --prefix {prefix} {option}")
    return sorted(item["name"] for item in listed)


def check_homes(node: Node, topic: str, count: int) -> None:
    assert values(node, topic) == VALUES
    for line in script(node, f"read {topic} {ALL} -o json").stdout.splitlines():
        record = json.loads(line)
        assert record["partition"] == (murmur2(record["key"].encode()) & 0x7FFFFFFF) % count


def test_only_an_option_destroys_something_in_several_partitions(node: Node) -> None:
    fill(node, "purged")
    purge = "stream purge purged --yes purged"
    for line in purge, "stream delete purged --yes purged --now":
        assert "all 4 partitions of 'purged'? Then add --all-partitions" in person(node, line, 2)
        assert ALL in script(node, line, 2).stderr
    assert values(node, "purged") == VALUES
    rest = 60 - result(node, f"{purge} --partition 0")["purged"]
    assert 0 < len(values(node, "purged")) == rest < 60
    assert result(node, f"{purge} --keep 1 {ALL}")["purged"] == rest - 3
    assert not script(node, f"{purge} --partition 2").stderr
    assert result(node, f"{purge} {ALL}")["purged"] == 2


def test_a_script_gets_the_whole_topic(node: Node) -> None:
    fill(node, "whole")
    assert sorted(person(node, "read whole").split()) == values(node, "whole") == VALUES
    for line in LINES.splitlines()[:12]:
        key, value = line.split(":")
        assert script(node, f"get whole {key}").stdout == f"{value}\n"
    assert [(s["name"], s["records"]) for s in result(node, "stream ls --prefix whole")] == [
        ("whole", 60)
    ]
    assert result(node, "stream info whole")["records"] == 60
    assert sorted(script(node, "consume whole -g g -n 60").stdout.split()) == VALUES


def test_records_without_a_key_keep_their_order_in_partition_0(node: Node) -> None:
    create(node, "plain.lines", 3, {})
    lines = "".join(f"{i:0999}\n" for i in range(100))
    node.adminctl("pub", "plain.lines", stdin=lines)
    assert script(node, "read plain.lines --partition 0").stdout == lines


def test_a_summary_shows_only_settings_on_which_the_partitions_agree(node: Node) -> None:
    script(node, "stream ensure mixed --partitions 3 --max-age 7d")
    assert result(node, "stream ls --prefix mixed")[0]["keeps"] == "7 d"
    script(node, "stream set mixed --max-age 9d --partition 0")
    assert result(node, "stream ls --prefix mixed")[0]["keeps"] == "differs by partition"
    info = result(node, "stream info mixed")
    assert [each["keeps"] for each in info["by_partition"]] == ["9 d", "7 d", "7 d"]
    assert info["differing"] == "max_age_ms" and "max_age_ms" not in info["spec"]
    assert "max_age 9 d" not in person(node, "stream info mixed")


def test_an_offset_needs_one_partition(node: Node) -> None:
    fill(node, "places")
    for line in (
        "stream purge places --before 3 --yes places",
        "stream remove places --offsets 3 --yes places",
        "group seek places g --to 3 --yes g",
        "group floor places g 3",
        "read places --to 3",
        "consume places -g g --from 3",
        "put places k v --if-offset 3",
        "pub places x --expect-offset 3",
    ):
        assert "--partition N" in script(node, f"{line} {ALL}", 2).stderr
        assert "--partition N" in person(node, line, 2)
    assert values(node, "places") == VALUES
    assert values(node, "places", "--partition 3 --from 2 --to 4 -f %P/%o\\n") == ["3/2", "3/3"]
    assert len(values(node, "places", f"{ALL} --from -3 --to -1")) == 8
    assert len(values(node, "places", f"{ALL} -n 33")) == 33
    last = script(node, "consume places -g last --from -2 -n 8 -f %p/%a\\n").stdout.split()
    assert sorted(last) == values(node, "places", "--from -2 -f %p/1\\n")
    assert result(node, "group info places last")["lag"] == 0
    script(node, "read places --partition 4", 3)
    script(node, f"read places --partition 1 {ALL}", 2)


def test_keys_go_where_kafka_puts_them_and_are_found_anywhere(node: Node) -> None:
    fill(node, "odd..name", 5)
    check_homes(node, "odd..name", 5)
    create(node, "keyed", 3, {"cleanup.policy": "compact"})
    script(node, f"pub keyed -K : --id {{n}} {ALL}")
    check_homes(node, "keyed", 3)
    home = result(node, f"put keyed k0 ours {ALL}")["partition"]
    assert home == (murmur2(b"k0") & 0x7FFFFFFF) % 3
    with closing(kafka.KafkaProducer(**options(node))) as out:
        out.send("keyed", b"theirs", b"k0", partition=(home + 1) % 3).get()
    assert person(node, "get keyed k0") == "theirs\n"
    assert len(person(node, "keys keyed").split()) == 60
    assert result(node, "del keyed k0")["partition"] == home
    assert "k0" not in person(node, f"keys keyed --partition {(home + 1) % 3}").split()
    assert "k0" not in person(node, "keys keyed").split()


def test_consume_and_pipe_take_each_record_once(node: Node) -> None:
    fill(node, "source")
    create(node, "target", 20, {})
    printed = [script(node, f"consume source -g g -n {n} {ALL}").stdout for n in (7, 53)]
    assert sorted("".join(printed).split()) == VALUES
    assert sum(g["lag"] for g in result(node, "group ls") if "source" in g["stream"]) == 0
    script(node, f"pipe source -g p --to target -n 60 {ALL}")
    check_homes(node, "target", 20)
    script(node, f"pipe source -g p --to source._p1 {ALL}", 2)


def test_follow_sees_new_records_in_all_partitions(node: Node) -> None:
    fill(node, "followed", 40)
    file = node.dir / "followed"
    command = node.command("read", "followed", ALL, "-F", "-n", "120")
    with file.open("w") as out, subprocess.Popen(command, stdout=out) as reader:
        try:
            wait_for(lambda: len(file.read_text().split()) == 60)
            with administrator(node) as client:
                client.create_partitions({"followed": kafka.admin.NewPartitions(50)})
            script(node, f"pub followed -K : {ALL}")
            assert reader.wait(PATIENCE) == 0
        finally:
            reader.kill()
    assert sorted(file.read_text().split()) == sorted(VALUES * 2)


def test_running_commands_follow_into_new_partitions(node: Node) -> None:
    lines = (
        "read {} -F",
        "consume {} -g c",
        "consume {} -g e --exec 'cat; echo'",
        "pipe {0} -g p --to {0}.out",
    )
    for topic, count in ("was.plain", 1), ("was.topic", 2):
        script(node, f"stream ensure {topic} --partitions {count}")
        script(node, f"stream ensure {topic}.out")
        script(node, f"pub {topic} first")
        files = [node.dir / f"{topic}.{i}" for i in range(len(lines))]
        with ExitStack() as stack:
            programs = []
            for line, file in zip(lines, files):
                command = node.command(*shlex.split(line.format(topic)), "-n", "61")
                out = stack.enter_context(file.open("w"))
                programs.append(stack.enter_context(subprocess.Popen(command, stdout=out)))
                stack.callback(programs[-1].kill)
            wait_for(lambda: all(file.read_text() for file in files[:3]))
            wait_for(lambda: values(node, f"{topic}.out"))
            script(node, f"stream set {topic} --partitions 5")
            script(node, f"pub {topic} -K :")
            assert [each.wait(PATIENCE) for each in programs] == [0] * len(lines)
        got = [sorted(file.read_text().split()) for file in files[:3]]
        assert [*got, values(node, f"{topic}.out")] == [[*VALUES, "first"]] * len(lines)
    shown = script(node, "consume was.topic -g places -n 61 -f %P/%o\\n").stdout.split()
    assert sorted(shown) == values(node, "was.topic", "-f %P/%o\\n")


def test_events_follow_into_new_partitions(node: Node) -> None:
    def has_seen_a_pause(verb: str, partition: int) -> bool:
        script(node, f"group {verb} watched g --partition {partition}")
        return "PAUSED" in file.read_text() and (not partition or "._p2" in file.read_text())

    script(node, "stream ensure watched --partitions 2")
    script(node, "group ensure watched g")
    file, verbs = node.dir / "watched", cycle(("pause", "resume"))
    command = node.command("events", "watched")
    with file.open("w") as out, subprocess.Popen(command, stdout=out) as watcher:
        try:
            wait_for(lambda: has_seen_a_pause(next(verbs), 0))
            script(node, "stream set watched --partitions 3")
            wait_for(lambda: has_seen_a_pause(next(verbs), 2))
        finally:
            watcher.kill()


def test_partition_0_has_a_name_of_its_own(node: Node) -> None:
    fill(node, "named")
    first = values(node, "named", "--partition 0")
    assert values(node, "named._p0") == first != VALUES
    assert result(node, "stream purge named._p0 --yes named._p0")["purged"] == len(first)
    assert len(values(node, "named")) == 60 - len(first)


def test_a_push_does_not_get_a_second_secret_in_further_partitions(node: Node) -> None:
    script(node, "stream ensure signed --partitions 2")
    ensure = f"push ensure signed hook --url http://{node.address('kafka')}/"
    secret = node.dir / "secret"
    secret.write_text(result(node, f"{ensure} --partition 0")["secret"])
    assert "--secret-file" in script(node, ensure, 4).stderr
    assert len(result(node, "push ls signed")) == 1
    script(node, f"{ensure} --secret-file {secret}")
    assert len(result(node, "push ls signed")) == 2
    script(node, f"push delete signed hook --yes hook {ALL}")


def test_names_that_only_kafka_allows(node: Node) -> None:
    def completed(line: str) -> list[str]:
        program, *words = node.command(*line.split())
        command = [program, "completion", "words", "--", *words]
        return subprocess.check_output(command, text=True, timeout=PATIENCE).split()

    topic, group, stored = "own..name", "app:one", "_b64-YXBwOm9uZQ"
    fill(node, topic)
    script(node, f"group floor {topic} {stored} 1 --partition 2")
    (listed,) = result(node, f"group ls {topic} {ALL}")
    assert (listed["group"], listed["original_name"]) == (stored, group)
    assert stored in script(node, "group ls").stdout
    assert completed("read own") == completed("read own..n") == [topic]
    assert completed(f"group info {topic} app:") == [group]
    for line in "stream ls", f"stream info {topic}", "group ls":
        assert topic in person(node, line)
    script(node, f"consume {topic} -g {group} -n 1 --partition 2")
    script(node, f"group ensure {topic} app:typo {ALL}", 2)
    for verb in "info", "pause", "resume", f"seek --to first -y {group}", f"delete -y {group}":
        text = person(node, f"group {verb} {topic} {group} {ALL}")
        assert group in text and stored not in text, text
    script(node, f"group info {topic} {group} {ALL}", 3)
    create(node, "piped..name", 1, {})
    script(node, f"pipe {topic} -g p --to piped..name -n 60 {ALL}")
    assert values(node, "piped..name") == VALUES


def test_views_of_a_topic(node: Node) -> None:
    fill(node, "viewed")
    rows = [line.split() for line in person(node, "top --once -i 100ms").splitlines()]
    assert [row[1] for row in rows if row and "viewed" in row[-1]] == ["60"], rows
    assert "viewed._p3" in script(node, "top --once -i 100ms").stdout
    assert person(node, "stream info viewed --all").count("1 (leader)") == 4
    assert values(node, "viewed", f"--from earliest {ALL}") == VALUES
    listing = node.command("stream", "ls", "--prefix", "viewed")
    narrow = in_terminal(["sh", "-c", 'stty cols 64; "$@"', "sh", *listing]).text
    assert "RECORDS" in narrow and max(map(len, narrow.splitlines())) <= 64, narrow

    script(node, f"stream delete viewed -y viewed {ALL}")
    fill(node, "viewed", 2)
    script(node, f"stream delete viewed -y viewed {ALL}")
    _, new, old = map(str.split, person(node, "stream ls --deleted --prefix viewed").splitlines())
    assert (new[2], old[2]) == ("2", "4"), (new, old)
    script(node, f"stream undelete viewed --id {old[1]} {ALL}")
    assert values(node, "viewed") == VALUES


def test_a_person_gets_few_lines_about_one_record(node: Node) -> None:
    script(node, "stream ensure lone --dedup optional")
    script(node, "pub lone x")
    for prefix in "", "already ":
        assert person(node, "pub lone y --id 7") == f"{prefix}stored in lone at offset 2\n"
    assert person(node, "pub loen y", code=3).startswith("adminctl: ")
    script(node, "group ensure lone g --dlq lone.dead --from 2")
    script(node, "consume lone -g g --reject -n 1")
    show = node.command("dlq", "show", "lone", "g", "2")
    wait_for(lambda: in_terminal(show).code == 0)
    text = in_terminal(show).text
    assert text.startswith("offset  2 ") and "\nheader  rg-dlq-group=g\n" in text, text


def test_a_seek_also_moves_partitions_without_a_commit(node: Node) -> None:
    fill(node, "sought")
    commit(node, "billing", "sought", 1)
    script(node, f"group seek sought typo --to latest --yes typo {ALL}", 3)
    for to, total in ("first", 0), ("latest", 60):
        person(node, f"group seek sought billing --to {to} --yes billing {ALL}")
        with administrator(node) as client:
            offsets = client.list_consumer_group_offsets("billing").values()
        assert (len(offsets), sum(each.offset for each in offsets)) == (4, total), offsets
    script(node, "group delete sought billing --yes billing --partition 0")
    assert result(node, f"group pause sought billing {ALL}")["partitions"] == 3
    assert result(node, f"group delete sought billing --yes billing {ALL}")["result"] == "deleted"
    script(node, f"group resume sought billing {ALL}", 3)


def test_a_missing_partition_is_named_and_the_others_are_served(node: Node) -> None:
    fill(node, "holed")
    lost = len(values(node, "holed._p1"))
    script(node, "stream delete holed --yes holed --partition 1 --now")
    assert len(script(node, f"read holed {ALL}", 3).stdout.split()) == 60 - lost
    shown = person(node, "stream info holed", code=5)
    assert "stream undelete" in shown and "replicas are down" not in shown, shown
    assert "partitions = 4" in script(node, f"stream plan holed {ALL}").stdout
    file = node.dir / "holed.jsonl"
    assert "'holed._p1'" in script(node, f"stream export holed {file}", 3).stderr
    assert not file.exists()
    purged = result(node, f"stream purge holed --yes holed {ALL}", 3)
    assert (purged["purged"], purged["failed_partitions"]) == (60 - lost, "1")
    assert "partition 1\n" in script(node, f"stream purge holed --yes holed {ALL}", 3).stdout
    assert len(result(node, f"stream verify holed {ALL}", 3)) == 3
    assert "not stored in stream 'holed'" in script(node, "pub holed -K :", 3).stderr
    script(node, f"stream delete holed --yes holed {ALL}")
    script(node, f"stream undelete holed {ALL}", 3)
    assert len(streams(node, "holed")) == 3


def test_a_half_deleted_topic_is_deleted_or_comes_back(node: Node) -> None:
    fill(node, "half")
    delete = "stream delete half --yes half"
    for part in "--partition 0", "--partition 2":
        script(node, f"{delete} {part}")
        person(node, "stream undelete half")
        assert values(node, "half") == VALUES
        script(node, f"{delete} {part}")
        script(node, f"{delete} {ALL}")
        assert not streams(node, "half")
        person(node, "stream undelete half")
        assert values(node, "half") == VALUES
    script(node, f"{delete} --now --partition 0")
    assert ALL in script(node, "stream ensure half --partitions 4", 4).stderr
    assert "first without --now" in script(node, f"{delete} --now {ALL}", 3).stderr
    script(node, f"{delete} {ALL}")
    script(node, f"{delete} --now {ALL}")
    assert not streams(node, "half", "--deleted")
    fill(node, "half")


def test_a_stream_that_is_only_named_like_a_partition_survives(node: Node) -> None:
    for name, count in ("single", 1), ("double", 2):
        create(node, name, count, {})
        for other in 7, 8:
            script(node, f"stream ensure {name}._p{other}")
        script(node, f"stream delete {name}._p8 --yes {name}._p8")
        for now in "", "--now":
            script(node, f"stream delete {name} --yes {name} {ALL} {now}")
        assert streams(node, name) == [f"{name}._p7"]
        assert streams(node, name, "--deleted") == [f"{name}._p8"]


def test_a_change_that_is_refused_or_not_confirmed_removes_nothing(node: Node) -> None:
    fill(node, "kept")
    cut = "--max-records 1 --allow-data-loss"
    script(node, "stream lock kept max_records --partition 0")
    script(node, f"stream set kept {cut} {ALL}", 4)
    script(node, "stream unlock kept max_records --partition 0")
    script(node, f"stream set kept partitions=3 {cut} {ALL}", 4)
    for line in "set kept --partitions 4", "ensure kept -V 9 -s partitions=5":
        assert "may remove data" in script(node, f"stream {line} {cut}", 2).stderr
    assert values(node, "kept") == VALUES
    script(node, f"stream set kept partitions=5 {ALL}")
    assert len(streams(node, "kept")) == 5


def test_native_groups_grow_with_their_topic(node: Node) -> None:
    create(node, "grows", 2, {})
    ensure = f"group ensure grows g --filter eu.# --ack-wait 5m --from latest {ALL}"
    script(node, ensure)
    script(node, f"group pause grows g {ALL}")
    script(node, "group ensure grows one --partition 0")
    with closing(kafka.KafkaConsumer(group_id="theirs", **options(node))) as client:
        position = kafka.OffsetAndMetadata(0, "")
        client.commit({kafka.TopicPartition("grows", i): position for i in range(2)})
    script(node, f"push ensure grows hook --url http://127.0.0.1:9/ {ALL}")
    assert not script(node, "stream set grows --partitions 3").stderr
    assert len(result(node, "push ls grows")) == 3
    script(node, f"push delete grows hook --yes hook {ALL}")
    states = {each["group"]: each["state"] for each in result(node, "group ls grows._p2")}
    assert states["g"] == "paused" and "one" not in states, states
    with administrator(node) as client:
        client.create_partitions({"grows": kafka.admin.NewPartitions(4)})
    for partition in 2, 3:
        script(node, f"pub grows eu -k eu.x --partition {partition}")
    lags = {each["group"]: each["lag"] for each in result(node, f"group ls grows {ALL}")}
    assert lags == {"g": 2, "one": 0, "theirs": 2}
    script(node, "pub grows us -k us.x --partition 3")
    consume = f"consume grows -g g --from latest {ALL}"
    for partition in 2, 3:
        group = result(node, f"group info grows g --partition {partition}")
        spec = group["spec"]
        assert (spec["filter"], spec["ack_wait_ms"]) == ("eu.#", 300000)
    script(node, f"group resume grows g {ALL}")
    assert script(node, f"{consume} -n 2").stdout == "eu\neu\n"
    assert result(node, ensure)["result"] == "unchanged"
    assert result(node, f"{ensure} -V 2 --max-in-flight 7")["result"] == "updated"


def test_a_consumer_of_one_added_partition_gets_the_settings_of_its_group(node: Node) -> None:
    def spec(partition: int, group: str, option: str = "") -> tuple[int, str]:
        script(node, f"pub added._p{partition} x -k eu.x")
        script(node, f"consume added._p{partition} -g {group} -n 1 {option}")
        found = result(node, f"group info added._p{partition} {group}")["spec"]
        return found["ack_wait_ms"], found.get("filter") or ""

    create(node, "added", 2, {})
    for group in f"g {ALL}", "one --partition 0":
        script(node, f"group ensure added {group} --filter eu.# --ack-wait 5m --from latest")
    script(node, f"group set added g --dlq added.dead --allow-data-loss {ALL}")
    with administrator(node) as client:
        client.create_partitions({"added": kafka.admin.NewPartitions(6)})
    assert spec(3, "g") == spec(2, "g", "--filter eu.#") == (300000, "eu.#")
    assert result(node, "group info added._p3 g")["spec"]["dlq.stream"] == "added.dead"
    script(node, "consume added._p4 -g g --filter eu.x", 4)
    assert spec(2, "one") == spec(1, "one") == (300000, "eu.#")


def test_topics_that_had_the_same_name_are_kept_apart(node: Node) -> None:
    delete = f"stream delete again --yes again {ALL}"
    fill(node, "again")
    old = result(node, delete)["stream_id"]
    create(node, "again", 3, {})
    script(node, f"stream undelete again --id {old} {ALL}", 4)
    assert len(streams(node, "again")) == 3
    new = result(node, delete)["stream_id"]
    script(node, f"{delete} --now", 2)
    script(node, f"stream undelete again --id {old} {ALL}")
    script(node, "stream delete again --yes again --partition 1")
    assert result(node, f"{delete} --now --id {new}")["partitions"] == 3
    script(node, delete)
    create(node, "again", 2, {})
    assert result(node, f"stream undelete again --as saved {ALL}")["stream"] == "saved"
    assert (values(node, "saved"), values(node, "again")) == (VALUES, [])


def test_a_push_posts_all_partitions_with_one_secret(node: Node) -> None:
    got: set[str] = set()

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            got.add(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response_only(204)
            self.end_headers()

    fill(node, "pushed")
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/"
        for line in f"ensure pushed hook --url {url} --format single", "rotate pushed hook":
            made = result(node, f"push {line} {ALL}")
            assert [each["secret"] for each in made["by_partition"]] == [made["secret"]] * 4
        wait_for(lambda: result(node, f"push info pushed hook {ALL}")["lag"] == 0)
        assert sorted(got) == VALUES
        assert len(result(node, f"push ls pushed {ALL}")) == 4
        script(node, f"push delete pushed hook --yes hook {ALL}")
        assert not result(node, "push ls")
        server.shutdown()


def test_a_user_with_narrow_rights_gets_no_more_and_no_false_success(node: Node) -> None:
    def login(name: str, *rules: str) -> str:
        return node.adminctl("user", "add", name, *(f"--rule={rule}" for rule in rules)).strip()

    create(node, "narrow", 4, {})
    script(node, f"pub narrow -K : {ALL}", login=login("writer", "allow pub stream:narrow"))
    check_homes(node, "narrow", 4)
    one = login("one", "allow sub stream:narrow._p1")
    assert script(node, "read narrow --partition 1", login=one).stdout
    script(node, f"read narrow {ALL}", 6, one)
    most = login("most", "allow manage stream:narrow", "deny manage stream:narrow._p2")
    script(node, f"stream delete narrow --yes narrow {ALL}", 6, most)
    assert streams(node, "narrow") == ["narrow", "narrow._p2"]


def test_a_person_gets_short_answers_and_the_keys_of_a_table(node: Node) -> None:
    script(node, "stream ensure plain")
    assert person(node, "pub plain x") == "stored in plain at offset 1\n"
    assert "first_offset" in person(node, "pub plain x --all")
    assert person(node, "read plain --to 2") == "x\n"
    script(node, "stream ensure config --table")
    for line in "put config a 1", "put config b 2", "del config b":
        assert not script(node, line).stderr
    assert person(node, "read config") == "a\t1\nb\t(deleted)\n"
    assert script(node, "read config").stdout == "1\n\n"


if __name__ == "__main__":
    main(globals())
