"""AMQP's queues and routes at a second site."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event

import amqp_saved as saved
from amqp_saved import DAY_MS, LARGE, OPTIONS, QUEUES, RELAY, channel_at, send, streams, take
from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site

WEST = Node(*OPTIONS)
ALL = ",".join(QUEUES)


def sites(node: Node, name: str) -> tuple[Site, Site]:
    east = Site(node, name)
    saved.declare(east)
    return east, Site(WEST, name)


def mirror(site: Site, source: Site, options: str) -> str:
    """Return the command's error."""
    words = f"mirror ensure m --from {source.url} --secret-file - {options}"
    return site.error(words, source.secret)


def remarks(site: Site, kind: str) -> str:
    found = site.ask("mirror info m")["remarks"]
    return "\n".join(each["remark"] for each in found if each["kind"] == kind)


def test_routing_works_without_a_declare_after_each_switch(node: Node) -> None:
    east, west = sites(node, "back")
    with channel_at(east) as channel:
        channel.queue_declare("passing")
        channel.queue_bind("passing", "dead")
        channel.exchange_declare("passing", "fanout")
        send(channel, "later", "", b"tomorrow", headers={"x-delay": DAY_MS})
    for old, new, body in (east, west, LARGE), (west, east, b"small"):
        assert not mirror(new, old, f"--streams {ALL},passing")
        saved.fill(old, body)
        new.do("mirror verify m")
        with channel_at(old) as channel:  # just before the switch
            channel.queue_bind("jobs", "orders", old.url)
            channel.exchange_bind("inner", "amq.direct", old.url)
        old.do(f"stream freeze {ALL},passing.#")  # the west has no such queue
        new.do(f"mirror promote m {ALL}")
        saved.has_the_messages(new, body)
        saved.routes(new)
        with channel_at(new) as channel:
            for exchange in "orders", "amq.direct":
                send(channel, exchange, old.url, b"late")
                assert take(channel, "jobs")[0] == b"late"
        wait_for(lambda: len(new.ask(f"timer ls {RELAY}")) == 1)
    assert streams(west) == {*QUEUES, RELAY} and west.error("es info passing")
    for site in east, west:
        site.do("mirror delete m --yes m")


def test_a_publisher_at_the_copy_waits_for_a_forced_promotion(node: Node) -> None:
    east, west = sites(node, "lost")
    saved.fill(east)
    west.mirror(east)
    west.do("mirror verify m")
    with channel_at(west) as channel, ThreadPoolExecutor() as pool, east.link.cut():
        refused = WEST.metric("publish_refused_total")
        early = pool.submit(send, channel, "orders", "order.early", b"early")
        wait_for(lambda: WEST.metric("publish_refused_total") > refused)
        west.do("mirror promote m --accept-loss")
        early.result(PATIENCE)
        saved.has_the_messages(west)
        assert take(channel, "jobs")[0] == b"early"
    saved.routes(west)
    west.do("mirror delete m --yes m")


def test_busy_workers_at_both_sites_finish_each_retried_job_once(node: Node) -> None:
    east, west = sites(node, "busy")
    done: list[int] = []
    is_over = Event()
    retrying = {"x-dead-letter-exchange": "inner", "x-message-ttl": 50, "x-expires": DAY_MS}
    with channel_at(east) as channel:
        channel.queue_unbind("failed", "dead")
        channel.queue_declare("pause", durable=True, arguments=retrying)
        channel.queue_bind("pause", "dead")
        for number in range(200):
            send(channel, "later", "", b"%d" % number, headers={"x-delay": 20 * number})

    def work(site: Site) -> None:
        with channel_at(site) as own:
            own.queue_declare("pause", durable=True, arguments=retrying)
            own.queue_bind("pause", "dead")
            own.basic_qos(prefetch_count=5)
            for method, _, body in own.consume("jobs", inactivity_timeout=0.1):
                if is_over.is_set():
                    return
                if method and int(body) < allowed:
                    done.append(int(body))
                    own.basic_ack(method.delivery_tag)
                elif method:
                    own.basic_reject(method.delivery_tag, requeue=False)

    west.mirror(east)
    west.do("mirror verify m")
    east.mirror(west)
    allowed = 0
    with ThreadPoolExecutor() as pool:
        worker = pool.submit(work, east)
        try:
            wait_for(lambda: east.ask("stream info pause")["next_offset"] > 1)
            for old, new in [(east, west), (west, east)] * 2:
                former, worker = worker, pool.submit(work, new)
                old.switch_to(new)
                assert "CONNECTION_FORCED" in str(former.exception(PATIENCE))
                allowed += 50
                wait_for(lambda: len({*done}) == allowed)
            for name in "pause", RELAY, "jobs":
                wait_for(lambda: east.ask(f"stream info {name}")["records"] == 0)
        finally:
            is_over.set()
        worker.result()
    assert sorted(done) == [*range(200)]
    for site in east, west:
        site.do("mirror delete m --yes m")


def test_incomplete_routing_stops_a_planned_switch(node: Node) -> None:
    east, west = sites(node, "lacking")
    east.do("stream ensure plain")
    east.do("stream ensure history")
    with channel_at(east) as there, channel_at(west) as here:
        there.queue_bind("history", "inner")
        here.exchange_declare("inner", "direct", durable=True)
        here.exchange_declare("own", "fanout", durable=True)
        assert mirror(west, east, f"--streams {ALL} --dry-run")
        assert "'history' has no copy" in mirror(west, east, f"--streams {ALL},plain")
        assert "'history' has no copy" in west.error("mirror verify m")
        assert "exchange 'inner'" in mirror(west, east, "--exclude history")
        east.do("stream freeze #")
        assert "exchange 'inner'" in west.error("mirror promote m --timeout 3s")
        west.do("mirror promote m plain")
        west.do("es delete inner --yes inner")
        here.exchange_bind("dead", "own")
    wait_for(lambda: not remarks(west, "missing") and "'dead'" in remarks(west, "changed"))
    assert "only this site has the exchange 'own'" in remarks(west, "changed")
    assert "as a whole" in west.error("mirror promote m jobs")
    west.do("mirror promote m")
    saved.routes(west)
    west.do("mirror delete m --yes m")


def test_a_site_with_a_relay_of_its_own_stops_a_planned_switch(node: Node) -> None:
    east, west = sites(node, "taken")
    with channel_at(west) as here:
        here.queue_declare("own", durable=True, arguments={"x-dead-letter-exchange": ""})
    assert "the name is taken" in mirror(west, east, "")
    east.do("stream freeze #")
    assert "Nothing was changed" in west.error("mirror promote m --timeout 3s")
    west.do("mirror delete m --yes m")


def test_a_user_with_rules_must_be_allowed_to_read_the_relay(node: Node) -> None:
    east, west = sites(node, "ruled")
    for user, names in ("narrow", [*QUEUES]), ("wide", [*QUEUES, RELAY]):
        rules = [f"--rule=allow sub stream:{name}" for name in names]
        east.secret = node.adminctl("-N", "ruled", "user", "add", user, *rules)
        assert (f"allow sub stream:{RELAY}" in mirror(west, east, "")) == (user == "narrow")
    east.switch_to(west)
    saved.routes(west)
    west.do("mirror delete m --yes m")


def test_a_users_own_stream_with_the_relays_name_switches_like_any_other(node: Node) -> None:
    east, west = Site(node, "own"), Site(WEST, "own")
    east.do(f"stream ensure {RELAY}")
    east.do(f"pub {RELAY} first")
    west.mirror(east)
    west.do("mirror verify m")
    east.switch_to(west)
    west.do(f"pub {RELAY} second")
    assert west.do(f"read {RELAY} -f %p,") == "first,second,"


def test_the_only_queue_ends_empty_and_leaves_no_copy(node: Node) -> None:
    east, west = Site(node, "only"), Site(WEST, "only")
    with channel_at(east) as channel:
        channel.queue_declare("lone", durable=True)
        assert not mirror(west, east, "--streams lone")
        west.do("mirror verify m")
        assert streams(west) == {"lone"}
        channel.queue_delete("lone")
    wait_for(lambda: not streams(west))
    west.do("mirror delete m --yes m")


def test_an_ended_queue_leaves_no_copy(node: Node) -> None:
    east, west = sites(node, "ended")
    with channel_at(east) as channel:
        channel.queue_declare("deleted", durable=True)
        channel.queue_declare("brief", durable=True, auto_delete=True)
        channel.queue_declare("emptied", durable=True)
        for queue in "deleted", "brief", "emptied", "retry":
            channel.queue_bind(queue, "inner")
            send(channel, "", queue, b"old")
        west.mirror(east)
        west.do("mirror verify m")
        with east.link.cut():
            channel.basic_cancel(channel.basic_consume("brief", print, auto_ack=True))
            channel.queue_delete("deleted")
            channel.queue_purge("emptied")
            channel.queue_delete("emptied")
            channel.queue_delete("retry")
            channel.queue_unbind("jobs", "inner")
            channel.queue_declare("retry", durable=True, arguments=QUEUES["retry"])
            send(channel, "", "retry", b"new")
    east.switch_to(west)
    assert streams(west) == {*QUEUES, RELAY}
    assert "deleted" in west.do("stream ls --deleted")
    with channel_at(west) as channel:
        send(channel, "inner", "", b"for nobody")
        assert take(channel, "retry")[0] == b"new" and not channel.basic_get("jobs")[0]
        channel.queue_delete("retry")
    wait_for(lambda: "'retry' is not copied" in remarks(west, "left_behind"))
    assert "retry" not in streams(west)
    east.mirror(west)
    west.do("stream freeze #")
    assert "stream 'retry': it stays read-only" in east.error("mirror promote m")
    east.do("stream delete retry --yes retry")
    east.do("mirror promote m")
    for site in east, west:
        site.do("mirror delete m --yes m")


def test_the_copies_of_queues_outlive_a_wiped_source(node: Node) -> None:
    east, west = sites(node, "wiped")
    with channel_at(east) as channel:
        send(channel, "", "retry", b"precious")
    west.mirror(east)
    west.do("mirror verify m")
    with east.link.cut():
        for name in *QUEUES, RELAY:
            east.do(f"stream delete {name} --yes {name} --now")
    for name in QUEUES:
        west.wait(name, state="orphaned")
    west.do("mirror promote m --accept-loss")
    with channel_at(west) as channel:
        assert take(channel, "retry")[0] == b"precious"
    west.do("mirror delete m --yes m")


if __name__ == "__main__":
    with WEST:
        main(globals(), *OPTIONS)
