"""Timers, priorities and rates as users type them: in adminctl, in plans, and over HTTP."""

import http.client
import json
import shlex
import socket
import subprocess
from contextlib import closing
from typing import Any

from gateway_node import PATIENCE, Node, main, wait_for
from terminal import in_terminal

NIGHTLY = "--timer nightly --cron '30 2 * * *' --zone Europe/Berlin --at 2060-03-27"
NIGHTS = ["2060-03-27T01:30:00.000Z", "2060-03-28T01:00:00.000Z", "2060-03-29T00:30:00.000Z"]


def ctl(node: Node, line: str, code: int = 0, stdin: str = "") -> str:
    """Run adminctl, which must end with this code. Return all that it prints."""
    done = subprocess.run(node.command(*shlex.split(line)), input=stdin, text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PATIENCE)
    assert done.returncode == code, f"{line}: {done.returncode}\n{done.stdout}"
    return done.stdout


def data(node: Node, line: str, stdin: str = "") -> Any:
    return json.loads(node.adminctl(*shlex.split(line), "-o", "json", stdin=stdin))


def shows(node: Node, line: str, *texts: str) -> None:
    done = in_terminal(node.command(*shlex.split(line)))
    assert done.code == 0 and all(text in done.text for text in texts), done


def shows_soon(node: Node, line: str, text: str) -> None:
    """The state of timers is left out while their table is slow to answer."""
    wait_for(lambda: text in in_terminal(node.command(*shlex.split(line))).text)


def web(node: Node, line: str, body: bytes = b"", status: int = 200, **headers: str) -> Any:
    """`line` is a method and a path below /v1/streams. After="1s" stands for Railgun-After."""
    method, path = line.split()
    named = {name.replace("_", "-") if "_" in name else f"Railgun-{name}": value
             for name, value in headers.items()}
    port = int((node.dir / "run/frontd-0.port").read_text())
    with closing(http.client.HTTPConnection("127.0.0.1", port, PATIENCE)) as link:
        link.request(method, f"/v1/streams/{path}", body, named)
        answer = link.getresponse()
        text = answer.read()
    assert answer.status == status, (line, headers, text)
    return json.loads(text)


def test_a_timer_is_set_moved_shown_and_cancelled(node: Node) -> None:
    ctl(node, "stream ensure jobs --timers")
    shows(node, "pub jobs old --after 30d --timer cart.7", "'cart.7'", "created, due 2")
    moved = data(node, "pub jobs new --timer cart.7 --at '2060-05-17 09:30' --zone Asia/Tokyo")
    assert (moved["result"], moved["due"]) == ("moved", "2060-05-17T00:30:00.000Z"), moved
    earlier = data(node, "pub jobs --after 1d", "x\n")["name"]
    assert "spares timers" in ctl(node, "stream purge jobs --yes jobs")
    assert [each["name"] for each in data(node, "timer ls jobs")] == [earlier, "cart.7"]
    assert data(node, "timer info jobs cart.7")["payload"] == "new"
    wait_for(lambda: data(node, "stream info jobs")["timers"].get("waiting") == 2)
    shows_soon(node, "stream info jobs", "2 waiting")
    shows_soon(node, "stream ls --prefix jobs", "timers, 2 waiting")
    assert ctl(node, "completion words -- timer cancel jobs cart") == "cart.7\n"
    assert data(node, "timer cancel jobs cart.7")["result"] == "cancelled"
    ctl(node, "timer info jobs cart.7", 3)
    assert "timer ls jobs" in ctl(node, "timer cancel jobs never", 3)


def test_a_run_has_all_of_its_record_and_an_id_sets_it_once(node: Node) -> None:
    ctl(node, "stream ensure runs --timers")
    line = "pub runs x --after 1ms --id once -k ann -H a=b --priority 3"
    name = data(node, line)["name"]
    run = data(node, "consume runs -g g -n 1")
    headers = {each["name"]: each["value"] for each in run["headers"]}
    assert (run["payload"], run["key"], run["priority"]) == ("x", "ann", 3), run
    assert (headers["a"], headers["railgun-timer"]) == ("b", name)
    ctl(node, f"timer cancel runs {name}", 3)
    assert data(node, line)["result"] == "duplicate"
    ctl(node, "pub runs last --after 1ms")
    assert data(node, "consume runs -g g -n 1")["payload"] == "last"


def test_a_repeated_id_tells_whether_its_timer_still_waits(node: Node) -> None:
    ctl(node, "stream ensure again --timers")
    for name, time in ("a", "--after 1d"), ("b", "--every 1d"):
        line = f"pub again x {time} --timer {name} --id {name}"
        assert [data(node, line)["result"] for _ in range(2)] == ["created", "unchanged"]
        ctl(node, f"timer cancel again {name}")
        assert data(node, line)["due"] is None
        shows(node, line, ": duplicate", "sets no timer")


def test_a_schedule_without_a_zone_is_one_in_utc(node: Node) -> None:
    ctl(node, "stream ensure utc --timers")
    line = "pub utc x --timer t --cron @yearly"
    zones = "", "--zone UTC", "--zone Etc/UTC", "", "--zone Asia/Tokyo"
    results = [data(node, f"{line} {zone}")["result"] for zone in zones]
    assert results == ["created", "unchanged", "unchanged", "unchanged", "moved"]


def test_a_schedule_tells_its_next_three_runs(node: Node) -> None:
    ctl(node, "stream ensure nights --timers")
    shows(node, f"pub nights x {NIGHTLY}", "27T02:30:00+01:00", "28T03:00:00+02", "29T02:30:00+02")
    again = data(node, f"pub nights x {NIGHTLY}")
    assert again["result"] == "unchanged" and [run["due"] for run in again["next_runs"]] == NIGHTS
    first, second, _ = data(node, "pub nights x --every 36h --timer often")["next_runs"]
    assert second["due_us"] - first["due_us"] == 36 * 3600 * 10**6
    shows(node, "timer ls nights", "30 2 * * * in Europe/Berlin", "every 36 h")


def test_mistakes_are_explained_and_store_nothing(node: Node) -> None:
    ctl(node, "stream ensure plain")
    ctl(node, "stream ensure wrong --timers")
    for words, text in {
        "plain x --after 1d": "--timers",
        "wrong._timers x": "adminctl pub wrong TEXT --after",
        "wrong._timers x --after 1d": "name its stream, wrong",
        "wrong x --after 30": "has no unit",
        "wrong x --at '2060-01-01 10:00'": "zone",
        "wrong x --timer t": "needs one of",
        "wrong x --every 1h": "--timer NAME",
        "wrong x --timer t --cron '0 25 * * *'": "hour",
        "wrong x --timer t --cron @daily --zone Mars/Base": "Mars/Base",
        "wrong x --after 1d --once": "--once",
        "wrong x --priority 256": "0 to 255",
    }.items():
        done = in_terminal(node.command("pub", *shlex.split(words)))
        assert done.code != 0 and text in done.text, (words, done)
    assert "{n}" in ctl(node, "pub wrong --after 1d --timer t", 2, "a\nb\n")
    assert "empty line" in ctl(node, "pub wrong --after 1d --timer {line}", 2, "\nb\n")
    requests: list[tuple[str, int, dict[str, str]]] = [
        ("PUT wrong/timers/t", 400, {}),
        ("PUT wrong/timers/t", 400, {"At": "2060-01-01"}),
        ("POST wrong/timers", 400, {"Every": "1h"}),
        ("POST wrong/timers", 400, {"After": "1h", "Content_Type": "application/jsonl"}),
        ("POST wrong/timers", 412, {"After": "1h", "Railgun_Expected_Offset": "1"}),
        ("POST wrong/records", 400, {"After": "1h"}),
        ("PUT wrong/keys/k", 400, {"After": "1h"}),
        ("GET wrong/timers?after=xyz", 400, {}),
    ]
    for line, status, headers in requests:
        web(node, line, b"", status, **headers)
    assert data(node, "timer ls wrong") == [] and web(node, "GET wrong")["records"] == 0


def test_many_lines_become_timers_and_are_listed_in_pages(node: Node) -> None:
    ctl(node, "stream ensure many --timers")
    names = sorted(f"n{number}" for number in range(1100))
    for change in "created", "moved":
        assert data(node, "pub many --after 1d --timer {line}", "\n".join(names))[change] == 1100
    assert sorted(each["name"] for each in data(node, "timer ls many")) == names
    assert "more timers wait" in ctl(node, "timer ls many --limit 3")
    found: list[str] = []
    after = ""
    while after is not None:
        page = web(node, f"GET many/timers?limit=400&after={after}")
        found += [each["name"] for each in page["items"]]
        after = page.get("next")
    assert sorted(found) == names


def test_a_topic_has_timers_in_each_partition(node: Node) -> None:
    ctl(node, "stream ensure wide --timers --partitions 3")
    place = data(node, "pub wide x -k ann --all-partitions")["partition"]
    ctl(node, "pub wide x -k ann --after 1d --timer t --all-partitions")
    assert [each["partition"] for each in data(node, "timer ls wide --all-partitions")] == [place]
    assert data(node, "timer info wide t --all-partitions")["payload"] == "x"
    ctl(node, "timer cancel wide t --all-partitions")
    ctl(node, "timer info wide t --all-partitions", 3)


def test_a_partition_without_timers_names_the_command_for_the_whole_topic(node: Node) -> None:
    ctl(node, "stream ensure half --partitions 2")
    web(node, "PUT half._p0?version=2", b'{"timers": true}')
    refusal = web(node, "PUT half._p1/timers/t", b"", 422, After="1d")
    ctl(node, refusal["detail"].split("`")[1].removeprefix("adminctl"))
    web(node, "PUT half._p1/timers/t", After="1d")


def test_a_publish_refuses_http_headers_that_it_cannot_obey(node: Node) -> None:
    ctl(node, "stream ensure old")
    for line in "POST old/records", "PUT old/keys/k", "DELETE old/keys/k":
        assert "timer" in web(node, line, b"", 400, After="1d")["detail"]
        assert "0 to 255" in web(node, line, b"", 400, Priority="1000")["detail"]
    web(node, "POST old/records", b'{"payload": "x"}', 400, Every="1h",
        Content_Type="application/jsonl")
    web(node, "POST old/records", b'{"payload": "x", "after": "1h"}', 400,
        Content_Type="application/jsonl")
    assert web(node, "GET old")["records"] == 0


def test_a_schedule_over_http_may_replace_its_runs(node: Node) -> None:
    ctl(node, "stream ensure chores --timers --table --per-key 0")
    web(node, "PUT chores/timers/sweep", b"x", 400, Every="1s", Replaces="yes")
    web(node, "PUT chores/timers/sweep", b"x", Every="1s", Replaces="true")
    wait_for(lambda: web(node, "GET chores")["next_offset"] > 2)
    web(node, "DELETE chores/timers/sweep")
    assert data(node, "timer revoke chores sweep")["removed"] == 1


def test_a_revoke_fails_while_a_full_stream_holds_the_run_back(node: Node) -> None:
    ctl(node, "stream ensure crowded --timers --max-records 1 --refuse-when-full")
    ctl(node, "pub crowded first")
    ctl(node, "pub crowded x --timer once --key once --after 1ms")
    wait_for(lambda: not data(node, "timer ls crowded"))
    assert "still to be stored" in ctl(node, "timer revoke crowded once", 5)  # CAUSE_RUN_WAITS


def test_an_expired_job_of_a_queue_leaves_no_tombstone_for_its_workers(node: Node) -> None:
    ctl(node, "stream ensure brief --table --per-key 0 --retention acked --retention-force true")
    ctl(node, "put brief sweep x --ttl 1ms")
    wait_for(lambda: web(node, "GET brief")["records"] == 0)
    assert web(node, "GET brief")["next_offset"] == 2


def test_an_ordinary_stream_may_have_the_name_of_a_table(node: Node) -> None:
    for name in "own", "own._timers":
        ctl(node, f"stream ensure {name} --dedup optional")
        ctl(node, f"pub {name} {name}")
    for name, copy in ("own", "copy"), ("own._timers", "copy._timers"):
        ctl(node, f"stream backup {name} {node.dir}/{name}.tar")
        ctl(node, f"stream restore {node.dir}/{name}.tar --as {copy}")
        assert data(node, f"consume {copy} -g g -n 1")["payload"] == name
    assert "own._timers" in ctl(node, "stream plan --prefix own")
    assert "own._timers" in ctl(node, "stream ls")
    ctl(node, "group ensure copy failing --dlq own._timers")
    ctl(node, "stream freeze own._timers")  # so a dead letter stays on its way
    [message] = web(node, "POST copy/groups/failing/fetch?wait=80s&lease=10m")["messages"]
    web(node, "POST copy/groups/failing/nack?reject=true", message["receipt"].encode())
    assert [each["stream"] for each in data(node, "stream freeze own")] == ["own"]
    ctl(node, "stream delete own --now --yes own")
    assert data(node, "read own._timers")["payload"] == "own._timers"


def test_a_commit_over_http_sets_and_cancels_timers(node: Node) -> None:
    def commit(status: int, *timers: object, stream: str = "steps") -> Any:
        outputs = [{"stream": "steps", "records": [{"payload": "now", "key": "n"}]},
                   {"timers": timers, "stream": stream}]
        body = json.dumps({"receipts": [message["receipt"]], "outputs": outputs})
        return web(node, "POST steps/groups/g/commit", body.encode(), status)

    for words in "steps --timers --table", "fake._timers":
        ctl(node, f"stream ensure {words}")
    ctl(node, "pub steps x -k k --after 1d --timer old")
    ctl(node, "pub steps first -k k")
    [message] = web(node, "POST steps/groups/g/fetch?wait=80s&lease=10m")["messages"]
    record: Any = {"payload": "later", "key": "k", "priority": 2, "ttl_ms": 9}
    wrong = [{"name": "n"}, {"after": "5"}, {"every": "1h"}, {"cancel": "old"}, {"typo": "x"}]
    for members in wrong:
        commit(400, {"record": record, **members})
    commit(400, {"after": "1h"})
    commit(400, {"cancel": "old"}, stream="fake")
    refusal = commit(400, {"cancel": "old"}, {"record": record, "name": "n", "cron": "soon"})
    assert (refusal["output"], refusal["record"]) == (1, 1), refusal
    commit(200, {"cancel": "old"}, {"record": record, "name": "new", "after": "1d"})
    assert [each["name"] for each in data(node, "timer ls steps")] == ["new"]
    assert record.items() <= data(node, "timer info steps new").items()
    assert web(node, "GET steps")["next_offset"] == 3


def test_http_sets_gets_and_cancels_timers(node: Node) -> None:
    web(node, "PUT web", b'{"timers": true}', 201)
    timer = "web/timers/a%2Fb"
    assert web(node, f"PUT {timer}", After="1d")["result"] == "created"
    moved = web(node, f"PUT {timer}?key=k", b"\xff", Cron="30 2 * * *", Zone="Europe/Berlin",
                At="2060-03-27", Priority="2")
    assert moved["result"] == "moved" and [run["due"] for run in moved["next_runs"]] == NIGHTS
    got = web(node, f"GET {timer}")
    assert got == data(node, "timer info web a/b")
    assert (got["payload_base64"], got["key"], got["priority"]) == ("/w==", "k", 2), got
    assert web(node, f"DELETE {timer}")["result"] == "cancelled"
    web(node, f"GET {timer}", status=404)
    first = web(node, "POST web/timers", b"soon", After="1ms", Idempotency_Key="i")
    assert web(node, "GET web/records?wait=80s")["payload"] == "soon"
    again = web(node, "POST web/timers", b"soon", After="1ms", Idempotency_Key="i")
    assert (again["name"], again["result"]) == (first["name"], "duplicate")


def test_every_way_to_publish_gives_a_priority(node: Node) -> None:
    ctl(node, "stream ensure work")
    web(node, "PUT work/groups/g", b'{"priorities": "strict"}', 201)
    wrong = '{"payload": "0", "priority": "high"}\n'
    assert "'priority' would be lost" in ctl(node, "stream import work", 2, wrong)
    ctl(node, "stream import work", 0, '{"payload": "0"}\n{"priority": 1, "payload": "1"}\n')
    ctl(node, "pub work 2 --priority 2")
    web(node, "POST work/records", b"3", Priority="3")
    web(node, "POST work/records", b'{"payload": "4"}\n{"payload": "5", "priority": 5}',
        Priority="4", Content_Type="application/jsonl")
    assert node.adminctl("consume", "work", "-g", "g", "-n", "6", "-f", "%p") == "543210"


def test_priorities_and_rates_are_typed_shown_and_exported(node: Node) -> None:
    ctl(node, "stream ensure plan --timers")
    ctl(node, "group ensure plan g --priorities 1,3,9 --rate 100/m")
    shows(node, "group info plan g", "1,3,9", "100/m")
    with socket.create_server(("127.0.0.1", 0)) as receiver:
        url = f"http://127.0.0.1:{receiver.getsockname()[1]}/"
        ctl(node, f"push ensure plan p --url {url} --rate 5/10s")
        assert data(node, "push info plan p")["rate"] == "5/10s"
        ctl(node, "push delete plan p --yes p")
    plan = node.adminctl("stream", "plan", "--prefix", "plan")
    assert 'rate = "100/m"' in plan and 'priorities = "1,3,9"' in plan and "._timers" not in plan
    ctl(node, "-N other stream ensure -f -", 0, plan)
    assert node.adminctl("-N", "other", "stream", "plan") == plan
    ctl(node, "group set plan g --priorities strict --rate 10/s")
    shows(node, "group info plan g", "strict", "10/s")
    assert web(node, "PUT plan/groups/g", b'{"rate": 10}')["result"] == "unchanged"
    ctl(node, "group set plan g --rate 0")
    assert "rate" not in data(node, "group info plan g")["spec"]
    for wrong in "rate=10/", "rate=10/5", "rate=1/0s", "rate=/s", "priorities=5", "priorities=1,":
        ctl(node, f"group set plan g {wrong}", 2)


if __name__ == "__main__":
    main(globals())
