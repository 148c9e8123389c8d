"""page_losses: the checks of page_checks in which a change would lose more than its name says."""

import json
import time
from urllib.request import Request, urlopen

from browser import Browser
from page_actions import TOP, done, fill, info, plan_has, until
from page_tools import Cluster


def close_dialogs(page: Browser) -> None:
    page.wait("all('dialog').map((one) => one.close()).length == 0")


def seek_to_the_end(page: Browser, cluster: Cluster, stream: str, group: str) -> None:
    page.open(f"{cluster.url}/#/streams/{stream}/groups/{group}")
    page.shows(stream, "Done up to offset")
    page.click("Seek…")
    page.run("$('dialog select').value = 'latest'")
    page.run("$('dialog select').dispatchEvent(new Event('change'))")
    page.click("Seek")


def a_seek_in_a_queue_says_what_it_removes(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "tasks", "--retention", "acked")
    cluster.ctl("group", "ensure", "tasks", "doers", "--dlq", "tasks.dead")
    cluster.ctl("pub", "tasks", lines="job\n" * 12)
    seek_to_the_end(page, cluster, "tasks", "doers")
    plan_has(page, "removes up to 12 messages for good")
    assert info(cluster, "group", "tasks", "doers")["lag"] == 12
    fill(page, confirm="doers")
    done(page, "The group goes on at offset 13")
    assert until(lambda: bool(info(cluster, "stream", "tasks")["records"] == 0))


def a_seek_to_the_prefilled_time_says_what_it_removes(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("pub", "tasks", lines="job\n" * 2)
    later = time.time() + 1  # the form has whole seconds
    assert until(lambda: time.time() > later)
    page.click("Seek…")
    page.run("$('dialog select').value = 'time'")
    page.run("$('dialog select').dispatchEvent(new Event('change'))")
    page.click("Seek")
    plan_has(page, "removes up to 2 messages for good")
    fill(page, confirm="doers")
    done(page, "The group goes on at offset 15")


def the_plan_for_dead_letters_names_their_group(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("pub", "tasks.dead", "x")
    page.open(f"{cluster.url}/#/streams/tasks.dead")
    page.shows("tasks.dead", within="h1")
    for clicks in ("Purge…", "Show the plan"), ("Delete…",):
        for label in clicks:
            page.click(label)
        plan_has(page, "The group doers of the stream tasks keeps its dead letters here")
        close_dialogs(page)
    cluster.ctl("stream", "delete", "tasks.dead", "--yes", "tasks.dead")
    cluster.ctl("pub", "tasks", "broken")
    group = f"{cluster.url}/v1/streams/tasks/groups/doers"
    with urlopen(f"{group}/fetch?wait=100s&limit=1", b"") as response:
        receipt = json.load(response)["messages"][0]["receipt"]
    urlopen(f"{group}/nack?reject=true", receipt.encode()).close()
    page.open(f"{cluster.url}/#/streams/tasks/groups/doers")
    page.shows("The dead-letter stream tasks.dead has not taken 1 message")


def settings_without_effect_are_refused(page: Browser, cluster: Cluster) -> None:
    page.open(f"{cluster.url}/#/streams/tasks")
    page.shows("Next offset")
    page.click("Change…")
    fill(page, max_records="5")
    page.shows("has no effect", "refuse_when_full", within=".problem")
    close_dialogs(page)
    for settings, remedy in (({"dlq__max_failed": "3"}, "give dlq.stream"),
                             ({"filter": "eu.>"}, "write 'eu.*.#'")):
        page.click("New group…")
        fill(page, name="other", **settings)
        page.shows(remedy, within=".problem")
        close_dialogs(page)
    assert "other" not in cluster.ctl("group", "ls", "tasks")
    for name in "tasks", "tasks.dead":
        cluster.ctl("stream", "delete", name, "--now", "--yes", name)


def the_group_of_a_queue_gets_the_plan_of_the_queue(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "mails", "--retention", "acked", "--remove-acked", "true",
                "--set", "queue=true")
    cluster.ctl("group", "ensure", "mails", "queue", "--set", "queue=true")
    cluster.ctl("pub", "mails", lines="mail\n" * 3)
    seek_to_the_end(page, cluster, "mails", "queue")
    plan_has(page, "removes up to 3 messages for good")
    close_dialogs(page)
    page.click("Delete…")
    plan_has(page, "the whole queue is deleted", "This deletes 3 messages")
    fill(page, confirm="mails")
    done(page, "The queue is deleted")
    assert until(lambda: "mails" not in cluster.ctl("stream", "ls"))


def switching_timers_off_counts_them(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "soon", "--timers")
    cluster.ctl("pub", "soon", "--after", "1d", lines="a\nb\n")
    page.open(f"{cluster.url}/#/streams/soon")
    page.shows("soon", within="h1")
    page.click("Change…")
    page.wait("$('[name=timers]')")
    page.run("$('[name=timers]').value = 'false'")
    page.click("Show the plan")
    plan_has(page, "This drops 2 timers")
    close_dialogs(page)
    cluster.ctl("stream", "delete", "soon", "--now", "--yes", "soon")


def a_new_expiry_keeps_the_bytes_of_a_value(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "blobs", "--table")
    page.open(f"{cluster.url}/#/streams/blobs")
    for key, value, stored in (("binary", b"\xff\x00\x01", {"payload_base64": "/wAB"}),
                               ("lines", b"a\r\nb", {"payload": "a\r\nb"})):
        url = f"{cluster.url}/v1/streams/blobs/keys/{key}"
        urlopen(Request(url, value, method="PUT")).close()
        page.type("[name=table-key]", key)
        page.press("Enter")
        page.shows(key, within=".message")
        page.click("Set the key…")
        page.shows(f"Set the key {key}", within=TOP)
        fill(page, ttl="1h")
        done(page, "The key is set")
        with urlopen(Request(url, headers={"Accept": "application/json"})) as answer:
            assert json.load(answer).items() >= (stored | {"ttl_ms": 3600000}).items()
    cluster.ctl("stream", "delete", "blobs", "--now", "--yes", "blobs")


CHECKS = [
    a_seek_in_a_queue_says_what_it_removes,
    a_seek_to_the_prefilled_time_says_what_it_removes,
    the_plan_for_dead_letters_names_their_group,
    settings_without_effect_are_refused,
    the_group_of_a_queue_gets_the_plan_of_the_queue,
    switching_timers_off_counts_them,
    a_new_expiry_keeps_the_bytes_of_a_value,
]
