"""page_checks: uses the dashboard in a browser, on a running cluster of three nodes.

    page_checks.py ADMINCTL DIR DIR DIR

dashboard_test.c starts it. All checks share one browser, because its start is expensive. They run
in the order of CHECKS, and use what the earlier ones have stored.
"""

import json
import os
import re
import signal
import sys
from urllib.request import urlopen

import page_actions
import page_exact
import page_jobs
import page_kinds
import page_losses
import page_trace
from browser import Browser
from page_tools import MARKUP, Cluster, fits, log_in, offsets_shown, other_site, tile_shows

VIEWS = ["nodes", "", "streams", "streams/orders", "streams/orders/records", "groups"]
VIEWS += ["streams/orders/groups/shop", "topics?watch=%23", "mirrors", "connections", "users"]
VIEWS += ["exchanges", "exchanges/(default)"]


def the_old_address_leads_to_the_page(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("-N", "blue", "stream", "ensure", "paint")
    cluster.ctl("-N", "blue", "pub", "paint", "indigo")
    page.open(f"http://{cluster.read(0, 'frontd-0.http')}/?namespace=blue#paint")
    page.shows("indigo")
    assert page.run("location.origin") == cluster.url
    page.click("Streams")
    page.shows("paint", "Records/s")


def the_views_show_the_whole_cluster(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "orders", "--replicas", "3", "--description", MARKUP)
    cluster.ctl("pub", "orders", "-K", ":", lines="".join(f"k{i % 7}:{i}\n" for i in range(1, 121)))
    page.open(f"{cluster.url}/#/")
    page.shows("The cluster is healthy", "3 of 3 nodes up", "orders")
    page.click("Nodes")
    page.wait("text('[aria-label=\"All nodes\"]').match(/free of/g).length == 3")
    page.wait("text('[aria-label=Daemons]').match(/raftd|routerd/g).length == 6")
    assert "%" not in page.run("text()")
    page.open(f"{cluster.url}/#/streams/orders")
    page.wait("text('[aria-label=Replicas]').match(/leader|follower/g).length == 3")
    page.shows(MARKUP)
    tile_shows(page, "Next offset", "121")
    cluster.ctl("group", "ensure", "orders", "watchers")
    with cluster.consumer("watchers", "--name", MARKUP):
        page.open(f"{cluster.url}/#/streams/orders/groups/watchers")
        page.shows(MARKUP, within="[aria-label=Members]")
        page.click("Connections")
        page.wait(r"/railgun\s+adminctl\S*\s+1 consumer\s+default\s+3\s/.test(text('tbody'))")
        page.wait(r"/http\s+default\s+1\s/.test(text('tbody'))")


def records_are_found_by_offset_time_and_key(page: Browser, cluster: Cluster) -> None:
    page.open(f"{cluster.url}/#/streams/orders/records")
    offsets_shown(page, list(range(120, 70, -1)))
    page.click("Older")
    offsets_shown(page, list(range(70, 20, -1)))
    page.open(f"{cluster.url}/#/streams/orders/records?from=100")
    offsets_shown(page, list(range(100, 121)))
    page.type("input[placeholder=any]", "k3")
    page.press("Enter")
    offsets_shown(page, [101, 108, 115])
    page.open(f"{cluster.url}/#/streams/orders/records?key=k3")
    offsets_shown(page, list(range(115, 0, -7)))
    page.open(f"{cluster.url}/#/streams/orders/records?filter=k1,k3&last_per_key=true")
    offsets_shown(page, [120, 115])
    page.click("Publish…")
    page.type("dialog textarea", json.dumps({MARKUP: [12345678901234567891, {}]}))
    page.type("dialog [name=key]", MARKUP)
    page.type("dialog [placeholder]", f"<b>={MARKUP}")
    page.click("Publish")
    page.shows("Stored at offset 121", within="#toasts")
    stored = json.loads(cluster.ctl("-o", "json", "read", "orders", "--from", "121"))
    assert (stored["key"], stored["headers"]) == (MARKUP, [{"name": "<b>", "value": MARKUP}])
    seconds = f"{stored['ts_us'] // 10**6}.{stored['ts_us'] % 10**6:06}"
    page.open(f"{cluster.url}/#/streams/orders/records?from=@{seconds}&open=1")
    offsets_shown(page, [121])
    page.shows(json.dumps({MARKUP: [12345678901234567891, {}]}, indent=2), "Header <b>", MARKUP)


def blocked_keys_and_waiting_outputs_are_shown(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "steps")
    cluster.ctl("pub", "steps", "-K", "|", lines=f"{MARKUP}|1\n{MARKUP}|2\n")
    cluster.ctl("group", "ensure", "steps", "g", "--group-mode", "keyed", "--filter", "*.#")
    group = f"{cluster.url}/v1/streams/steps/groups/g"
    with urlopen(f"{group}/fetch?wait=100s", b"") as response:
        receipt = json.load(response)["messages"][0]["receipt"]
    urlopen(f"{group}/nack?delay=1h", receipt.encode()).close()
    page.open(f"{cluster.url}/#/streams/steps/groups/g")
    page.shows("keyed", "filter: *.#", within=".actions")
    page.shows(MARKUP, "delayed", within="[aria-label='Blocked keys']")
    # No target is stuck here, so the answers about the stream get an outbox in the browser.
    page.run("""void ((real) => window.fetch = async (url, ...rest) => {
        if (!url.endsWith("/streams/steps")) return real(url, ...rest);
        const outbox = [{target: "orders", records: 7, bytes: 700, reason: "it is fenced"}];
        return new Response(JSON.stringify({...await (await real(url, ...rest)).json(), outbox}));
    })(window.fetch)""")
    page.click("steps")
    page.shows("orders", "it is fenced", within="[aria-label='Outputs that wait']")
    page.click("Streams")
    cluster.ctl("stream", "delete", "steps", "--now", "--yes", "steps")


def a_group_is_controlled_from_the_page(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("group", "ensure", "orders", "shop", "--dlq", "dead")
    cluster.ctl("group", "seek", "orders", "shop", "--to", "121", "--yes", "shop")
    page.open(f"{cluster.url}/#/streams/orders/groups/shop")
    with cluster.consumer("shop", "--nack-every", "1", "--reject", "--reason", MARKUP):
        page.shows("121", "rejected", MARKUP, within="[aria-label='Dead letters']")
    page.shows("No consumer is attached")
    page.click("Groups")
    page.wait(r"/shop\s+orders\s+idle\s+0\s+none\s+0\s+1\s/.test(text('tbody'))")
    page.click("shop")
    page.click("Replay…")
    page.click("Replay")
    page.shows("No dead letters")
    page.shows("121", within="[aria-label='Pending messages']")
    page.click("Pause…")
    page.click("Pause")
    page.shows("The group is paused")
    page.click("Seek…")
    page.type("dialog [type=number]", "100")
    page.press("Enter")
    tile_shows(page, "Lag", "22")
    info = json.loads(cluster.ctl("-o", "json", "group", "info", "orders", "shop"))
    assert (info["is_paused"], info["floor"]) == (True, 99), info
    page.click("Resume…")
    page.click("Resume")
    page.shows("Pause…")


def a_failing_push_says_why(page: Browser, cluster: Cluster) -> None:
    with other_site() as url:
        cluster.ctl("push", "ensure", "orders", "hook", "--url", url)
        page.open(f"{cluster.url}/#/groups")
        page.shows("push: failing")
        page.click("hook")
        page.shows("The push fails, and tries again at 2", url)
        page.shows("501", within=".content > .notice:not(:empty)")
        cluster.ctl("push", "delete", "orders", "hook", "--yes", "hook")


def topics_are_watched(page: Browser, cluster: Cluster) -> None:
    page.open(f"{cluster.url}/#/topics?watch=news.%23")
    page.shows("live", within=".following")
    cluster.ctl("es", "pub", "news.today", MARKUP, index=2)
    page.shows("news.today", MARKUP)
    page.click("Publish…")
    page.type("dialog input", "news.later")
    page.press("Enter")
    page.shows("news.later", "2 received")
    page.run("$('.following input').click()")
    cluster.ctl("es", "pub", "news.held", "x")
    page.shows("3 received")
    assert "news.held" not in page.run("text()")
    page.run("$('.following input').click()")
    page.shows("news.held")


def the_rate_matches_the_load_of_all_nodes(page: Browser, cluster: Cluster) -> None:
    """Each rate that the tile shows, times the time for which it stands, adds up to the load."""
    page.open(f"{cluster.url}/#/")
    page.shows("Overview", "Busiest streams")
    replicas = json.loads(cluster.ctl("-o", "json", "stream", "info", "orders"))["replicas"]
    leader = next(replica["node"] for replica in replicas if replica["leads"])
    page.run(
        """window.seen = [];
        import("/dashboard/cluster.js").then(({ numbers }) => {
          numbers.addEventListener("change", () => {
            const ms = numbers.value?.daemons
              .find((one) => one.node == %d && one.daemon == "logd-0").uptime_ms;
            const tiles = all(".tile strong").map((one) => one.innerText);
            if (!numbers.problem && ms) seen.push([ms, tiles[0], tiles[2]]);
          });
        })"""
        % leader
    )
    page.wait("seen.length > 0")
    cluster.ctl("pub", "orders", "--rate", "2000", index=2, lines="load\n" * 6000)
    is_idle = "seen.at(-1)[1] == 0 && seen.at(-1)[2] == '–'"  # no latency was measured
    seen = page.wait(f"seen.length > {page.run('seen.length') + 1} && {is_idle} && seen")
    total = sum(
        float(re.sub("[^0-9.]", "", rate) or 0) * (ms - before[0]) / 1000
        for before, (ms, rate, _) in zip(seen, seen[1:])
    )
    assert abs(total - 6000) < 100, seen
    assert any(latency.endswith("s") for _, _, latency in seen), seen


def rates_survive_restarts_and_tables_many_rows(page: Browser, cluster: Cluster) -> None:
    rates = page.run(
        """import("/dashboard/rates.js").then(({ Interval }) => {
          const logd = (node, epoch, uptime_ms, value) => ({ node, daemon: "logd-0", epoch,
            uptime_ms, counters: [{ name: "railgun_n", value }], histograms: [] });
          const before = [logd(1, 1, 9000, 5000), logd(2, 1, 9000, 700)];
          return [[logd(1, 2, 500, 40), logd(2, 1, 11000, 900)], [logd(3, 1, 9000, 5000)]]
            .map((after) => new Interval(before, after, 2000).rate("logd", "n") ?? "unknown");
        })"""
    )
    assert rates == [120, "unknown"], rates
    table = page.run(
        """import("/dashboard/table.js").then(({ Table }) => {
          const column = { title: "N", value: (n) => n, format: String };
          const table = new Table("", [column], { sort: "N" });
          table.show([undefined, ...Array(9999).keys()]);
          const cells = table.element.querySelectorAll("td, .pager span");
          return [...cells].map((one) => one.textContent);
        })"""
    )
    assert table == [*map(str, range(9998, 9948, -1)), "1–50 of 10,000"], table


def a_refresh_during_a_load_is_not_lost(page: Browser, cluster: Cluster) -> None:
    """The answer that is under way may be older than the user's change."""
    loads = page.run(
        """import("/dashboard/poll.js").then(async ({ poll }) => {
          const end = new AbortController();
          let loads = 0;
          poll(end.signal, async () => loads++, () => {});
          dispatchEvent(new Event("refresh"));
          await new Promise((done) => setTimeout(done));
          end.abort();
          return loads;
        })"""
    )
    assert loads == 2, loads


def work_does_not_follow_the_user_to_another_namespace(page: Browser, cluster: Cluster) -> None:
    outcomes = page.run(
        """Promise.all(["address", "api", "partitions"].map((name) =>
          import(`/dashboard/${name}.js`))).then(async ([{ remember }, { get }, each]) => {
          const parts = Array(2).fill({ names: ["streams", "orders"] }), step = async () => {};
          const work = [get(parts[0].names), each.askEach(parts, step),
            each.preview("DELETE", parts[0].names, {})];
          remember({ namespace: "blue" });
          return Promise.all(work.map((one) => one.then(() => "done", String)));
        })"""
    )
    assert all("another namespace" in one for one in outcomes), outcomes


def every_view_fits_a_phone_and_keeps_the_focus(page: Browser, cluster: Cluster) -> None:
    page.screen(360, 740, "dark")
    for view in VIEWS:
        page.open(f"{cluster.url}/#/{view}")
        page.wait("$('.view') && isSettled() && !text().includes('Reading…')")
        fits(page)
        assert page.run("document.documentElement.scrollWidth") == 360, view
        assert page.run("!window.hit && !$('main img, main i, main b')"), view
    page.open(f"{cluster.url}/#/streams/{MARKUP.replace('/', '%2F')}%")
    page.wait("$('.failed') && !$('main img')")
    page.screen(1280, 800)
    page.open(f"{cluster.url}/#/streams?search=orders")
    page.shows("6,121")
    while page.run("document.activeElement.innerText") != "orders":
        page.press("Tab")
    cluster.ctl("pub", "orders", "one more")
    page.shows("6,122")
    page.press("Enter")
    page.shows("Next offset")


def a_page_of_another_origin_gets_nothing(page: Browser, cluster: Cluster) -> None:
    assert page.errors == [], page.errors
    with other_site() as url:
        page.open(url)
        page.shows("another site")
    outcomes = page.run(
        """const node = %s, records = `${node}/v1/streams/orders/records`;
        const opens = (source) => new Promise((done) => {
          source.onopen = () => done(true);
          source.onerror = () => done(source.close() ?? false);
        });
        const blind = { method: "POST", mode: "no-cors", referrerPolicy: "no-referrer", body: "x" };
        Promise.all([
          fetch(records).then(() => true, () => false),
          fetch(`${node}/v1/cluster`).then(() => true, () => false),
          opens(new EventSource(records)),
          opens(new WebSocket(`${node.replace("http", "ws")}/v1/socket`)),
          ...[records, `${node}/v1/streams/orders/groups/shop/pause`]
            .map((url) => fetch(url, blind).then(() => false, () => false)),
        ])"""
        % json.dumps(cluster.url)
    )
    assert not any(outcomes), outcomes
    assert json.loads(cluster.ctl("-o", "json", "stream", "info", "orders"))["records"] == 6122
    assert not json.loads(cluster.ctl("-o", "json", "group", "info", "orders", "shop"))["is_paused"]
    page.errors.clear()


def a_token_logs_in_until_it_is_revoked(page: Browser, cluster: Cluster) -> None:
    token = cluster.token("boss", "--role", "root")
    page.open(f"{cluster.url}/#/users")
    page.shows("role root")
    page.click("Log in")
    log_in(page, re.sub(r".{8}@", "AAAAAAAA@", token))
    page.shows("refused this token")
    log_in(page, token)
    page.shows("boss", "root", "blue")
    assert "rgt1" not in page.run("location.href + JSON.stringify(performance.getEntries())")
    cluster.ctl("user", "delete", "boss", "--yes", "boss")
    page.shows("The login has ended")


def a_page_follows_a_stream_through_the_death_of_frontd(page: Browser, cluster: Cluster) -> None:
    cluster.ctl("stream", "ensure", "ticks", "--replicas", "3")
    page.open(f"{cluster.url}/#/streams/ticks/records?follow=1")
    log_in(page, cluster.token("guest", "--role", "read"))
    page.shows("live", within=".following")
    assert "Nodes" not in page.run("text('header')")
    for first in (1, 61, 121):
        cluster.ctl("pub", "ticks", lines="before\n" * 30)
        offsets_shown(page, list(range(first + 29, 0, -1)))
        pid = cluster.pid(0, "frontd-0")
        os.kill(pid, signal.SIGSTOP)  # so that it passes on none of the next records
        try:
            cluster.ctl("pub", "ticks", lines="meanwhile\n" * 30)
        finally:
            os.kill(pid, signal.SIGKILL)
    offsets_shown(page, list(range(180, 0, -1)))
    page.shows("180 received")
    page.click("Log out")


def faults_are_shown_as_unknown_or_stale(page: Browser, cluster: Cluster) -> None:
    page.shows("Local user", within=".bar")
    page.open(f"{cluster.url}/#/")
    cluster.ctl("stream", "ensure", "growing", "--replicas", "1")
    with cluster.hung(2, "logd-0"):
        page.shows("The cluster is degraded", "What to do:", "numbers of node 3 are missing")
        tile_shows(page, "Published", "–")  # node 3 may be storing records
        page.shows("≥", within="[data-label=Connections]")
        page.click("Nodes")
        page.wait("all('[aria-label=\"All nodes\"] tr:last-child .unknown').length == 3")
        cluster.ctl("stream", "move", "growing", "--to", "1,2,3")
        page.shows("default/growing", "1, 2, 3", within="[aria-label='Moves under way']")
        # The planner names five of the streams that wait, in no fixed order.
        page.wait(r"/(\w+\/\S+, ){4}\w+\/.*\s+a node is down.*repair_after/"
                  """.test(text("[aria-label='Moves that wait']"))""")
    with cluster.hung(0, "frontd-0"):
        page.shows("This is the state of", within=".stale")
        page.shows("Cluster: unknown", within=".bar")
    page.wait("!$('.stale')")


CHECKS = [
    the_old_address_leads_to_the_page,
    the_views_show_the_whole_cluster,
    records_are_found_by_offset_time_and_key,
    blocked_keys_and_waiting_outputs_are_shown,
    a_group_is_controlled_from_the_page,
    a_failing_push_says_why,
    topics_are_watched,
    the_rate_matches_the_load_of_all_nodes,
    rates_survive_restarts_and_tables_many_rows,
    a_refresh_during_a_load_is_not_lost,
    work_does_not_follow_the_user_to_another_namespace,
    every_view_fits_a_phone_and_keeps_the_focus,
    *page_actions.CHECKS,
    *page_jobs.CHECKS,
    *page_kinds.CHECKS,
    *page_losses.CHECKS,
    *page_exact.CHECKS,
    *page_trace.CHECKS,
    a_page_of_another_origin_gets_nothing,
    a_token_logs_in_until_it_is_revoked,
    a_page_follows_a_stream_through_the_death_of_frontd,
    faults_are_shown_as_unknown_or_stale,
]


def main() -> None:
    """Run all checks. The first one that fails ends the program."""
    cluster = Cluster(sys.argv[1], sys.argv[2:])
    page = Browser(cluster.folders[0] / "browser")
    try:
        page.screen(1280, 800)
        for check in CHECKS:
            print(check.__name__, flush=True)
            check(page, cluster)
        assert page.errors == [], page.errors
    finally:
        page.close()


if __name__ == "__main__":
    main()
