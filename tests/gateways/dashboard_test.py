"""The dashboard in a browser, for the users of Kafka and AMQP."""

import json
import os
import shutil
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any
from urllib.request import Request, urlopen

import pika  # type: ignore[import]
from amqp_relay_test import channel_of
from confluent_kafka import Consumer  # type: ignore[import]
from gateway_node import HERE, Node, Skipped, main, wait_for
from kafka_consumer_test import create
from kafka_pause_test import wait_until_listed
from kafka_share_test import publish

sys.path.append(str(HERE.parent / "system/monitor"))

from browser import Browser  # noqa: E402
from page_actions import TOP, done, fill, plan_has  # noqa: E402
from page_losses import close_dialogs  # noqa: E402
from page_tools import MARKUP, column_shows, fits, tile_shows  # noqa: E402

BINDINGS = "[aria-label=Bindings]"
QUEUE = "mail:send high"


def url_of(node: Node) -> str:
    return f"http://127.0.0.1:{(node.dir / 'run/frontd-0.port').read_text().strip()}"


@contextmanager
def browser(node: Node, view: str) -> Iterator[Browser]:
    if not (os.environ.get("CHROMIUM") or shutil.which("chromium")):
        raise Skipped("no chromium")
    with closing(Browser(node.dir / "browser")) as page:
        page.screen(1280, 800)
        page.open(f"{url_of(node)}/#/{view}")
        yield page
        assert page.errors == [], page.errors


def exchange_info(node: Node, name: str, *options: str) -> Any:
    return json.loads(node.adminctl("es", "info", name, "-o", "json", *options))


def test_a_running_kafka_group_is_paused_before_a_seek(node: Node) -> None:
    """The last partition is empty, so the group has never committed there."""
    def held() -> list[int]:
        got.extend(each.partition() for each in member.consume(9, 0.02))
        return sorted(each.partition for each in member.assignment())

    def seek_to_the_first_record() -> None:
        page.click("Seek…")
        page.run("$('dialog select').value = 'first'")
        page.click("Seek")

    def change(verb: str, result: str) -> None:
        page.click(f"{verb}…")
        page.click(verb)
        done(page, result)

    create(node, pay=3)
    for stream in "pay", "pay._p1":
        publish(node, stream, 1)
    got: list[int] = []
    settings = {"bootstrap.servers": node.address("kafka"), "group.id": "pay",
                "heartbeat.interval.ms": 100, "fetch.wait.max.ms": 20,
                "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    with closing(Consumer(settings)) as member:
        member.subscribe(["pay"])
        wait_for(lambda: held() == [0, 1, 2] and sorted(got) == [0, 1])
        member.commit(asynchronous=False)
        wait_until_listed(node, "pay")
        with browser(node, "streams/pay/groups/pay") as page:
            seek_to_the_first_record()
            page.shows("running Kafka members", "pause the group", within=f"{TOP} .problem")
            assert "version" not in page.run(f"text('{TOP} .problem')")
            close_dialogs(page)
            change("Pause", "The group is paused")
            wait_for(lambda: held() == [] and not any(one["kafka_partitions"] for one in json.loads(
                node.adminctl("group", "info", "pay", "pay", "--partition=0", "-o", "json")
            )["members"]))
            seek_to_the_first_record()
            done(page, "new position in 3 partitions")
            change("Resume", "The group is resumed")
        wait_for(lambda: held() == [0, 1, 2] and sorted(got) == [0, 0, 1, 1])


def test_dialogs_call_a_queue_by_its_clients_name(node: Node) -> None:
    with channel_of(node) as channel:
        channel.queue_declare(QUEUE, durable=True)
        for _ in range(3):
            channel.basic_publish("", QUEUE, b"mail")
    with browser(node, "streams") as page:
        page.click(QUEUE)
        tile_shows(page, "Ready", "3")
        for label in "Change…", "Publish…", "Purge…", "Delete…":
            page.click(label)
            page.shows(QUEUE, within=f"{TOP} h2")
            close_dialogs(page)
        page.click("Purge…")
        page.click("Show the plan")
        plan_has(page, "removes 3 records")
        fill(page, confirm=QUEUE)
        done(page, "3 records removed")
        page.click("Delete…")
        fill(page, confirm=QUEUE)
        done(page, "The queue is deleted")
        page.click("Undelete…")
        page.shows(f"Undelete the queue {QUEUE}?", within=TOP)
        page.click("Undelete")
        done(page, "The queue is back")
        page.click("queue")
        page.shows("Done up to")
        page.click("Delete…")
        page.shows(f"Delete the queue {QUEUE}?", within=TOP)
        fill(page, confirm=QUEUE)
        done(page, "The queue is deleted")
    assert json.loads(node.adminctl("queue", "ls", "-o", "json")) == []


def test_an_exchange_has_a_page_with_the_facts_of_es_info(node: Node) -> None:
    with channel_of(node) as channel, browser(node, "exchanges") as page:
        channel.exchange_declare("Shop:Orders", "topic", durable=True)
        channel.exchange_declare("audit", "fanout")
        channel.exchange_bind("audit", "Shop:Orders", "audit.#")
        for queue, key in (MARKUP, "order.*"), ("billing", "order.paid"), ("stock", "item.*"):
            channel.queue_declare(queue)
            channel.queue_bind(queue, "Shop:Orders", key)
        properties = pika.BasicProperties(correlation_id="request-7")
        for key in "order.paid", "order.new", "odrer.paid", "item.sold", MARKUP:
            channel.basic_publish("Shop:Orders", key, b"x", properties)
        page.click("Shop:Orders")
        column_shows(page, BINDINGS, "Destination", [MARKUP, "audit", "billing", "stock"])
        column_shows(page, BINDINGS, "Key", ["order.*", "audit.#", "order.paid", "item.*"])
        tile_shows(page, "Messages", "5")
        tile_shows(page, "Unroutable", "2")
        page.shows(f"Its routing key was: {MARKUP}")
        fits(page)
        info = exchange_info(node, "Shop:Orders")
        assert (info["amqp_published"], info["amqp_unroutable"]) == (5, 2), info
        path = f"{url_of(node)}/v1/exchanges/info?destinations&exchange={info['name']}"
        with urlopen(path) as answer:
            assert json.load(answer) == info | {"more": False}

        def has_a_rate() -> object:
            channel.basic_publish("Shop:Orders", "lost", b"x")
            return page.run("""['Publish rate', 'Unroutable rate'].every((label) =>
              parseFloat(text(`[data-label="${label}"] strong`)) > 0)""")

        wait_for(has_a_rate)
        with ThreadPoolExecutor() as pool:
            measured = pool.submit(exchange_info, node, "Shop:Orders", "--rates")
            wait_for(lambda: (has_a_rate(), measured.done())[1])
        rates = measured.result()["per_second"]
        assert rates["amqp_published"] == rates["amqp_unroutable"] > rates["published"] == 0, rates
        page.click("audit")
        page.shows("Nothing is bound", "fanout", "audit.#")
        page.click("Shop:Orders")
        page.click("billing")
        tile_shows(page, "Ready", "1")
        page.click("Records")
        page.wait("$('.message').open = true")
        page.shows("AMQP correlation_id", "request-7", within=".opened")
        page.click("Summary")
        page.click("Shop:Orders")
        page.shows("Shop:Orders", within="h1")
        channel.exchange_delete("Shop:Orders")
        channel.exchange_declare("Shop:Orders", "topic", durable=True)
        tile_shows(page, "Messages", "0")

        channel.queue_bind("stock", "amq.topic", "item.#")
        channel.basic_publish("amq.topic", "other", b"x")
        page.click("Exchanges")
        page.click("amq.topic")
        column_shows(page, BINDINGS, "Destination", ["stock"])
        tile_shows(page, "Unroutable", "1")
        channel.basic_publish("", "no-such-queue", b"x")
        page.click("Exchanges")
        page.click("(default)")
        page.shows("Its routing key was: no-such-queue")


def test_timers_and_keys_show_the_properties_by_name(node: Node) -> None:
    node.adminctl("stream", "ensure", "prices", "--table", "--set", "bindings=amq.topic #")
    properties = pika.BasicProperties(correlation_id="request-8", headers={"x-delay": 86400000})
    with channel_of(node) as channel:
        channel.exchange_declare("later", "x-delayed-message",
                                 arguments={"x-delayed-type": "direct"})
        for exchange in "later", "amq.topic":
            channel.basic_publish(exchange, "apple", b"x", properties)
    with browser(node, "streams/_amqp.relay/timers") as page:
        page.click("Show…")
        page.shows("AMQP correlation_id", "request-8", within=TOP)
        close_dialogs(page)
        page.open(f"{url_of(node)}/#/streams/prices")
        page.type("[name=table-key]", "apple")
        page.press("Enter")
        page.shows("AMQP correlation_id", "request-8", within=".opened")
    node.adminctl("stream", "delete", "prices", "--now", "--yes", "prices")


def test_rules_hide_the_key_of_an_unroutable_message(node: Node) -> None:
    def read(*rights: str) -> Any:
        token = node.adminctl("user", "add", rights[0].strip("-"), *rights)
        bearer = "Bearer " + token[token.index("rgt1"):].partition("@")[0]
        request = Request(f"{url_of(node)}/v1/exchanges/info", headers={"Authorization": bearer})
        with urlopen(request) as answer:
            return json.load(answer)

    with channel_of(node) as channel:
        channel.basic_publish("", "secret", b"x")
    assert read("--role", "read")["last_unroutable_key"] == "secret"
    limited = read("--rule", "allow sub stream:other")
    assert limited["amqp_unroutable"] > 0 and "last_unroutable_key" not in limited, limited


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0", "--amqp-port", "0")
