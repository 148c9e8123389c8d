"""What `stream erase`, `erasure status` and their requests remove, show, refuse and log."""

import json
import signal
import subprocess
import tarfile
from typing import Any

from gateway_node import HERE, Node, main, wait_for
from nats_link import Link as NatsLink
from rights_native import ERRORS, Link, decode
from timer_commands_test import ctl, data, web
from whole_topic_test import Consumer

SECRET = "ann@example.com"


def erase(node: Node, stream: str, options: str = "", stdin: str = "") -> Any:
    return data(node, f"stream erase {stream} --yes {stream} {options}", stdin)


def publish(node: Node, stream: str, *keys: str) -> None:
    """Each record has its key as its payload."""
    link = Link(node, "")
    for first in range(0, len(keys), 1000):
        records = [{"key": key, "payload": key} for key in keys[first : first + 1000]]
        answer = link.ask("publish", {"stream": stream, "batch": {"records": records}})
        assert "publish_ok" in answer, answer


def payloads(node: Node, stream: str) -> list[str]:
    lines = node.adminctl("read", stream, "-o", "json").splitlines()
    return [json.loads(line)["payload"] for line in lines]


def timers(node: Node, stream: str) -> list[str]:
    return sorted(timer["name"] for timer in data(node, f"timer ls {stream} --limit 10000"))


def logs(node: Node) -> str:
    return "".join(file.read_text(errors="replace") for file in (node.dir / "log").glob("*.log"))


def test_each_choice_removes_its_records_and_gets_a_higher_number(node: Node) -> None:
    ctl(node, "stream ensure a")
    publish(node, "a", "x", "y", "x", "eu.1", "eu.2", "us.1", "z")
    numbers = []
    for options, removed, left in (
        ("--key x", 2, ["y", "eu.1", "eu.2", "us.1", "z"]),
        ("--filter 'eu.*'", 2, ["y", "us.1", "z"]),
        ("--offsets 6", 1, ["y", "z"]),
        ("", 0, ["y", "z"]),
        ("--all", 2, []),
    ):
        result = erase(node, "a", options)
        assert (result["removed"], payloads(node, "a")) == (removed, left), (options, result)
        numbers.append(result["erasure"])
    assert numbers == sorted(set(numbers))
    assert data(node, "erasure status")["newest"] == numbers[-1]
    assert data(node, "stream info a")["version"] == 1


def test_wrong_choices_remove_nothing(node: Node) -> None:
    ctl(node, "stream ensure b")
    publish(node, "b", "x")
    for options in "--key x --all", "--key ''", "--offsets 0", "--keys-from -":
        ctl(node, f"stream erase b --yes b {options}", 2)
    ctl(node, "stream erase b --key x", 2)
    ctl(node, "stream erase missing --yes missing", 3)
    link = Link(node, "")
    wrongs: list[dict[str, Any]] = [
        {"filter": ""}, {"keys": [""]}, {"keys": "x", "all": 1}, {"all": 1, "resume": "x"}]
    for wrong in wrongs:
        error = decode("Error", link.ask("erase", {"stream": "b", **wrong})["error"])
        assert ERRORS[error["code"]] == "BAD_REQUEST", wrong
    assert payloads(node, "b") == ["x"]


def test_many_keys_match_only_themselves(node: Node) -> None:
    ctl(node, "stream ensure many")
    odd = ["k.*", "#", "a,b", "c d"]
    others = ["k.1", "a", "b", "c", *(f"kept-{i}" for i in range(5000))]
    chosen = [*odd, *(f"gone-{i}" for i in range(5000))]
    publish(node, "many", *chosen, *others)
    assert erase(node, "many", "--keys-from -", "\r\n".join(chosen))["removed"] == len(chosen)
    assert payloads(node, "many") == others


def test_a_file_of_keys_is_obeyed_or_refused_with_its_line(node: Node) -> None:
    ctl(node, "stream ensure listed")
    publish(node, "listed", "ann", "bob", " c")
    file = node.dir / "keys.txt"
    for content, said in (
        ("ann\r\n".encode("utf-16"), "line 1: not UTF-8"),
        ("ann\n".encode("utf-16-le"), "line 1: not UTF-8"),
        (b"ann\nb\xf6b\n", "line 2: not UTF-8"),
        ("\ufeffann\n\ufeffbob\n".encode(), "line 2: it has a byte order mark"),
        (b"ann\n\nbob \r\n", "line 3: it begins or ends with a blank"),
        (b'"ann"\n', "line 1: it is in quotes"),
        (b"ann\rbob\n", "line 1: it has a carriage return"),
    ):
        file.write_bytes(content)
        refusal = ctl(node, f"stream erase listed --yes listed --keys-from {file}", 2)
        assert said in refusal and "--key" in refusal, refusal
    file.write_bytes("\ufeffann\rbob\r".encode())
    assert erase(node, "listed", f"--keys-from {file}")["removed"] == 2
    assert erase(node, "listed", "--key ' c'")["removed"] == 1


def test_keys_that_match_nothing_get_a_note(node: Node) -> None:
    ctl(node, "stream ensure KV_people")
    publish(node, "KV_people", "$KV.people.ann")
    said = ctl(node, "stream erase KV_people --yes KV_people --key ann")
    assert "no record matches" in said and "'$KV.people.KEY'" in said, said
    said = ctl(node, "stream erase KV_people --yes KV_people --key $KV.people.ann")
    assert "no record" not in said, said


def test_timers_go_by_their_name_and_by_the_key_of_their_runs(node: Node) -> None:
    ctl(node, "stream ensure jobs --timers")
    for options in "--timer ann", "--timer t1 --key ann", "--timer t2 --key bob", "--timer t3":
        ctl(node, f"pub jobs x --after 30d {options}")
    assert erase(node, "jobs", "--key ann")["removed"] == 2
    assert timers(node, "jobs") == ["t2", "t3"]
    assert erase(node, "jobs", "--filter 'bob'")["removed"] == 1
    assert erase(node, "jobs", "--all")["removed"] == 1
    assert timers(node, "jobs") == []


def test_dead_letters_go_even_if_their_group_is_deleted(node: Node) -> None:
    ctl(node, "stream ensure work")
    publish(node, "work", "ann", "bob")
    for group in "old", "new":
        ctl(node, f"group ensure work {group} --dlq work-dead")
        ctl(node, f"consume work --group {group} --reject --idle 300ms")
    wait_for(lambda: len(payloads(node, "work-dead")) == 4)
    ctl(node, "group delete work old --yes old")
    assert erase(node, "work", "--key ann")["removed"] == 1
    assert payloads(node, "work-dead") == ["bob", "bob"]
    assert [letter["offset"] for letter in data(node, "dlq ls work new")] == [2]
    erase(node, "work", "--all")
    assert (payloads(node, "work-dead"), data(node, "dlq ls work new")) == ([], [])


def reject_all(node: Node, stream: str, dlq: str, count: int) -> None:
    """Group "g" adds `count` dead letters."""
    ctl(node, f"group ensure {stream} g --dlq {dlq}")
    count_before = len(payloads(node, dlq))
    ctl(node, f"consume {stream} --group g --reject --count {count}")
    wait_for(lambda: len(payloads(node, dlq)) == count_before + count)


def test_dead_letters_go_from_a_stream_that_no_group_names_any_more(node: Node) -> None:
    for stream, change in (("lone", "group delete lone g --yes g"),
                           ("moved", "group set moved g dlq.stream=moved-new")):
        dlq = f"{stream}-dead"
        for name in stream, f"{stream}-other":
            ctl(node, f"stream ensure {name}")
            publish(node, name, "ann", "bob", "cy")
            reject_all(node, name, dlq, 3)
        ctl(node, change)
        ctl(node, f"stream remove {stream} --yes {stream} --key ann")
        erase(node, stream, "--offsets 2")
        assert payloads(node, dlq) == ["cy", "ann", "bob", "cy"]
        erase(node, stream, "--key cy")
        assert payloads(node, dlq) == ["ann", "bob", "cy"]


def test_dead_letters_from_before_a_restore_go_although_no_group_lists_them(node: Node) -> None:
    for stream in "saved", "saved-other":
        ctl(node, f"stream ensure {stream}")
        publish(node, stream, "ann", "bob", "cy")
        reject_all(node, stream, "saved-dead", 3)
    ctl(node, "dlq drop saved g 1-3")
    ctl(node, f"stream backup saved {node.dir}/saved.tar")
    ctl(node, "stream delete saved --yes saved")
    ctl(node, f"stream restore {node.dir}/saved.tar")
    erase(node, "saved", "--key ann")
    assert payloads(node, "saved-dead") == ["bob", "cy", "ann", "bob", "cy"]
    ctl(node, "group delete saved g --yes g")
    erase(node, "saved", "--offsets 2")
    assert payloads(node, "saved-dead") == ["cy", "ann", "bob", "cy"]


def test_the_bytes_of_a_deleted_groups_dead_letters_are_destroyed(node: Node) -> None:
    mark = "q7Zx0vKp3mWc9RtY"
    ctl(node, "stream ensure marked")
    ctl(node, f"pub marked {mark} --key ann")
    reject_all(node, "marked", "marked-dead", 1)
    ctl(node, "group delete marked g --yes g")
    erase(node, "marked", "--key ann --wait")
    search = ["grep", "-rlaF", "-D", "skip", mark, str(node.dir)]
    assert subprocess.run(search, capture_output=True, check=False).stdout == b""


def test_many_timers_and_dead_letters_take_several_pages(node: Node) -> None:
    ctl(node, "stream ensure paged --timers")
    ctl(node, "group ensure paged g --dlq paged-dead")
    publish(node, "paged", *["ann"] * 12000, "bob")
    ctl(node, "consume paged --group g --reject --count 12001 --idle 2s")
    wait_for(lambda: data(node, "stream info paged-dead")["records"] == 12001)
    link = Link(node, "")
    for first in range(0, 9000, 1000):
        records = [{"key": f"t{i}", "timer": {"after_ms": 10**9, "key": "ann" if i % 2 else "bob"}}
                   for i in range(first, first + 1000)]
        request = {"stream": "paged", "op": "SET", "batch": {"records": records}}
        assert "timers_ok" in link.ask("timers", request)
    result = erase(node, "paged", "--key ann")
    assert result["removed"] == 12000 + 4500, result
    assert payloads(node, "paged") == payloads(node, "paged-dead") == ["bob"]
    assert timers(node, "paged") == sorted(f"t{i}" for i in range(0, 9000, 2))
    assert [letter["offset"] for letter in data(node, "dlq ls paged g")] == [12001]


def test_a_key_is_erased_in_all_partitions(node: Node) -> None:
    ctl(node, "stream ensure topic --partitions 3")
    for partition in range(3):
        publish(node, f"topic._p{partition}", "ann", "bob")
    assert erase(node, "topic", "--key ann")["removed"] == 3
    assert erase(node, "topic", "--key bob --partition 0")["removed"] == 1
    ctl(node, "stream erase topic --yes topic --all", 2)
    ctl(node, "stream erase topic --yes topic --offsets 2", 2)
    assert payloads(node, "topic") == ["bob", "bob"]


def test_a_seal_refuses_all_but_the_erasure_of_removed_records(node: Node) -> None:
    nats = NatsLink(node.address("nats"))
    nats.add_stream("SEALED", "sealed.>", deny_delete=True)
    nats.request("sealed.a", "x")
    for options in "--key sealed.a", "--offsets 1", "--all":
        assert "deny_delete" in ctl(node, f"stream erase SEALED --yes SEALED {options}", 6)
    assert erase(node, "SEALED")["removed"] == 0


def test_the_audit_log_has_the_count_and_the_number_but_no_log_has_the_key(node: Node) -> None:
    ctl(node, "stream ensure audited --timers")
    publish(node, "audited", SECRET, SECRET)
    number = erase(node, "audited", f"--key {SECRET}")["erasure"]
    ctl(node, f"stream remove audited --yes audited --key {SECRET}")
    ctl(node, f"stream erase missing --yes missing --filter {SECRET}", 3)
    wait_for(lambda: f'detail="erase audited" removed=2 erasure={number}' in logs(node))
    assert logs(node).count('detail="erase audited"') == 1
    assert SECRET not in logs(node)


def test_the_command_waits_until_the_erasure_is_done(node: Node) -> None:
    ctl(node, "stream ensure awaited")
    publish(node, "awaited", "x")
    result = erase(node, "awaited", "--key x --wait")
    assert result["is_done"], result
    number = result["erasure"]
    assert data(node, "erasure status awaited --wait") == {
        "state": "done", "newest": number, "done": number, "due": None, "left": []}


def test_runs_that_wait_for_a_full_stream_are_erased_when_it_has_taken_them(node: Node) -> None:
    """It provokes CAUSE_OUTPUTS_WAIT."""
    ctl(node, "stream ensure full --timers --max-records 1 --refuse-when-full")
    publish(node, "full", "ann")
    ctl(node, "pub full x --after 1ms --key ann")
    wait_for(lambda: timers(node, "full") == [])
    link, request = Link(node, ""), {"stream": "full", "keys": "bob"}
    while "erase_ok" in (answer := link.ask("erase", request)):
        request["resume"] = decode("EraseOk", answer["erase_ok"])["resume"]
    error = decode("Error", answer["error"])
    assert b"wait for this stream" in error["detail"], error
    assert erase(node, "full", "--key ann")["removed"] == 2
    assert payloads(node, "full") == []


def test_an_erasure_by_key_is_refused_while_outputs_wait_for_the_stream(node: Node) -> None:
    ctl(node, "stream ensure source")
    ctl(node, "stream ensure target --dedup optional --dedup-max-ids 1000 --dedup-shrink false")
    publish(node, "source", "ann")
    link = Link(node, "")
    records = [{"id": str(number), "key": "old"} for number in range(1000)]
    assert "publish_ok" in link.ask("publish", {"stream": "target", "batch": {"records": records}})
    consumer = Consumer(node, "source", "g", transactional=True)
    consumer.grant(1)
    consumer.take(1)
    output = {"stream": "target", "batch": {"records": {"id": "new", "key": "ann"}}}
    consumer.link.send("txn", {"ranges": {"first": 1, "last": 1}, "outputs": output}, 1, 99)
    wait_for(lambda: "DEDUP_FULL" in ctl(node, "stream info source"))
    newest = data(node, "erasure status")["newest"]  # raftd then has fresh reports
    error = decode("Error", link.ask("erase", {"stream": "target", "keys": "ann"})["error"])
    assert ERRORS[error["code"]] == "TIMEOUT" and b"wait for this stream" in error["detail"], error
    wait_for(lambda: data(node, "erasure status")["newest"] > newest)
    assert erase(node, "target", "--offsets 1")["removed"] == 1
    ctl(node, "stream set target dedup.max_ids=2000")
    assert erase(node, "target", "--key ann")["removed"] == 1


def test_http_and_jetstream_begin_erasures(node: Node) -> None:
    nats = NatsLink(node.address("nats"))
    nats.add_stream("WEB", "web.>")
    for subject in "abc":
        nats.request(f"web.{subject}", subject)
    web(node, "DELETE WEB/records?key=web.a&erase=true&keep=1", status=400)
    refusal = web(node, "DELETE WEB/records?key=web.a&key=web.b&erase=true", status=400)
    assert "key may be given only once" in refusal["detail"], refusal
    result = web(node, "DELETE WEB/records?key=web.a&erase=true")
    assert result == {"removed": 1, "erasure": web(node, "GET WEB/erasures")["newest"]}
    assert '"success":true' in nats.api("STREAM.MSG.DELETE.WEB", {"seq": 2, "no_erase": True})
    assert web(node, "GET WEB/erasures")["newest"] == result["erasure"]
    assert '"success":true' in nats.api("STREAM.MSG.DELETE.WEB", {"seq": 3})
    assert web(node, "GET WEB/erasures")["newest"] > result["erasure"]


def test_a_topic_is_shredded_without_a_store_and_with_its_dead_letters(node: Node) -> None:
    ctl(node, "stream ensure shredded --partitions 3")
    ctl(node, "group ensure shredded g --dlq shredded-dead")
    publish(node, "shredded._p1", "ann")
    ctl(node, "consume shredded --group g --reject --idle 300ms")
    wait_for(lambda: payloads(node, "shredded-dead") == ["ann"])
    assert data(node, "stream delete shredded --shred --all-partitions --yes shredded")["shredded"]
    assert data(node, "erasure status")["state"] == "done"
    assert payloads(node, "shredded-dead") == []
    ctl(node, "stream undelete shredded", 3)


def test_a_stream_that_refuses_an_erasure_is_shredded_with_its_dead_letters(node: Node) -> None:
    nats = NatsLink(node.address("nats"))
    ctl(node, "stream ensure bystander")
    publish(node, "bystander", "bob")
    reject_all(node, "bystander", "shared-dead", 1)
    for stream, code in ("DELETED", 0), ("NO_DELETE", 0), ("NO_PURGE", 5), ("FROZEN", 5):
        nats.add_stream(stream, f"{stream}.>", deny_delete=stream == "NO_DELETE",
                        deny_purge=stream == "NO_PURGE")
        nats.request(f"{stream}.ann", "ann")
        reject_all(node, stream, "shared-dead", 1)
        if stream == "DELETED":
            ctl(node, "stream delete DELETED --yes DELETED")
        if stream == "FROZEN":
            ctl(node, "stream freeze FROZEN")
        said = ctl(node, f"stream delete {stream} --shred --yes {stream}", code)
        assert ("mirror's site" in said) == (stream != "NO_DELETE"), said
        assert payloads(node, "shared-dead") == ["bob"], stream


def test_a_node_that_is_down_makes_an_erasure_overdue_until_it_returns(_: Node) -> None:
    with Node("--cluster-port", "25300") as first:
        token = first.adminctl("cluster", "token").strip()
        with Node("--cluster-port", "25400", "--join", token) as second:
            ctl(first, "cluster status --wait")
            ctl(first, "stream ensure s --replicas 1")
            ctl(first, "stream ensure gone --replicas 1")
            ctl(first, "stream move s --to 1")
            ctl(first, "stream move gone --to 1")
            ctl(first, "cluster set erase_within=1s")
            second.signal_all(signal.SIGKILL)
            said = ctl(first, "stream erase s --wait --timeout 5s --yes s", 5)
            assert "node 2 (does not answer)" in said, said
            state = data(first, "erasure status")
            assert state["state"] == "overdue", state
            assert (2, "node") in [(rest["node"], rest["place"]) for rest in state["left"]]
            status = first.command("cluster", "status")
            wait_for(lambda: b"an erasure is overdue on node 2"
                     in subprocess.run(status, capture_output=True, check=False).stdout)
            assert first.metric("erasure_overdue", "raftd-0") == 1
            assert first.metric("erasure_age_seconds", "raftd-0") > 0
            said = ctl(first, "stream delete gone --shred --yes gone", 5)
            assert "node 2 (does not answer)" in said and "erasure status --wait" in said, said
            ctl(first, "stream info gone", 3)
            with subprocess.Popen(first.command("erasure", "status", "--wait"), text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as waiting:
                assert waiting.stdout is not None and "left: " in waiting.stdout.readline()
                second.up()
                said = waiting.communicate()[0]
            assert waiting.returncode == 0 and "done" in said, said
            assert first.metric("erasure_overdue", "raftd-0") == 0
            assert first.metric("erasure_age_seconds", "raftd-0") == 0


def test_level_6_refuses_an_erasure_before_it_removes_anything(_: Node) -> None:
    old = Node()
    with tarfile.open(HERE / "../compat/80771a3/data.tar.xz") as archive:
        archive.extractall(old.dir)
    with old as node:
        nats = NatsLink(node.address("nats"))
        nats.add_stream("OLD", "old.>")
        nats.request("old.a", "a")
        for line in "stream erase OLD --all --yes OLD", "cluster set erase_within=1h":
            assert "adminctl cluster upgrade" in ctl(node, line, 1)
        assert "no store is set" in ctl(node, "stream delete OLD --shred --yes OLD", 3)
        assert payloads(node, "OLD") == ["a"]
        assert '"success":true' in nats.api("STREAM.MSG.DELETE.OLD", {"seq": 1})


if __name__ == "__main__":
    main(globals())
