"""page_jobs: checks that an operator can finish a job in the dashboard, and sees the same facts
there as in adminctl."""

import json
import subprocess
from typing import Any
from urllib.request import urlopen

from browser import Browser
from page_actions import DEAD, TOP, done, fill, info, plan_has, until
from page_losses import close_dialogs
from page_tools import MARKUP, Cluster, column, column_shows, fits, other_site, tile_shows

DELETED = "[aria-label='Deleted streams']"
NODES = "[aria-label='All nodes']"
REMARKS = "[aria-label=Remarks]"


def ask(cluster: Cluster, *words: str) -> Any:
    """Return the JSON of a command."""
    return json.loads(cluster.ctl("-o", "json", *words))


def dead_letters_have_their_records_on_every_page(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "bills")
    cluster.ctl("group", "ensure", "bills", "payers", "--dlq", "bills.dead",
                "--set", "dlq.breaker_ratio_percent=0")
    cluster.ctl("pub", "bills", "-K", "|",
                lines="".join(f"k  {i}|{MARKUP} {i}\n" for i in range(1, 521)))
    with cluster.consumer("payers", "--nack-every", "1", "--reject", stream="bills"):
        assert until(lambda: bool(info(cluster, "stream", "bills.dead")["records"] == 520))
    cluster.ctl("stream", "purge", "bills", "--yes", "bills")  # only the copies are left
    page.open(f"{cluster.url}/#/streams/bills/groups/payers")
    column_shows(page, DEAD, "Key", [f"k  {i}" for i in range(1, 11)])
    page.click("Next", within=DEAD)
    column_shows(page, DEAD, "Payload", [f"{MARKUP} {i}" for i in range(11, 21)])
    page.type("[name=dead-offset]", "505")
    page.press("Enter")
    column_shows(page, DEAD, "Offset", [str(i) for i in range(505, 515)])
    page.click("Next", within=DEAD)
    column_shows(page, DEAD, "Offset", [str(i) for i in range(515, 521)])
    fits(page)
    listed = ask(cluster, "dlq", "ls", "bills", "payers", "--after", "514")
    group = f"{cluster.url}/v1/streams/bills/groups/payers"
    with urlopen(f"{group}/dead-letters/records?after=514") as answer:
        assert json.load(answer)["items"] == listed
    times = page.run(f"{column(DEAD, 'Time')}.map((text) => new Date(text).toISOString())")
    assert [text[:19] for text in times] == [one["time"][:19] for one in listed], times
    page.click("Drop…")
    plan_has(page, "offset 520")
    page.click("Drop")
    done(page, "1 dead letter dropped")
    column_shows(page, DEAD, "Offset", [str(i) for i in range(515, 520)])
    page.click("Previous", within=DEAD)
    column_shows(page, DEAD, "Offset", [str(i) for i in range(505, 515)])
    for name in "bills", "bills.dead":
        cluster.ctl("stream", "delete", name, "--now", "--yes", name)


def the_next_timers_come_first(page: Browser, cluster: Cluster) -> None:
    """The timers that are due first are set last, and in both partitions."""
    cluster.ctl("stream", "ensure", "alarms", "--timers", "--partitions", "2")
    for partition in "0", "1":
        cluster.ctl("pub", "alarms", "--partition", partition, "--after", "30d", lines="x\n" * 1000)
    for name, partition, *when in (("moved", "0", "--after", "1h"), ("third", "0", "--after", "3d"),
                                   ("first", "1", "--after", "1d"), ("gone", "1", "--after", "2h"),
                                   ("second", "0", "--every", "2d", "--after", "2d"),
                                   ("moved", "0", "--after", "4d")):
        cluster.ctl("pub", "alarms", "x", "--partition", partition, "--timer", name, *when)
    cluster.ctl("timer", "cancel", "alarms", "gone", "--partition", "1")
    page.open(f"{cluster.url}/#/streams/alarms/timers")
    tile_shows(page, "Waiting", "2,004")
    page.shows("These are the next 500")
    assert page.run(column("main", "Name"))[:4] == ["first", "second", "third", "moved"]
    listed = ask(cluster, "timer", "ls", "alarms", "--partition", "0", "--limit", "3")
    assert [one["name"] for one in listed] == ["second", "third", "moved"], listed


def errors_give_no_hints_that_are_for_programs(page: Browser, cluster: Cluster) -> None:
    page.type("[name=timer]", "first")
    page.press("Enter")
    page.shows("Timer first", within=TOP)
    page.click("Cancel…")
    cluster.ctl("pub", "alarms", "x", "--partition", "1", "--timer", "first", "--after", "1ms")
    assert until(lambda: bool(info(cluster, "stream", "alarms._p1")["records"] == 1))
    page.click("Cancel the timer")
    page.shows("it has fired, or was never set", within=f"{TOP} .problem")
    assert "adminctl" not in page.run(f"text('{TOP}')")
    close_dialogs(page)
    cluster.ctl("stream", "ensure", "shared")
    page.open(f"{cluster.url}/#/streams/shared")
    page.shows("Next offset")
    page.click("Change…")
    fill(page, description="mine")
    plan_has(page, "mine")
    cluster.ctl("stream", "set", "shared", "description=theirs")
    page.click("Change")
    page.shows("Somebody has changed it since", within=f"{TOP} .problem")
    close_dialogs(page)
    assert info(cluster, "stream", "shared")["description"] == "theirs"
    cluster.ctl("stream", "delete", "shared", "--now", "--yes", "shared")


def a_topics_form_says_that_limits_count_in_each_partition(page: Browser, cluster: Cluster) -> None:
    page.open(f"{cluster.url}/#/streams/alarms")
    page.shows("all 2 partitions")
    page.click("Change…")
    page.shows("count in each of the topic's 2 partitions", within=TOP)
    close_dialogs(page)


def deleted_streams_are_listed_and_undeleted(page: Browser, cluster: Cluster) -> None:
    """A smaller topic takes the name of the deleted one. The two must not be mixed."""
    cluster.ctl("stream", "delete", "alarms", "--all-partitions", "--yes", "alarms")
    cluster.ctl("stream", "ensure", "alarms")
    page.open(f"{cluster.url}/#/streams?search=alarms")
    column_shows(page, DELETED, "Deleted stream", ["alarms"])
    column_shows(page, DELETED, "Partitions", ["2"])
    fits(page)
    page.click("Undelete…")
    page.click("Undelete")
    page.shows("give a new name", within=f"{TOP} .problem")
    assert "alarms._p1" not in cluster.ctl("stream", "ls", "--prefix", "alarms._p")
    fill(page, **{"as": "alarms-old"})
    done(page, "The topic is back")
    page.shows("alarms-old", "all 2 partitions")
    page.click("Timers")
    tile_shows(page, "Waiting", "2,003")
    for text in "older", "newer":
        cluster.ctl("stream", "ensure", "notes", "--description", text)
        cluster.ctl("pub", "notes", text)
        cluster.ctl("stream", "delete", "notes", "--yes", "notes")
    page.open(f"{cluster.url}/#/streams?search=notes")
    column_shows(page, DELETED, "Description", ["newer", "older"])
    page.click("Undelete…")
    page.click("Undelete")
    done(page, "The stream is back")
    assert cluster.ctl("read", "notes") == "older\n"
    for name in "alarms-old", "alarms", "notes":
        cluster.ctl("stream", "delete", name, "--all-partitions", "--now", "--yes", name)


def an_earlier_topic_is_never_undeleted_in_part(page: Browser, cluster: Cluster) -> None:
    for options in ("--partitions", "2"), ():
        cluster.ctl("stream", "ensure", "twice", *options)
        cluster.ctl("stream", "delete", "twice", "--all-partitions", "--yes", "twice")
    page.open(f"{cluster.url}/#/streams?search=twice")
    column_shows(page, DELETED, "Partitions", ["1", "2"])
    page.click("Undelete…")
    page.click("Undelete")
    page.shows("Several topics of this name were deleted", "--id", within=f"{TOP} .problem")
    close_dialogs(page)
    assert ask(cluster, "stream", "ls", "--prefix", "twice") == []


def a_mirror_has_the_remarks_of_mirror_info(page: Browser, cluster: Cluster) -> None:
    """The second site is another namespace. It has deleted a stream of one copy's name, and still
    has a stream of the name that another copy would need."""
    def remarks() -> list[Any]:
        return list(ask(cluster, "-N", "north", "mirror", "info", "south")["remarks"])

    secret = cluster.folders[0] / "south.token"
    secret.touch(0o600)
    secret.write_text(cluster.token("north", "--role", "read"))
    cluster.ctl("-N", "north", "stream", "ensure", "hooked")
    cluster.ctl("-N", "north", "stream", "delete", "hooked", "--yes", "hooked")
    cluster.ctl("stream", "ensure", "hooked")
    cluster.ctl("-N", "north", "stream", "ensure", "taken")
    with other_site() as url:
        cluster.ctl("push", "ensure", "hooked", "hook", "--url", url)
        cluster.ctl("-N", "north", "mirror", "ensure", "south", "--streams", "hooked,taken",
                    "--from", cluster.url.replace("http", "railgun"), "--secret-file", str(secret))
        cluster.ctl("stream", "ensure", "taken")
        kinds = {"changed", "left_behind", "missing"}
        assert until(lambda: {one["kind"] for one in remarks()} == kinds)
        page.open(f"{cluster.url}/#/mirrors/south?namespace=north")
        page.shows("left behind", "push 'hook' has no secret", within=REMARKS)
        column_shows(page, REMARKS, "Remark", [one["remark"] for one in remarks()])
        fits(page)
        cluster.ctl("-N", "north", "mirror", "delete", "south", "--yes", "south")
        for site in "default", "north":
            for name in "hooked", "taken":
                cluster.ctl("-N", site, "stream", "delete", name, "--now", "--yes", name)


def watching_topics_does_not_delay_a_request(page: Browser, cluster: Cluster) -> None:
    """A request that took the page for a responder would end with RS_TIMEOUT."""
    page.open(f"{cluster.url}/#/topics?watch=%23")
    page.shows("live", within=".following")
    for index in 0, 2:
        command = cluster.command(index, "req", f"nobody.{index}", "hello", "--timeout", "60s")
        request = subprocess.run(command, capture_output=True, text=True, check=False)
        assert "NO_RESPONDERS" in request.stderr, request
        page.shows(f"nobody.{index}")


def an_exchange_says_when_a_nodes_counts_are_missing(page: Browser, cluster: Cluster) -> None:
    def silent_nodes() -> int:
        command = cluster.command(1, "-o", "json", "es", "info")
        said = subprocess.run(command, capture_output=True, text=True, check=False)
        return int(json.loads(said.stdout).get("silent_nodes", 0))

    page.open(f"{cluster.url}/#/exchanges/(default)")
    page.shows("Topics that are not stored")
    assert until(lambda: silent_nodes() == 0)
    with cluster.hung(2, "frontd-0"):
        page.shows("The counts of 1 node are missing")
        command = cluster.command(1, "es", "info")
        said = subprocess.run(command, capture_output=True, text=True, check=False)
        assert said.returncode == 5 and "the counts of 1 node are missing" in said.stderr, said
        assert silent_nodes() == 1
    page.wait("!text().includes('are missing')")


def a_node_is_drained_and_undrained(page: Browser, cluster: Cluster) -> None:
    def nodes() -> list[Any]:
        command = cluster.command(1, "-o", "json", "cluster", "status")  # it fails if degraded
        status = subprocess.run(command, stdout=subprocess.PIPE, check=False)
        return list(json.loads(status.stdout)["nodes"])

    def leads_agree() -> bool:
        return bool(page.run(column(NODES, "Leads")) == [str(one["leads"]) for one in nodes()])

    cluster.ctl("stream", "ensure", "lonely", "--replicas", "1")
    cluster.ctl("stream", "move", "lonely", "--to", "3")
    page.open(f"{cluster.url}/#/nodes")
    column_shows(page, NODES, "Action", ["Drain…"] * 3)
    assert until(leads_agree)
    page.click("Drain…")
    page.shows("Drain node 3?", within=TOP)
    page.click("Drain")
    page.shows("Node 3 is still needed", "default/", within=TOP)
    page.click("Close")
    done(page, "Node 3 is drained")
    page.wait(f"{column(NODES, 'Leads')}[2] == '0'")
    assert until(leads_agree)
    column_shows(page, NODES, "Action", ["Drain…", "Drain…", "Undrain…"])
    fits(page)
    page.click("Drain…")
    page.click("Drain")
    page.shows("no majority", "Drain it anyway", within=TOP)
    assert [one["is_drained"] for one in nodes()] == [False, False, True]
    page.run("$('[name=force]').click()")
    page.click("Drain")
    page.shows("Node 2 is still needed", within=TOP)
    page.click("Close")
    done(page, "Node 2 is drained")
    for node, last in (3, "Undrain…"), (2, "Drain…"):
        column_shows(page, NODES, "Action", ["Drain…", "Undrain…", last])
        page.click("Undrain…")
        page.click("Undrain")
        done(page, f"Node {node} may lead again")
    assert not any(one["is_drained"] for one in nodes())
    cluster.ctl("stream", "delete", "lonely", "--now", "--yes", "lonely")


CHECKS = [
    dead_letters_have_their_records_on_every_page,
    the_next_timers_come_first,
    errors_give_no_hints_that_are_for_programs,
    a_topics_form_says_that_limits_count_in_each_partition,
    deleted_streams_are_listed_and_undeleted,
    an_earlier_topic_is_never_undeleted_in_part,
    a_mirror_has_the_remarks_of_mirror_info,
    watching_topics_does_not_delay_a_request,
    an_exchange_says_when_a_nodes_counts_are_missing,
    a_node_is_drained_and_undrained,
]
