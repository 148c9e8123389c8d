"""page_actions: the checks of page_checks that change things from the dashboard.

They run on the screen of a phone, and each view and dialog must fit it.
"""

import json
import subprocess
import time
from collections.abc import Callable
from http.client import HTTPConnection
from typing import Any
from urllib.parse import urlsplit
from urllib.request import urlopen

from browser import WAIT_SECONDS, Browser
from page_tools import (
    MARKUP, Cluster, OtherSite, fits, log_in, offsets_shown, other_site, tile_shows,
)

TOP = "dialog:last-of-type"
DEAD = "[aria-label='Dead letters']"
PARTITIONS = ["state", "state._p1", "state._p3", "state._p4"]


def info(cluster: Cluster, kind: str, *names: str) -> Any:
    """Return what adminctl says about a stream, group or push."""
    return json.loads(cluster.ctl("-o", "json", kind, "info", *names))


def fill(page: Browser, **texts: str) -> None:
    """Type into inputs of the newest dialog, and press Enter. In a name, __ stands for a dot."""
    for name, text in texts.items():
        page.type(f"{TOP} [name='{name.replace('__', '.')}']", text)
    fits(page)
    page.press("Enter")


def plan_has(page: Browser, *texts: str) -> None:
    """Wait for a plan with these texts."""
    page.shows(*texts, within=f"{TOP} .plan")
    fits(page)


def done(page: Browser, text: str) -> None:
    """Wait until the dialogs have closed with this message."""
    page.shows(text, within="#toasts")
    page.wait("!$('dialog')")
    page.run("$('#toasts').replaceChildren()")


def offers(page: Browser, *labels: str) -> None:
    """Wait until exactly these buttons open a dialog."""
    page.wait(f"""isSettled() && String(all("main button").map((one) => one.innerText)
      .filter((label) => label.endsWith("…"))) == String({json.dumps(labels)})""")


def until(condition: Callable[[], bool]) -> bool:
    """Wait for a condition, and return whether it has come."""
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.1)
    return condition()


def logged(cluster: Cluster, *words: str) -> bool:
    """Wait for a line with these words in the audit log of the page's node."""
    logs = list(cluster.folders[0].glob("log/frontd*.log"))
    return until(lambda: any(all(word in line for word in ("audit=1", *words))
                             for log in logs for line in log.read_text().splitlines()))


def keys_are_set_and_deleted_and_gaps_are_passed(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "values", "--table")
    cluster.ctl("pub", "values", "-K", ":", lines="quiet:1\n" + "busy:2\n" * 9999)
    page.open(f"{cluster.url}/#/streams/values")
    tile_shows(page, "Keys", "2")
    page.type("[name=table-key]", MARKUP)
    page.press("Enter")
    page.shows(f"{MARKUP} has no value")
    page.click("Set the key…")
    page.type(f"{TOP} textarea", MARKUP)
    fill(page, ttl="1h")
    done(page, "The key is set")
    page.shows(MARKUP, "Time to live", within=".opened")
    fits(page)
    cluster.ctl("put", "values", MARKUP, "newer")
    page.click("Delete the key…")
    page.click("Delete")
    page.shows("has changed meanwhile", within=".problem")
    page.click("Cancel")
    page.shows("newer", within=".opened")
    page.click("Delete the key…")
    page.click("Delete")
    done(page, "The key is deleted")
    page.open(f"{cluster.url}/#/streams?search=VALues")
    page.shows("table, 2 keys")
    page.open(f"{cluster.url}/#/streams/values/records")
    offsets_shown(page, [10003, 10000, 1])
    page.shows("tombstone")
    cluster.ctl("stream", "delete", "values", "--now", "--yes", "values")


def a_stream_is_created_and_changed_after_a_plan(page: Browser, cluster: Cluster) -> None:
    page.screen(375, 740)
    page.open(f"{cluster.url}/#/streams")
    page.click("New stream…")
    fill(page, name="orders")
    page.shows("orders exists already", within=".problem")
    fill(page, name="jobs", description=MARKUP, max_age_ms="7")
    page.shows("'7' has no unit", within=".problem")
    page.run("dispatchEvent(new Event('refresh'))")
    fill(page, max_age_ms="7d")
    plan_has(page, "The stream jobs is created", "max_age: 7d", MARKUP)
    assert "jobs" not in cluster.ctl("stream", "ls")
    page.press("Tab")
    page.press("Enter")
    done(page, "The stream is created")
    page.click("Change…")
    page.wait("$('[name=max_age_ms]').value == '7d'")
    fill(page, max_age_ms="1d")
    plan_has(page, "max_age_ms: 7d → 1d", "may remove data")
    fill(page, confirm="job")
    page.shows("Type jobs to confirm", within=TOP)
    assert info(cluster, "stream", "jobs")["version"] == 1
    fill(page, confirm="jobs")
    done(page, "The settings are changed")
    spec = info(cluster, "stream", "jobs")["spec"]
    assert (spec["max_age_ms"], spec["description"]) == (86400000, MARKUP), spec
    page.click("Change…")
    fill(page, max_records="5")
    plan_has(page, "max_records: no limit → 5")
    cluster.ctl("stream", "ensure", "jobs", "--version", "9", "--description", "newer")
    fill(page, confirm="jobs")
    page.shows("Somebody has changed it", within=TOP)
    page.click("Back")
    page.click("Cancel")
    page.wait("!$('dialog')")


def a_change_reaches_all_partitions_of_a_kafka_topic(page: Browser, cluster: Cluster) -> None:
    """Partition 2 is missing, and the last stream only has a name like a partition."""
    labels = "kafka.partitions=4\nkafka.config.cleanup.policy=compact"
    for name in PARTITIONS:
        cluster.ctl("stream", "ensure", name, "--labels", labels if name == "state" else "")

    def stored(path: str) -> list[object]:
        return [info(cluster, "stream", name, "--partition", "0")["spec"].get(path) or None
                for name in PARTITIONS]

    page.open(f"{cluster.url}/#/streams/state")
    page.shows("kafka.config.cleanup.policy")
    page.click("Change…")
    fill(page, others="subjects=state.x", max_age_ms="1h")
    plan_has(page, "3 of the 4 partitions of the Kafka topic state", "max_age_ms: for ever → 1h")
    page.shows("is compacted", within=TOP)
    cluster.ctl("stream", "ensure", "state._p1", "--version", "9", "--description", "newer")
    fill(page, confirm="state")
    done(page, "The settings are changed")
    assert stored("max_age_ms") == [3600000, 3600000, 3600000, None]
    cluster.ctl("stream", "set", "state", "--partition", "0", "max_age=2h")
    page.shows("The partitions differ in: max_age_ms")
    page.open(f"{cluster.url}/#/streams/state._p1")
    page.shows("newer")
    page.click("Change…")
    fill(page, max_age_ms="0")
    plan_has(page, "1h → for ever", "2h → for ever")
    page.click("Change")
    done(page, "The settings are changed")
    assert stored("max_age_ms") == [None] * 4


def a_missing_partition_stops_a_seek_but_no_pause(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("group", "ensure", "state._p3", "g")
    page.open(f"{cluster.url}/#/streams/state/groups/g")
    page.click("Seek…")
    page.run("$('dialog select').value = 'latest'")
    page.click("Seek")
    page.shows("A partition is deleted", within=TOP)
    page.click("Cancel")
    page.wait("!$('dialog')")
    page.click("Pause…")
    page.click("Pause")
    done(page, "The group is paused")
    assert info(cluster, "group", "state._p3", "g")["is_paused"]


def a_plan_warns_before_it_harms_a_kafka_topic(page: Browser, cluster: Cluster) -> None:
    for name, partition in zip(PARTITIONS[::-1], (None, 3, 1, 0)):
        cluster.ctl("pub", name, "x")
        page.open(f"{cluster.url}/#/streams/{name}?partition=0")
        page.shows(name if partition is None else f"partition {partition}", within="h1")
        for clicks in ("Purge…", "Show the plan"), ("Delete…",):
            for label in clicks:
                page.click(label)
            plan_has(page, "1 record")
            if partition is None:
                assert "Kafka" not in page.run(f"text('{TOP}')")
            else:
                page.shows(f"only partition {partition} of", "state is compacted", within=TOP)
            page.wait("all('dialog').map((one) => one.close()).length == 0")
        cluster.ctl("stream", "delete", name, "--all-partitions", "--now", "--yes", name)


def a_group_is_created_and_its_dead_letters_are_handled(page: Browser, cluster: Cluster) -> None:
    page.click("New group…")
    fill(page, name="workers", dlq__stream="jobs.dead")
    plan_has(page, "on the stream jobs", "jobs.dead is created")
    page.click("Create")
    done(page, "The group is created")
    cluster.ctl("pub", "jobs", lines="broken 1\nbroken 2\nbroken 3\ninnocent\n")
    group = f"{cluster.url}/v1/streams/jobs/groups/workers"
    for _ in range(3):
        with urlopen(f"{group}/fetch?wait=100s&limit=1", b"") as response:
            receipt = json.load(response)["messages"][0]["receipt"]
        urlopen(f"{group}/nack?reject=true", receipt.encode()).close()
    tile_shows(page, "Dead letters", "3")
    page.wait("/[0-9] m?s/.test(text('[data-label=\"Lag in time\"]'))")
    page.wait(f'all("{DEAD} tbody tr").length == 3')
    fits(page)
    page.click("Replay…")
    plan_has(page, "offset 3")
    page.click("Replay")
    done(page, "1 dead letter replayed")
    page.click("Change…")
    fill(page, max_in_flight="7")
    plan_has(page, "max_in_flight: 10000 → 7")
    page.click("Change")
    done(page, "The settings are changed")
    page.click("jobs")
    page.click("Purge…")
    page.click("Show the plan")
    plan_has(page, "removes 4 records", "1–4", "The group workers misses up to 2 records")
    cluster.ctl("pub", "jobs", "later")
    fill(page, confirm="jobs")
    done(page, "4 records removed")
    assert info(cluster, "stream", "jobs")["records"] == 1
    page.click("workers")
    page.click("1", within=DEAD)
    page.shows("broken 1", within=".opened")
    page.open(f"{cluster.url}/#/streams/jobs/records?from=2&open=1")
    page.shows("no record at offset 2")
    page.open(f"{cluster.url}/#/streams/jobs/groups/workers")
    page.click("Drop all…")
    plan_has(page, "forgets 2 dead letters")
    page.click("Drop")
    done(page, "2 dead letters dropped")
    assert info(cluster, "group", "jobs", "workers")["dead"] == 0
    assert logged(cluster, "purge jobs") and logged(cluster, "jobs@workers DROP")


def a_push_is_created_retried_and_deleted(page: Browser, cluster: Cluster) -> None:
    class Receiver(OtherSite):
        status = 503
        seen: list[str] = []

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.seen.append(self.headers["Authorization"])
            self.send_response(self.status)
            self.send_header("Retry-After", "3000")
            self.end_headers()

    with other_site(Receiver) as url:
        page.open(f"{cluster.url}/#/groups")
        page.click("New push…")
        secret = "Basic c2VzYW1lOg=="
        fill(page, headers=f"Authorization: {secret}", name="hook", stream="jobs", push__url=url)
        plan_has(page, url, "(secret)")
        page.click("Create")
        page.shows("whsec_", within=TOP)
        page.press("Tab")
        page.press("Enter")
        done(page, "The push is created")
        page.click("Retry now…")
        Receiver.status = 200
        page.click("Retry")
        done(page, "The push tries again")
        tile_shows(page, "Lag in time", "none")
        assert set(Receiver.seen) == {secret}, Receiver.seen
        page.click("Delete…")
        plan_has(page, "done up to offset 5", "its secret is lost")
        fill(page, confirm="hook")
        done(page, "The push is deleted")


def payloads_are_searched_and_downloaded(page: Browser, cluster: Cluster) -> None:
    lines = "".join(f"a Needle {i}\n" if i % 100 == 0 else "hay\n" for i in range(6, 6006))
    cluster.ctl("pub", "jobs", lines=lines)
    page.open(f"{cluster.url}/#/streams/jobs/records")
    page.type("[name=text]", "needle")
    page.press("Enter")
    offsets_shown(page, list(range(6000, 1000, -100)))
    page.click("Older")
    offsets_shown(page, list(range(1000, 0, -100)))
    page.open(f"{cluster.url}/#/streams/jobs/records?from=first&text=needle")
    offsets_shown(page, list(range(100, 5100, 100)))
    page.click("Newer")
    offsets_shown(page, list(range(5100, 6100, 100)))
    fits(page)
    folder = cluster.folders[0] / "downloads"
    page.send("Page.setDownloadBehavior", behavior="allow", downloadPath=str(folder))
    page.click("Download…")
    page.run("$('dialog select').value = 'all'")
    page.click("Download")
    done(page, "60 records downloaded")
    page.run("$('.message').open = true")
    page.click("Download the payload")
    for file in folder / "jobs.jsonl", folder / "payload-5100":
        assert until(lambda: file.exists() and file.stat().st_size > 0), file
    exported = cluster.ctl("read", "jobs", "-o", "json").splitlines()
    saved = (folder / "jobs.jsonl").read_text().splitlines()
    assert [*map(json.loads, saved)] == [json.loads(one) for one in exported if "Needle" in one]
    assert (folder / "payload-5100").read_text() == "a Needle 5100"


def a_connection_to_another_node_is_closed(page: Browser, cluster: Cluster) -> None:
    client = HTTPConnection("127.0.0.1", int(cluster.read(2, "frontd-0.port")), timeout=100)
    client.request("GET", "/v1/whoami")
    client.getresponse().read()
    address = f"127.0.0.1:{client.sock.getsockname()[1]}"
    page.open(f"{cluster.url}/#/connections?search={address}")
    page.shows("1 connection.")
    page.click("Close…")
    plan_has(page, "Node 3 closes the http connection", address)
    page.click("Close the connection")
    done(page, "The connection is closed")
    client.sock.makefile("rb").read()  # it ends
    assert logged(cluster, "CLOSE_CONNECTION 3-")


def graphs_begin_with_the_history_of_the_node(page: Browser, cluster: Cluster) -> None:
    """A page that is not polling has only what the node has kept."""

    def samples() -> int:
        with urlopen(f"{cluster.url}/v1/streams/jobs/groups/workers/history") as answer:
            return sum("lag_ms" in one["numbers"] for one in json.load(answer)["samples"])

    page.open("about:blank")
    assert until(lambda: samples() > 2)
    hidden = "Object.defineProperty(document, 'hidden', {value: true})"
    page.send("Page.enable")  # or the script is not run
    script = page.send("Page.addScriptToEvaluateOnNewDocument", source=hidden)
    for view in ("", "topics", "streams/jobs", "streams/jobs/groups/workers"):
        page.open(f"{cluster.url}/#/{view}")
        page.wait("""isSettled() && $(".chart") && all(".chart")
          .filter((chart) => !/latency|Age|sync/.test(chart.ariaLabel))
          .every((chart) => [...chart.querySelectorAll(".line")]
          .some((line) => line.getAttribute("d").includes("L")))""")
    assert page.run("document.hidden")
    page.send("Page.removeScriptToEvaluateOnNewDocument", **script)
    page.send("Page.disable")
    page.open("about:blank")


def a_user_gets_only_what_its_rights_allow(page: Browser, cluster: Cluster) -> None:
    rules = ["--rule", "allow sub stream:jobs", "--rule", "allow manage stream:jobs@workers"]

    def may_manage() -> bool:
        words = ["auth", "can-i", "manage", "stream:jobs@workers", "--user", "clerk"]
        return subprocess.call(cluster.command(0, *words), stdout=subprocess.DEVNULL) == 0

    page.open(f"{cluster.url}/#/streams/jobs")
    page.click("Log in")
    log_in(page, cluster.token("clerk", *rules))
    page.shows("clerk", within=".bar")
    page.shows("Next offset", "workers")
    offers(page)
    page.click("workers")
    page.shows("Done up to offset")
    offers(page, "Pause…", "Seek…", "Delete…")
    assert "Pending messages" not in page.run("text()")
    # The user must be quicker than the page, which closes its dialogs when it learns of new rights.
    page.run("""void ((real) => window.fetch = async (url, ...rest) => {
        const answer = await real(url, ...rest);
        if (url.endsWith("/whoami")) await window.rightsMayArrive;
        return answer;
    })(window.fetch)""")
    page.run("void (window.rightsMayArrive = new Promise((done) => window.letRightsIn = done))")
    page.click("Pause…")
    cluster.ctl("user", "set", "clerk", *rules[:2])
    assert until(lambda: not may_manage())
    page.click("Pause")
    page.shows("rule", within=".problem")
    assert logged(cluster, "request denied", "user=clerk", "verb=manage")
    page.run("letRightsIn()")
    page.wait("!$('dialog')")
    page.click("jobs")
    page.click("Log out")
    page.shows("Local user", within=".bar")
    page.click("Delete…")
    plan_has(page, "6,001 records", "The group workers is deleted", "undelete")
    fill(page, confirm="jobs")
    done(page, "The stream is deleted")
    command = cluster.command(0, "stream", "info", "jobs")
    assert subprocess.run(command, capture_output=True, check=False).returncode != 0
    for name in ("jobs", "jobs.dead"):
        cluster.ctl("stream", "delete", name, "--now", "--yes", name)
    page.screen(1280, 800)


def the_page_works_below_a_prefix_and_names_its_origin(page: Browser, cluster: Cluster) -> None:
    class Proxy(OtherSite):
        """Serves the node below /a/b/, and below /wrong/ without passing on Host."""

        def do_GET(self) -> None:
            prefix = next((one for one in ("/a/b/", "/wrong/") if self.path.startswith(one)), None)
            if prefix is None:
                return self.send_error(404)
            if prefix == "/wrong/":
                del self.headers["Host"]
            node = HTTPConnection(urlsplit(cluster.url).netloc)
            node.request("GET", self.path[len(prefix) - 1 :], headers=dict(self.headers))
            answer = node.getresponse()
            self.send_response(answer.status)
            self.send_header("Content-Type", answer.headers["Content-Type"])
            self.end_headers()
            self.wfile.write(answer.read())
            return node.close()

    with other_site(Proxy) as url:
        page.open(f"{url}a/b/#/streams")
        page.shows("orders")
        page.wait("$('.logo img').naturalWidth > 0 && getComputedStyle($('main')).padding != '0px'")
        page.open(f"{url}wrong/")
        page.shows(f"refuses the origin {url[:-1]}", f"pages of {url[:-1]}", "http.origins")


CHECKS = [
    a_stream_is_created_and_changed_after_a_plan,
    a_group_is_created_and_its_dead_letters_are_handled,
    a_push_is_created_retried_and_deleted,
    payloads_are_searched_and_downloaded,
    keys_are_set_and_deleted_and_gaps_are_passed,
    a_change_reaches_all_partitions_of_a_kafka_topic,
    a_missing_partition_stops_a_seek_but_no_pause,
    a_plan_warns_before_it_harms_a_kafka_topic,
    a_connection_to_another_node_is_closed,
    graphs_begin_with_the_history_of_the_node,
    a_user_gets_only_what_its_rights_allow,
    the_page_works_below_a_prefix_and_names_its_origin,
]
