"""page_kinds: the checks of page_checks for topics, mirrors, frozen streams, timers and machines."""

import json
from typing import Any
from urllib.request import urlopen

from browser import Browser
from page_actions import TOP, done, fill, offers, plan_has
from page_tools import MARKUP, Cluster, fits, tile_shows

STREAMS = [f"pay._p{i}" for i in range(11)]
WHOLE = "all 11 partitions of the Kafka topic pay"
KEYS = ["a", "ab", "abc", "abcd", "user-7", "größe €"]


def get(cluster: Cluster, path: str) -> Any:
    """Ask the page's node."""
    with urlopen(f"{cluster.url}/v1/{path}") as answer:
        return json.load(answer)


def each(cluster: Cluster, member: str, below: str = "") -> list[Any]:
    """Return a member of the description in each partition."""
    return [get(cluster, f"streams/{name}{below}")[member] for name in STREAMS]


def a_kafka_topic_is_one_thing(page: Browser, cluster: Cluster) -> None:
    page.screen(375, 740)
    cluster.ctl("stream", "ensure", "pay", "--partitions", "11", "--replicas", "1")
    for name in STREAMS:
        urlopen(f"{cluster.url}/v1/streams/{name}/records", b"x").close()
    cluster.ctl("pub", "pay", "--all-partitions", "-K", ":", lines=":v\n".join([*KEYS, ""]))
    page.open(f"{cluster.url}/#/streams?search=PAY")
    page.shows("11 partitions")
    page.wait("String(all('[data-title=Records]').map((one) => one.innerText)) == '17'")
    page.click("Topics")
    page.shows("Kafka topics", "pay")
    page.click("pay")
    tile_shows(page, "Records", "17")
    page.click("Partition")
    shown = page.run("all('[data-title=Stream]').map((one) => one.innerText)")
    assert shown == [*STREAMS[:0:-1], "pay"]
    fits(page)
    for key in KEYS:  # the page chooses the same partitions as adminctl
        page.click("Publish…")
        fill(page, key=key)
        done(page, "of partition")
    assert all(count % 2 == 1 for count in each(cluster, "records"))
    page.open(f"{cluster.url}/#/streams/pay/records?key=user-7")
    page.shows("2 records of all 11 partitions")
    fits(page)


def a_group_is_controlled_in_all_partitions_or_in_one(page: Browser, cluster: Cluster) -> None:
    page.click("Summary")
    page.click("New group…")
    fill(page, name="bill")
    plan_has(page, WHOLE)
    page.click("Create")
    done(page, "The group is created")
    tile_shows(page, "Lag", "23")
    page.click("Pause…")
    page.shows(WHOLE, within=TOP)
    page.click("Pause")
    done(page, "The group is paused")
    assert all(each(cluster, "is_paused", "/groups/bill"))
    page.click("Partition 0")
    page.shows("bill, partition 0")
    page.click("Resume…")
    page.shows("only partition 0", within=TOP)
    page.click("Resume")
    done(page, "The group is resumed")
    assert each(cluster, "is_paused", "/groups/bill") == [False] + [True] * 10
    page.click("bill")
    page.shows("partly paused")
    offers(page, "Pause…", "Resume…", "Seek…", "Change…", "Delete…")
    fits(page)
    page.click("Seek…")
    page.shows(WHOLE, within=TOP)
    assert not page.run("$('option[value=offset]') != null")
    page.run("$('dialog select').value = 'latest'")
    page.click("Seek")
    done(page, "in 11 partitions")
    assert each(cluster, "lag", "/groups/bill") == [0] * 11


def a_mirror_is_shown_and_its_copies_take_no_changes(page: Browser, cluster: Cluster) -> None:
    """The second site is another namespace."""
    secret = cluster.folders[0] / "east.token"
    secret.touch(0o600)
    secret.write_text(cluster.token("west", "--role", "read"))
    source = cluster.url.replace("http", "railgun")
    cluster.ctl("-N", "west", "mirror", "ensure", "east", "--from", source,
                "--secret-file", str(secret), "--streams", "pay")
    page.open(f"{cluster.url}/#/mirrors?namespace=west")
    page.shows(source, "copying")
    page.click("east")
    page.shows("11 partitions", "copying", within="[aria-label=Copies]")
    fits(page)
    page.click("pay")
    page.shows("read-only copy")
    offers(page, "Delete…", "New group…", "New push…")
    page.click("bill")
    page.shows("Done up to")
    offers(page)
    page.open(f"{cluster.url}/#/streams/pay")
    page.shows("Purge…")
    cluster.ctl("stream", "freeze", "pay")
    page.run("dispatchEvent(new Event('refresh'))")
    page.shows("The stream is frozen")
    offers(page, "Delete…")
    cluster.ctl("-N", "west", "mirror", "promote", "east", "pay")
    page.open(f"{cluster.url}/#/mirrors/east?namespace=west")
    page.shows("promoted", within="[aria-label=Copies]")
    cluster.ctl("-N", "west", "mirror", "delete", "east", "--yes", "east")


def a_topic_is_purged_and_deleted_as_a_whole(page: Browser, cluster: Cluster) -> None:
    before = each(cluster, "records", "?namespace=west")
    for query, reach, left in (("&partition=0", "only partition 0", [0, *before[1:]]),
                               ("", WHOLE, [0] * 11)):
        page.open(f"{cluster.url}/#/streams/pay?namespace=west{query}")
        page.shows("pay, partition 0" if query else "all 11 partitions")
        page.click("Purge…")
        page.click("Show the plan")
        plan_has(page, f"removes {sum(before) - sum(left)} record")
        page.shows(reach, within=TOP)
        fill(page, confirm="pay")
        done(page, "removed")
        assert (before := each(cluster, "records", "?namespace=west")) == left
    page.click("bill")
    page.shows("Done up to")
    for name, listing in ("bill", "groups"), ("pay", "streams"):
        page.shows(name, within="h1")
        page.click("Delete…")
        page.shows(WHOLE, within=TOP)
        fill(page, confirm=name)
        done(page, "is deleted")
        assert get(cluster, f"{listing}?namespace=west") == []
    for site in "default", "west":
        cluster.ctl("-N", site, "stream", "delete", "pay",
                    "--all-partitions", "--now", "--yes", "pay")
    page.screen(1280, 800)


def nodes_are_grouped_by_machine(page: Browser, cluster: Cluster) -> None:
    """These nodes have neither a machine nor a gateway, so they get both in the browser."""
    page.run("""void ((real) => window.fetch = async (url, ...rest) => {
        if (!/cluster($|[?])/.test(url)) return real(url, ...rest);
        const answer = await (await real(url, ...rest)).json();
        for (const one of answer.nodes) {
          one.machine = one.node == 2 ? "m9" : "m10";
          one.daemons.push({daemon: "frontd-15", state: "ready"});
        }
        return new Response(JSON.stringify(answer));
    })(window.fetch)""")
    page.open(f"{cluster.url}/#/nodes")
    page.shows("Machine m9: 1 of 1 node up", "Machine m10: 2 of 2 nodes up", "gateway")
    order = page.run("all('[aria-label=\"All nodes\"] strong').map((one) => one.innerText)")
    assert order == ["2", "1", "3"] and "frontd-15" not in page.run("text()"), order


def timers_are_listed_shown_and_cancelled(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "later", "--timers")
    cluster.ctl("pub", "later", "remind", "--timer", MARKUP, "--after", "1d")
    cluster.ctl("pub", "later", "report", "--timer", "weekly", "--every", "7d")
    page.open(f"{cluster.url}/#/streams/later")
    tile_shows(page, "Timers", "2")
    page.click("Timers")
    page.shows(MARKUP, "every 7 d")
    fits(page)
    page.type("[name=timer]", MARKUP)
    page.press("Enter")
    page.shows("remind", within=TOP)
    page.click("Cancel…")
    plan_has(page, "It will not fire")
    page.click("Cancel the timer")
    done(page, "The timer is cancelled")
    tile_shows(page, "Waiting", "1")
    assert [one["name"] for one in get(cluster, "streams/later/timers")["items"]] == ["weekly"]
    cluster.ctl("stream", "delete", "later", "--now", "--yes", "later")


def queues_and_exchanges_have_the_names_of_their_clients(page: Browser, cluster: Cluster) -> None:
    place = {"vhost": "/", "durable": True, "auto_delete": False, "arguments": {}}
    route = {"source": "Shop:Orders", "destination": MARKUP, "destination_type": "queue"}
    file = cluster.folders[0] / "definitions.json"
    file.write_text(json.dumps({
        "queues": [{**place, "name": MARKUP, "arguments": {"x-max-length": 9}}],
        "exchanges": [{**place, "name": "Shop:Orders", "type": "topic"}],
        "bindings": [{**route, "vhost": "/", "routing_key": "order.*", "arguments": {}}],
    }))
    cluster.ctl("amqp", "import", str(file))
    cluster.ctl("pub", MARKUP, lines="a\nb\n")
    page.open(f"{cluster.url}/#/streams")
    page.shows(MARKUP, "x-max-length=9", within="[aria-label='AMQP queues']")
    page.shows("Shop:Orders", "topic", within="[aria-label='AMQP exchanges']")
    fits(page)
    page.click(MARKUP)
    tile_shows(page, "Ready", "2")
    page.shows("classic", "Shop:Orders", "order.*", within="[aria-label=AMQP]")
    fits(page)
    cluster.ctl("stream", "delete", MARKUP, "--now", "--yes", MARKUP)


CHECKS = [
    a_kafka_topic_is_one_thing,
    a_group_is_controlled_in_all_partitions_or_in_one,
    a_mirror_is_shown_and_its_copies_take_no_changes,
    a_topic_is_purged_and_deleted_as_a_whole,
    timers_are_listed_shown_and_cancelled,
    queues_and_exchanges_have_the_names_of_their_clients,
    nodes_are_grouped_by_machine,
]
