"""adminctl creates, changes, exports, backs up and restores a Kafka topic as one thing."""

import json
import shlex
import subprocess
from typing import Any

import kafka  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, run
from kafka_groups_test import administrator, consumer, spec
from kafka_topics_test import BROKER, DELETE, change, create, entries

USAGE, NOT_FOUND, CONFLICT = 2, 3, 4


def do(node: Node, line: str, code: int = 0, stdin: str = "") -> str:
    """Run adminctl in the node's folder. Return its output, and then its errors."""
    done = subprocess.run(
        node.command(*shlex.split(line)),
        input=stdin,
        cwd=node.dir,
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    assert done.returncode == code, (line, done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


def ask(node: Node, line: str) -> Any:
    return json.JSONDecoder().raw_decode(do(node, f"{line} -o json"))[0]


def streams(node: Node, prefix: str) -> list[str]:
    return [each["name"] for each in ask(node, f"stream ls --all --prefix {prefix}")]


def kcat(node: Node, *words: str, stdin: str = "") -> str:
    quick = "-X", "fetch.wait.max.ms=10"
    return run("kcat", "-q", "-b", node.address("kafka"), *quick, *words, stdin=stdin)


def records(node: Node, topic: str) -> list[str]:
    return sorted(kcat(node, "-C", "-t", topic, "-e", "-f", "%p %o %T %k %s\n").splitlines())


def offsets(node: Node, topic: str) -> dict[int, Any]:
    with administrator(node) as client:
        found = client.list_consumer_group_offsets("billing")
    return {key.partition: tuple(at) for key, at in found.items() if key.topic == topic}


def fill(node: Node, topic: str, partitions: int) -> list[str]:
    """The last partition stays empty. The group has offsets only in partitions 1 and 2."""
    do(node, f"stream ensure {topic} --partitions {partitions - 1} --max-age 7d")
    kcat(node, "-P", "-t", topic, "-K:", stdin="".join(f"k{i}:{i}\n" for i in range(100)))
    do(node, f"stream set {topic} --partitions {partitions}")
    with consumer(node, "billing") as client:
        place, offset = kafka.TopicPartition, kafka.OffsetAndMetadata
        client.commit({place(topic, i): offset(i, "note") for i in (1, 2)})
    return records(node, topic)


def test_a_new_topic_is_as_kafka_makes_it(node: Node) -> None:
    defaults = "log.retention.ms=90000000", "log.cleanup.policy=compact,delete"
    assert not any(change(node, "", each, kind=BROKER) for each in defaults)
    assert create(node, "theirs", factor=-1) == 0
    assert ask(node, "stream ensure ours --partitions 2")["result"] == "created"
    assert not any(change(node, "", each, DELETE, BROKER) for each in defaults)
    assert ask(node, "stream ensure ours --partitions 2")["result"] == "unchanged"
    assert entries(node, "ours") == entries(node, "theirs")
    for end in "", "._p1":
        assert spec(node, f"ours{end}") == spec(node, f"theirs{end}")
    do(node, "stream ensure odd..name --partitions 2")
    do(node, "stream set odd..name --partitions 3")
    assert 'topic "odd..name" with 3 partitions' in kcat(node, "-L")
    for words in "x --partitions 0", "x --partitions 10001", "x._p1 --partitions 2":
        do(node, f"stream ensure {words}", USAGE)
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    listed = run("curl", "-sf", "--noproxy", "*", f"{address}/v1/streams/ours/partitions")
    assert [tuple(each.values()) for each in json.loads(listed)] == [
        (0, "ours._p0"),
        (1, "ours._p1"),
    ]
    put = "-X", "PUT", "-d", '{"partitions": 2}', f"{address}/v1/streams/torn"
    assert "BAD_CONFIG" in run("curl", "-s", "--noproxy", "*", *put)


def test_a_topic_grows_as_a_whole_and_never_shrinks(node: Node) -> None:
    do(node, "stream ensure grown --partitions 2 --dedup optional --subjects grown.x --labels a=b")
    do(node, "stream ensure grown --partitions 3", CONFLICT)
    do(node, "stream ensure grown --partitions 3 --version 2 --mode check")
    do(node, "stream ensure grown --partitions 3 --version 2 --dry-run")
    assert len(streams(node, "grown")) == 2
    assert "warning" not in do(node, "stream ensure grown --partitions 3 -V 2 --dedup-window 1h")
    assert spec(node, "grown._p1") == spec(node, "grown._p2")
    assert spec(node, "grown._p2")["dedup.window_ms"] == 3_600_000
    assert "can only rise" in do(node, "stream set grown --partitions 2", CONFLICT)
    assert "stale" in do(node, "stream ensure grown --partitions 2 --version 1")
    do(node, "stream ensure grown._p4")
    do(node, "pub grown._p4 old")
    assert "has had records" in do(node, "stream set grown --partitions 6", CONFLICT)
    assert len(streams(node, "grown")) == 4


def test_settings_reach_the_chosen_partitions(node: Node) -> None:
    def ages() -> list[int]:
        return [
            ask(node, f"stream info aged --partition {i}")["spec"]["max_age_ms"] // 1000
            for i in range(3)
        ]

    do(node, "stream ensure aged --partitions 3 --max-age 10s")
    do(node, "stream set aged max_age=15s")
    assert ages() == [15, 15, 15]
    do(node, "stream set aged max_age=20s --partition 0")
    do(node, "stream set aged max_age=30s --partition 2")
    assert ages() == [20, 15, 30]
    assert "aged._p1" in do(node, "stream ensure aged --max-age 20s --all-partitions", CONFLICT)
    shorten = "stream set aged max_age=5s --allow-data-loss"
    assert "--all-partitions" in do(node, shorten, USAGE) and ages() == [20, 15, 30]
    do(node, f"{shorten} --all-partitions")
    assert ages() == [5, 5, 5]
    do(node, "group ensure aged g --partition 1 --mode keyed")
    do(node, "group ensure aged g --all-partitions --mode keyed")
    do(node, "group set aged g --all-partitions --ack-wait 3s")
    for name in streams(node, "aged"):
        group = ask(node, f"group info {name} g")["spec"]
        assert (group["mode"], group["ack_wait_ms"]) == ("keyed", 3000)


def test_a_backup_has_all_partitions_and_offsets(node: Node) -> None:
    before = fill(node, "paid", 12)
    saved = ask(node, "stream backup paid paid.tar --all-partitions")
    assert (saved["records"], saved["partitions"], saved["groups"]) == (100, 12, 1)
    do(node, "stream restore paid.tar", CONFLICT)
    do(node, "stream ensure taken._p7")
    assert "taken._p7" in do(node, "stream restore paid.tar --as taken", CONFLICT)
    assert streams(node, "taken") == ["taken._p7"]
    assert ask(node, "stream restore paid.tar --as paid..again")["records"] == 100
    assert records(node, "paid..again") == before
    assert offsets(node, "paid..again") == {1: (1, "note"), 2: (2, "note")}
    do(node, "stream delete paid._p2 --yes paid._p2")
    do(node, "stream backup paid broken.tar --all-partitions", CONFLICT)
    assert not list(node.dir.glob("broken.tar*"))
    do(node, "stream restore paid.tar --partition 12", NOT_FOUND)
    do(node, "stream restore paid.tar --partition 2")
    assert records(node, "paid") == before


def test_an_interrupted_restore_continues_only_with_its_own_file(node: Node) -> None:
    fill(node, "cut", 4)
    before = do(node, "stream export cut --all-partitions")
    do(node, "stream backup cut cut.tar --all-partitions")
    do(node, "pub cut._p3 later")
    do(node, "stream backup cut later.tar --all-partitions")
    for quota in "--streams 2", "--streams 4 --groups 1":
        do(node, f"quota set small {quota}")
        said = do(node, "-N small stream restore cut.tar", 1)
        assert "QUOTA" in said and "stays closed" in said and "--yes cut -N small" in said, said
        assert ask(node, "-N small stream info cut --partition 0")["spec"]["restoring"] == "true"
    do(node, "quota set small --groups 2")
    do(node, "-N small stream set cut._p3 restoring=false")  # as the last steps do
    assert "not from this backup" in do(node, "-N small stream restore later.tar", CONFLICT)
    do(node, "-N small stream restore cut.tar")
    assert do(node, "-N small stream export cut --all-partitions") == before
    assert ask(node, "-N small group info cut._p2 billing")["floor"] == 2


def test_a_file_with_only_partition_0_says_what_is_missing(node: Node) -> None:
    before = fill(node, "part", 4)
    do(node, "stream backup part part.tar --partition 0")
    do(node, "stream restore part.tar --as torso --all-partitions", NOT_FOUND)
    said = do(node, "stream restore part.tar --as torso", 1)
    assert "3 of its 4 partitions are missing" in said
    do(node, said.rpartition("adminctl ")[2])
    assert records(node, "torso") == [line for line in before if line.startswith("0 ")]


def test_an_import_keeps_the_partitions_of_an_export(node: Node) -> None:
    before = fill(node, "lines", 4)
    do(node, "stream export lines lines.jsonl --all-partitions")
    do(node, "stream ensure copied --partitions 4")
    lines = (node.dir / "lines.jsonl").read_text().splitlines(keepends=True)
    said = do(node, "stream import copied --all-partitions", USAGE, "".join(lines[:60]) + "cut\n")
    assert "--all-partitions --skip 60 copied -" in said and "unknown field" not in said
    do(node, "stream import copied lines.jsonl --all-partitions", CONFLICT)
    do(node, "stream import copied lines.jsonl --all-partitions --skip 60")
    assert records(node, "copied") == before
    do(node, "stream ensure fewer --partitions 2")
    assert "fewer partitions" in do(node, "stream import fewer lines.jsonl --all-partitions")
    assert len(records(node, "fewer")) == 100


def test_the_store_gives_a_deleted_topic_back_by_one_id(_: Node) -> None:
    with Node() as lost, Node() as new:
        (lost.dir / "store").mkdir()
        do(lost, f"store set dir:{lost.dir}/store")
        (new.dir / "key").write_text(lost.adminctl("store", "key"))
        before = fill(lost, "gone", 4)
        first = ask(lost, "stream info gone")["stream_id"]
        do(lost, "store ship --wait")
        do(lost, "stream delete gone --all-partitions --yes gone")
        do(lost, "store ship --wait")
        do(lost, "down")
        do(new, f"restore --from dir:{lost.dir}/store --key key --id {first}")
        assert records(new, "gone") == before and len(offsets(new, "gone")) == 2


def test_an_exported_plan_changes_nothing_and_makes_the_same_elsewhere(node: Node) -> None:
    def everything(namespace: str) -> Any:
        at = f"-N {namespace}"
        things = [f"stream info {each['name']}" for each in ask(node, f"{at} stream ls --all")]
        groups = ask(node, f"{at} group ls --all")
        things += ["group info {stream} {group}".format(**each) for each in groups]
        return {thing: ask(node, f"{at} {thing} --partition 0")["spec"] for thing in things}

    for line in (
        "stream ensure t --partitions 3 --max-age 1001ms -s gateway=kafka.config.segment.ms=7",
        "stream set t --partition 2 max_age=0",
        "group ensure t all --all-partitions --max-in-flight 5 --backoff 0,1500ms,1h",
        "group set t all --partition 1 --max-in-flight 9",
        "group ensure t some --partition 2 --from latest --dlq dead --filter 'a.#,b'",
        "stream ensure kv --table --tombstone-age 0 --max-bytes 5000B --labels 'a=\"\\\nb=“ü”'",
        "stream ensure s --dedup required --description '@include # /* \t' --delete-grace 0",
        "es ensure ticks --max-topics 7",
        f"push ensure s hook --url http://{node.address('nats')}/",
    ):
        do(node, f"-N here {line}")
    plan = node.adminctl("-N", "here", "stream", "plan")
    assert "whsec_" not in plan and "t._p1" not in plan and "max_holes" not in plan
    for namespace, action in ("here", "unchanged"), ("there", "created"), ("there", "unchanged"):
        steps = json.loads(do(node, f"-N {namespace} stream ensure -f - -o json", stdin=plan))
        assert {step["action"] for step in steps} == {action}
    assert everything("there") == everything("here")
    assert node.adminctl("-N", "there", "stream", "plan") == plan
    do(node, "-N here stream plan missing", NOT_FOUND)
    entry = 'streams = ({ name = "t"; %s groups = ({ name = "new"; }); });'
    do(node, "-N there stream ensure -f -", stdin=entry % "")
    assert sum(each["group"] == "new" for each in ask(node, "-N there group ls --all")) == 3
    do(node, "-N there stream ensure -f -", stdin=entry % "version = 2; partitions = 4;")
    assert sum(each["group"] == "new" for each in ask(node, "-N there group ls --all")) == 4


def test_settings_that_would_do_something_else_are_refused(node: Node) -> None:
    for line, remedy in (
        ("stream ensure q --retention acked", ""),
        ("stream set q --max-records 100 --allow-data-loss", "refuse_when_full"),
        ("stream set q --max-records 100 --refuse-when-full --allow-data-loss", ""),
        ("stream ensure r --retention interest --max-age 1d", "retention_force"),
        ("group ensure q a", ""),
        ("group ensure q b --filter 'us.*,eu.>'", "write 'eu.*.#' for 'eu.>'"),
        ("group set q a filter=us.>", "write 'us.*.#'"),
        ("read q --filter '>'", "write '*.#'"),
        ("group set q a --ack-wait 30", "has no unit"),
        ("group set q a backoff=1s,5", "has no unit"),
        ("group set q a ack_wait_ms=30 filter=eu.#", ""),
        ("group set q a --dlq-max-failed 3", "dlq.stream"),
    ):
        said = do(node, line, USAGE if remedy else 0)
        assert remedy in said and ("adminctl:" in said) == bool(remedy), (line, said)
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    run(node.program, "stream", "ensure", "short", "-s", address, "-s", "description=a:1")
    assert spec(node, "short")["description"] == "a:1"


def test_keys_obeys_the_newest_record_of_all_partitions(node: Node) -> None:
    do(node, "stream ensure moved --partitions 2")
    for partition, line in (
        (0, "gone:old"),
        (1, "gone:"),
        (1, "back:"),
        (0, "back:new"),
        (0, "changed:old"),
        (1, "changed:new"),
    ):
        kcat(node, "-P", "-t", "moved", "-p", str(partition), "-K:", "-Z", stdin=f"{line}\n")
    listed = [json.loads(line) for line in do(node, "keys moved -o json").splitlines()]
    assert [(it["key"], it["payload"]) for it in listed] == [("back", "new"), ("changed", "new")]


if __name__ == "__main__":
    main(globals())
