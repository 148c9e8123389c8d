"""From the dashboard's overview, an operator reaches the cause of each protocol's problem.

With SCREENSHOTS=FOLDER, each view is also saved as a picture.
"""

import json
import os
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from gateway_node import HERE, Node, Skipped, main, wait_for
from stalled_clients import (
    IMPATIENT,
    OPTIONS,
    amqp_holder,
    await_stall,
    failing_push,
    jetstream,
    kafka_without_commits,
    native_holder,
    publish,
    row,
    site,
)

sys.path.append(str(HERE.parent / "system/monitor"))

from browser import Browser  # noqa: E402
from page_tools import fits  # noqa: E402

CLICKS_MAX = 3
LIST = "[aria-label='Stalled groups']"
NOTICE = "[aria-label=Stalled]"


class Visit:
    """Begins at the overview, and counts the clicks."""

    def __init__(self, page: Browser, node: Node, stream: str, group: str) -> None:
        self.page, self.clicks = page, 0
        self.row = f"{LIST} [data-key='{stream}/{group}']"
        page.open(f"{site(node)}/#/")

    def click(self, label: str, within: str = "body") -> None:
        self.clicks += 1
        assert self.clicks <= CLICKS_MAX
        self.page.click(label, within)

    def open_connection(self) -> None:
        self.clicks += 1
        self.page.wait(f"""usable("{self.row} [data-title=Connection] a")[0].click() ?? true""")


def look(page: Browser, name: str) -> None:
    fits(page)
    if folder := os.environ.get("SCREENSHOTS"):
        page.screenshot(Path(folder, f"{name}.png"))


def lists_protocols(page: Browser, wanted: str) -> None:
    cells = "all('td[data-title=Protocol]').map((cell) => cell.innerText.trim())"
    page.wait(f"String([...new Set({cells})]) == {json.dumps(wanted)}")


@contextmanager
def browser() -> Iterator[Browser]:
    if not (os.environ.get("CHROMIUM") or shutil.which("chromium")):
        raise Skipped("no chromium")
    with tempfile.TemporaryDirectory(prefix="rg-", ignore_cleanup_errors=True) as folder:
        with closing(Browser(Path(folder))) as page:
            page.screen(1400, 1100)
            yield page
            assert not page.errors, page.errors


def plant(node: Node, stack: ExitStack) -> None:
    stack.enter_context(native_holder(node, "orders", "billing"))
    stack.enter_context(failing_push(node, "hooks", "shop"))
    stack.enter_context(kafka_without_commits(node, "clicks", "count"))
    stack.enter_context(jetstream(node, "EVENTS", "audit"))
    node.adminctl("group", "pause", "EVENTS", "audit")
    stack.enter_context(amqp_holder(node, "mail"))
    await_stall(node, "clicks", "count", "no_commit")


def release_the_native_member(page: Browser, node: Node) -> None:
    visit = Visit(page, node, "orders", "billing")
    page.shows("holds offset 1", within=visit.row)
    visit.click("billing", visit.row)
    page.shows("member holds", "What to do: close", within=NOTICE)
    look(page, "native")
    visit.click("Release…", NOTICE)
    visit.click("Release", "dialog")
    page.wait("/Released: [1-3] message/.test(text('#toasts'))")


def find_the_receivers_error(page: Browser, node: Node) -> None:
    visit = Visit(page, node, "hooks", "shop")
    page.shows("retrying", "503", within=visit.row)
    visit.click("shop", visit.row)
    page.shows("Stalled for", "The push fails", "503", "Retry now…")
    look(page, "push")


def find_the_kafka_member(page: Browser, node: Node) -> None:
    visit = Visit(page, node, "clicks", "count")
    page.shows("In partition 1", "does not commit beyond Kafka's offset 1", within=visit.row)
    visit.open_connection()
    lists_protocols(page, "kafka")
    visit = Visit(page, node, "clicks", "count")
    visit.click("count", visit.row)
    page.shows("Stalled for", "Kafka's committed offset")
    look(page, "kafka_topic")
    visit.click("All topics of this group")
    cells = """all("[aria-label=Partitions] td[data-title^=Kafka][data-title$=offset]")"""
    page.wait(f"String({cells}.map((cell) => cell.innerText)) == '0,0,1,3'")
    look(page, "kafka_group")


def resume_the_jetstream_consumer(page: Browser, node: Node) -> None:
    visit = Visit(page, node, "EVENTS", "audit")
    page.shows("the group is paused", within=visit.row)
    visit.click("Resume…", visit.row)
    visit.click("Resume", "dialog")
    wait_for(lambda: row(node, "EVENTS", "audit")["state"] == "idle")


def close_the_amqp_consumer(page: Browser, node: Node) -> None:
    visit = Visit(page, node, "mail", "queue")
    visit.open_connection()
    lists_protocols(page, "amqp")
    page.shows("mailer", "In/s")
    visit.click("Close…")
    visit.click("Close the connection", "dialog")
    await_stall(node, "mail", "queue", "no_member")


def test_five_problems_are_three_clicks_from_the_overview(node: Node) -> None:
    with browser() as page, ExitStack() as stack:
        plant(node, stack)
        page.open(f"{site(node)}/#/")
        page.shows("5 stalled groups", "no commit", "retrying", "paused", within=LIST)
        look(page, "overview")
        page.open(f"{site(node)}/#/groups")
        page.shows("stalled: member holds", "stalled: no commit")
        look(page, "groups")
        page.open(f"{site(node)}/#/connections")
        page.shows("kafka", "nats", "amqp", "Out/s")
        look(page, "connections")
        release_the_native_member(page, node)
        find_the_receivers_error(page, node)
        find_the_kafka_member(page, node)
        resume_the_jetstream_consumer(page, node)
        close_the_amqp_consumer(page, node)


def test_the_list_of_groups_shows_kafkas_own_name(node: Node) -> None:
    with browser() as page, kafka_without_commits(node, "odd", "a#b"):
        page.open(f"{site(node)}/#/groups?search=a%23b")
        page.click("a#b")
        page.wait("location.hash == '#/streams/odd/groups/_b64-YSNi'")


def test_a_pushs_loss_links_to_the_push_and_trims_are_no_events(node: Node) -> None:
    def shows_a_gap() -> bool:
        publish(node, "brief")
        node.adminctl("stream", "purge", "brief", "--yes", "brief")
        return "gap" in page.run("text('[aria-label=Events]')")

    with browser() as page, failing_push(node, "brief", "lossy"):
        page.open(f"{site(node)}/#/")
        page.shows("Events")
        wait_for(shows_a_gap)
        page.shows("Open the push lossy")
        assert "trimmed" not in page.run("text('[aria-label=Events]')")
        look(page, "health")
        page.click("Open the push lossy")
        page.shows("that the receiver never got")


def test_a_mirrors_problem_links_to_the_mirror(node: Node) -> None:
    node.adminctl("-N", "east", "stream", "ensure", "pay")
    secret = node.dir / "east.token"
    secret.touch(0o600)
    secret.write_text(node.adminctl("-N", "east", "user", "add", "copier", "--role", "read"))
    source = site(node).replace("http", "railgun")
    mirror = "--from", source, "--secret-file", str(secret), "--streams", "pay"
    node.adminctl("-N", "west", "mirror", "ensure", "east", *mirror, "--max-lag", "1s")
    wait_for(lambda: "pay" in node.adminctl("-N", "west", "stream", "ls"))
    node.adminctl("-N", "east", "user", "delete", "copier", "--yes", "copier")
    with browser() as page:
        page.open(f"{site(node)}/#/")
        page.click("Open the mirror east")
        page.wait("location.hash == '#/mirrors/east?namespace=west'")
        page.shows("pay")


if __name__ == "__main__":
    os.environ |= IMPATIENT
    main(globals(), *OPTIONS)
