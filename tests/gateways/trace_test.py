"""adminctl trace and GET /v1/trace find a message of any protocol, and say what became of it."""

import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from amqp_wire import Wire, message
from confluent_kafka import Consumer, Producer  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, run, wait_for
from kafka_share_client import REJECT, Worker, configure
from kafka_wire_test import Client
from nats_test import Raw
from pika import spec  # type: ignore[import]

TRACE_ID = "4bf92f3577b34da6a3ce929d0e0e4736"
TRACEPARENT = f"00-{TRACE_ID}-00f067aa0ba902b7-01"


def attempt(node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    command = node.command(*words)
    return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)


@contextmanager
def consumer(node: Node, stream: str, group: str, *options: str) -> Iterator[None]:
    command = node.command("consume", stream, "-g", group, *options)
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            while process.poll() is None:  # the second signal also ends a running command
                process.terminate()
                time.sleep(0.05)


def trace(node: Node, *words: str) -> list[Any]:
    done = attempt(node, "trace", *words, "-o", "json")
    records: list[Any] = json.loads(done.stdout)["records"]
    assert done.returncode == (0 if records else 3), done.stderr
    return records


def places(node: Node, *words: str) -> list[tuple[str, int, str]]:
    return [(each["stream"], each["offset"], each["matched"]) for each in trace(node, *words)]


def states(record: Any) -> dict[str, str]:
    return {group["name"]: group["state"] for group in record["groups"]}


def test_an_order_is_followed_from_amqp_through_kafka_into_a_dead_letter(node: Node) -> None:
    node.adminctl("stream", "ensure", "orders")
    settings = {"share_auto_offset_reset": "earliest", "errors_deadletterqueue_topic_name": "failed"}
    assert configure(Client(node), "billing", **settings) == 0
    with Wire(node) as wire:
        wire.call(spec.Queue.Bind(queue="orders", exchange="amq.topic", routing_key="#"))
        wire.call(spec.Confirm.Select())
        headers = {"traceparent": TRACEPARENT, "order": 4711}
        wire.send(message("eu.paid", "7 pears", "amq.topic", message_id="m-1",
                          correlation_id="c-1", headers=headers))
        assert wire.confirms(1) == [True]
    worker = Worker(Client(node), "billing").join("orders")
    jobs = worker.take(1)
    assert states(trace(node, "c-1")[0]) == {"billing": "held"}
    assert worker.acknowledge(REJECT, *jobs) == []
    wait_for(lambda: "its copy is at offset 1 of failed" in node.adminctl("trace", "c-1"))
    for value, part in {"m-1": "message_id", "c-1": "correlation_id", "4711": "header order",
                        "eu.paid": "key", TRACE_ID: "header traceparent",
                        TRACE_ID.upper(): "header traceparent",
                        TRACEPARENT: "header traceparent"}.items():
        assert places(node, value) == [("orders", 1, part), ("failed", 1, part)], value
    original, copy = trace(node, "m-1")
    assert original["groups"][0]["dead"]["reason"] == "REJECTED"
    assert (original["trace_id"], original["payload"]) == (TRACE_ID, "7 pears")
    assert copy["note"].startswith("a dead letter of orders, group billing: REJECTED")
    assert places(node, "04711") == places(node, "471") == places(node, "c-") == []
    worker.close()


def test_each_state_of_a_group_is_named(node: Node) -> None:
    node.adminctl("stream", "ensure", "jobs")
    node.adminctl("pub", "jobs", "first", "--key", "eu.1", "--id", "job-1")
    node.adminctl("pub", "jobs", "second", "--key", "eu.2", "--id", "job-2")
    for name, *options in (["done"], ["idle"], ["paused"], ["retries"], ["busy"],
                           ["late", "--from", "latest"], ["us", "--filter", "us.*"],
                           ["rejects", "--dlq", "jobs-dead"]):
        node.adminctl("group", "ensure", "jobs", name, *options)
    node.adminctl("group", "pause", "jobs", "paused")
    node.adminctl("consume", "jobs", "-g", "done", "-n", "1")
    wanted = {"done": "done", "idle": "waiting", "paused": "waiting", "retries": "delayed",
              "busy": "held", "late": "bypassed", "us": "filtered", "rejects": "dead"}
    with (consumer(node, "jobs", "retries", "--nack-every", "1", "--nack-delay", "1h"),
          consumer(node, "jobs", "rejects", "--reject", "--reason", "no \x1b stock"),
          consumer(node, "jobs", "busy", "--name", "w-7", "--exec", "sleep 600")):
        wait_for(lambda: states(trace(node, "job-1")[0]) == wanted)
        wait_for(lambda: "its copy" in node.adminctl("trace", "job-1"))
        text = node.adminctl("trace", "job-1")
    for words in " by w-7", "it has failed 1 time\n", "the group is paused", r"no \x1b stock":
        assert words in text, text
    assert states(trace(node, "job-2")[0])["done"] == "waiting"


def test_a_work_queue_knows_the_ids_of_removed_records(node: Node) -> None:
    node.adminctl("stream", "ensure", "work", "--retention", "acked")
    node.adminctl("group", "ensure", "work", "all", "--dlq", "work-dead")
    node.adminctl("pub", "work", "good", "--id", "work-1")
    node.adminctl("consume", "work", "-g", "all", "-n", "1")
    node.adminctl("pub", "work", "bad", "--id", "work-2")
    with consumer(node, "work", "all", "--reject"):
        wait_for(lambda: "its copy is at offset 1" in node.adminctl("trace", "work-2"))
    node.adminctl("pub", "work", "new", "--id", "work-3")
    wait_for(lambda: node.adminctl("read", "work") == "new\n")
    found = [(each["offset"], states(each)["all"], "payload" in each)
             for number in (1, 2, 3, 4) for each in trace(node, f"work-{number}")]
    assert found == [(1, "gone", False), (2, "dead", False), (3, "waiting", True)]


def test_waiting_timers_and_dead_letters_of_queues_are_found(node: Node) -> None:
    node.adminctl("stream", "ensure", "later", "--timers", "true")
    node.adminctl("pub", "later", "x", "--after", "1h", "--timer", "remind", "--key", "ann")
    node.adminctl("pub", "later", "x", "--every", "1h", "--timer", "poll", "--key", "ann")
    once, schedule = trace(node, "ann", "--from", "@-0s")
    assert (once["timer_of"], once["key"], once["matched"]) == ("later", "remind", "timer")
    assert once["due_us"] - once["ts_us"] in range(3599_000_000, 3601_000_000)
    assert schedule["note"] == "a schedule: every 1 h"
    node.adminctl("timer", "cancel", "later", "remind")
    assert trace(node, "remind") == [] and len(trace(node, "ann", "--stream", "later")) == 1
    with Wire(node) as wire:
        wire.declare("mail:dead letters")
        arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "mail:dead letters"}
        wire.declare("mail", **arguments, **{"x-message-ttl": 0})
        wire.send(message("mail", "hello", correlation_id="mail-9"))
        wait_for(lambda: wire.ready("mail:dead letters") == 1)
    (letter,) = trace(node, "mail-9", "--stream", "mail:dead letters")
    assert letter["shown_stream"] == "mail:dead letters" and states(letter) == {"queue": "waiting"}
    assert letter["note"] == "a dead letter of the queue mail: expired"


def test_records_of_kafka_and_nats_are_found(node: Node) -> None:
    node.adminctl("stream", "ensure", "clicks", "--partitions", "3")
    run("kcat", "-b", node.address("kafka"), "-P", "-t", "clicks", "-p", "2", "-z", "lz4",
        "-H", "Order-Id=o-5", stdin="a" * 500 + "\n")
    node.adminctl("stream", "ensure", "events", "--subjects", "events.*")
    client = Raw(node)
    head = "NATS/1.0\r\nNats-Msg-Id: o-5\r\n\r\n"
    client.send(f"HPUB events.x {len(head)} {len(head) + 2}\r\n{head}hi\r\n")
    wait_for(lambda: len(trace(node, "o-5")) == 2)
    (click,) = trace(node, "o-5", "--header", "order-id")
    assert (click["shown_stream"], click["partition"], click["size"]) == ("clicks", 2, 500)
    assert trace(node, "o-5", "--stream", "clicks") == [click]
    assert "clicks, partition 2, offset 1 (Kafka's 0)" in node.adminctl("trace", "o-5")
    reader = Consumer({"bootstrap.servers": node.address("kafka"), "group.id": "views",
                       "enable.auto.commit": False, "auto.offset.reset": "earliest"})
    reader.subscribe(["clicks"])
    got = reader.poll(PATIENCE)
    wait_for(lambda: states(trace(node, "o-5", "--stream", "clicks")[0]) == {"views": "waiting"})
    reader.commit(got, asynchronous=False)
    assert states(trace(node, "o-5", "--stream", "clicks")[0]) == {"views": "done"}
    assert "the committed offset has passed it" in node.adminctl("trace", "o-5")
    reader.close()


def test_records_behind_an_open_transaction_are_found(node: Node) -> None:
    node.adminctl("stream", "ensure", "ledger")
    producer = Producer({"bootstrap.servers": node.address("kafka"), "transactional.id": "t"})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce("ledger", b"open", key=b"entry-7")
    assert producer.flush(PATIENCE) == 0
    node.adminctl("pub", "ledger", "plain", "--key", "entry-7")
    assert ["open Kafka transaction" in each["note"] for each in trace(node, "entry-7")] == [True] * 2
    producer.abort_transaction(PATIENCE)
    wait_for(lambda: [each["payload"] for each in trace(node, "entry-7")] == ["plain"])


def test_time_bounds_the_search_and_pages_lose_no_match(node: Node) -> None:
    node.adminctl("stream", "ensure", "hay")
    lines = "".join(f"{'needle' if i % 60 == 7 else 'straw'} {i:0400}\n" for i in range(50_000))
    node.adminctl("pub", "hay", stdin=lines)
    between = f"@{time.time():.6f}"
    node.adminctl("pub", "hay", "needle")
    wanted = [("hay", offset, "payload") for offset in [*range(8, 50_000, 60), 50_001]]
    assert places(node, "needle") == [] and places(node, "needle", "--payload") == wanted
    assert places(node, "needle", "--payload", "--to", between) == wanted[:-1]
    assert places(node, "needle", "--payload", "--from", between) == wanted[-1:]
    assert places(node, "needle", "--payload", "-n", "3") == wanted[:3]
    common = attempt(node, "trace", "straw", "--payload", "-o", "json")
    assert common.returncode != 0 and "more than 1,000 records match" in common.stderr
    assert len(json.loads(common.stdout)["records"]) == 1000
    assert node.adminctl("read", "hay", "--grep", "needle", "-f", "%o ").split() == [
        str(offset) for _, offset, _ in wanted]
    port = (node.dir / "run/frontd-0.port").read_text().split()[0]
    query, pages = {"value": "needle", "payload": "true", "stream": "hay"}, list[Any]()
    while not pages or "cursor" in pages[-1]:
        query |= {"cursor": pages[-1]["cursor"]} if pages else {}
        url = f"http://127.0.0.1:{port}/v1/trace?{urlencode(query)}"
        pages.append(json.loads(run("curl", "-sf", "--noproxy", "*", url)))
    found = [record for page in pages for record in page["records"]]
    assert len(pages) > 1 and found == trace(node, "needle", "--payload")
    assert sum(page["searched"] for page in pages) == 50_001

    # Each page is overtaken by more matches than a page holds, and the search must still end.
    query, pages = {"value": "needle", "payload": "true", "stream": "hay"}, []
    while not pages or "cursor" in pages[-1]:
        assert len(pages) < 50
        node.adminctl("pub", "hay", stdin=("needle" + "x" * 120 + "\n") * 2000)
        query |= {"cursor": pages[-1]["cursor"]} if pages else {}
        url = f"http://127.0.0.1:{port}/v1/trace?{urlencode(query)}"
        pages.append(json.loads(run("curl", "-sf", "--noproxy", "*", url)))
    assert sum(len(page["records"]) for page in pages) >= len(wanted) + 2000


def has_idle_policy(thread: int) -> bool:
    with suppress(ProcessLookupError):
        return os.sched_getscheduler(thread) == os.SCHED_IDLE
    return False


def test_a_large_stream_is_searched_by_a_thread_that_takes_only_idle_cores(node: Node) -> None:
    node.adminctl("bench", "publish", "large", "-n", "20000")
    node.adminctl("pub", "large", "x", "--key", "last-one")
    before = node.metric("trace_scanned_bytes_total")
    assert places(node, "last-one", "--stream", "large") == [("large", 20_001, "key")]
    wait_for(lambda: node.metric("trace_scanned_bytes_total") > before)
    threads = Path(f"/proc/{node.pid('logd')}/task").iterdir()
    idle = [each for each in threads if has_idle_policy(int(each.name))]
    assert len(idle) == 1
    disk = subprocess.check_output(["ionice", "-p", idle[0].name], text=True)
    assert disk.strip() == "best-effort: prio 7"


def test_a_trace_shows_only_what_the_user_may_see(node: Node) -> None:
    for name in "open", "written", "secret":
        node.adminctl("stream", "ensure", name)
        node.adminctl("group", "ensure", name, "others")
        node.adminctl("pub", name, "x", "--key", "k-77")
    node.adminctl("group", "ensure", "open", "mine", "--dlq", "secret-dead")
    with consumer(node, "open", "mine", "--reject"):
        wait_for(lambda: "its copy" in node.adminctl("trace", "k-77"))
    rules = "sub stream:open", "consume stream:open@mine", "pub stream:written"
    allowed = [word for rule in rules for word in ("--rule", f"allow {rule}")]
    user = os.environ | {"RAILGUN_SERVER": node.adminctl("user", "add", "ann", *allowed).strip()}
    done = subprocess.run([node.program, "trace", "k-77", "-o", "json"], env=user,
                          capture_output=True, text=True, check=True)
    answer = json.loads(done.stdout)
    assert [states(each) for each in answer["records"]] == [{"mine": "dead", "others": "unknown"}]
    assert answer["denied"] == 1 and "secret" not in done.stdout + done.stderr
    for words in ["k-77", "--stream", "secret"], ["k-77", "--stream", "missing"], ["unknown"]:
        refused = subprocess.run([node.program, "trace", *words], env=user,
                                 capture_output=True, check=False)
        assert refused.returncode == 6
    assert trace(node, "k-77", "--namespace", "other") == []
    log_group = json.loads(node.adminctl("stream", "info", "secret", "-o", "json"))["log_group"]
    token = user["RAILGUN_SERVER"].removeprefix("railgun://").partition("@")[0]
    port = (node.dir / "run/frontd-0.port").read_text().split()[0]
    url = f"http://127.0.0.1:{port}/v1/trace?value=k-77&cursor=0/{log_group}/0/0/secret"
    page = run("curl", "-sf", "--noproxy", "*", "-H", f"Authorization: Bearer {token}", url)
    assert "secret" not in page, "a made-up cursor must not show that a hidden stream exists"


def test_wrong_searches_are_refused(node: Node) -> None:
    for words, code in {("",): 2, ("x" * 4097,): 2, ("x", "--from", "7"): 2,
                        ("x", "--to", "first"): 2, ("x", "--stream", "missing"): 3}.items():
        assert attempt(node, "trace", *words).returncode == code, words


def test_streams_that_do_not_answer_are_reported(_: Node) -> None:
    with Node(env={"RAILGUN_FRONTD_TIMEOUTS_REQUEST": "2s"}) as node:
        for name in "away-1", "away-2":
            node.adminctl("stream", "ensure", name)
        with node.hang("logd"):
            done = attempt(node, "trace", "x")
    assert done.returncode == 5, done.stderr
    assert done.stderr.count("cannot search all of stream 'away-") == 2, done.stderr


if __name__ == "__main__":
    main(globals(), "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0")
