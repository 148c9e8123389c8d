"""Timers, priorities and rates at a second site."""

from confluent_kafka import Producer  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from mirror_sites import Site
from timers_saved import block, fire, goes_on, names, payloads, prepare, seen, unblock

WEST = Node("--listen", "127.0.0.1")


def mirror(site: Site, source: Site, options: str) -> str:
    return site.do(f"mirror ensure m --from {source.url} --secret-file - {options}", source.secret)


def test_timers_go_there_and_back_with_their_stream(node: Node) -> None:
    east, west = Site(node, "back"), Site(WEST, "back")
    prepare(east)
    east.do("stream ensure other --timers")
    east.do("stream ensure plain._timers")
    matchers = "--streams jobs,other.*,plain"
    assert "jobs._timers" in mirror(west, east, f"{matchers} --dry-run")
    for old, new in (east, west), (west, east):
        mirror(new, old, matchers)
        new.do("mirror verify m")
        before = seen(old)
        old.do("stream freeze jobs")
        new.do("mirror promote m jobs")
        goes_on(new, before)
    assert [each["stream"] for each in west.ask("mirror info m")["copies"]] == [
        "jobs",
        "jobs._timers",
    ]
    for site in east, west:
        site.do("mirror delete m --yes m")


def test_an_overdue_timer_fires_only_after_the_promotion(node: Node) -> None:
    east, west = Site(node, "overdue"), Site(WEST, "overdue")
    block(east)
    west.mirror(east)
    east.switch_to(west)
    unblock(west)
    fire(west, "last")
    assert payloads(west) == ["full", "first", "second", "last"]
    assert payloads(east) == ["full", "first"]
    west.do("mirror delete m --yes m")


def test_a_lost_site_loses_no_run_whose_name_was_used_again(node: Node) -> None:
    east, west = Site(node, "default"), Site(WEST, "default")
    east.do("stream ensure jobs --timers")
    west.mirror(east)
    # An open transaction keeps all later records of the stream from its copy.
    config = {"transactional.id": "open", "transaction.timeout.ms": "600000"}
    producer = Producer({"bootstrap.servers": node.address("kafka"), **config})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce("jobs", b"hidden")
    producer.flush(PATIENCE)
    east.do("pub jobs later --after 30d --timer later")
    west.wait("jobs._timers", end=2)
    east.do("pub jobs precious --after 2s --timer cart")
    wait_for(lambda: east.ask("stream info jobs")["next_offset"] == 3)
    backup = f"stream backup jobs {node.dir}/a.tar --timeout 2s"
    wait_for(lambda: "open transaction" in east.error(backup))  # a stall gives another error
    assert not (node.dir / "a.tar").exists()
    east.do("pub jobs again --after 30d --timer cart")
    west.wait("jobs._timers", source_end=4)
    with east.link.cut():
        west.do("mirror promote m jobs --accept-loss")
    # On a slow machine, the timer has fired before it was copied.
    was_copied = west.wait("jobs._timers")["end"] > 2
    fire(west, "last")
    assert payloads(west) == ["precious"] * was_copied + ["last"]
    assert names(west) == ["later"]
    west.do("mirror delete m --yes m")


def test_a_copy_follows_when_timers_are_turned_on_and_off(node: Node) -> None:
    east, west = Site(node, "turned"), Site(WEST, "turned")
    east.do("stream ensure jobs")
    mirror(west, east, "--streams jobs")
    west.wait("jobs")
    east.do("stream set jobs timers=true")
    east.do("pub jobs later --after 30d --timer later")
    west.wait("jobs._timers", end=2)
    west.do(f"stream backup jobs {node.dir}/copy.tar")
    west.do(f"stream restore {node.dir}/copy.tar --as own")
    fire(west, "new", "own")
    assert names(west, "own") == ["later"]
    east.do("stream set jobs timers=false --allow-data-loss")
    wait_for(lambda: len(west.ask("mirror info m")["copies"]) == 1)
    west.do("mirror delete m --yes m")


def test_jobs_that_urgent_ones_have_passed_are_not_lost(node: Node) -> None:
    east, west = Site(node, "passed"), Site(WEST, "passed")
    usual = [str(number) for number in range(20_000)]
    east.do("stream ensure jobs")
    east.do("group ensure jobs g --priorities strict --set max_in_flight_member=1000")
    east.do("pub jobs", "\n".join(usual))
    east.do("pub jobs first --priority 2")
    assert east.do("consume jobs -g g -n 1") == "first\n"
    east.do("pub jobs second --priority 2")
    east.do(f"stream backup jobs {node.dir}/passed.tar")
    west.do(f"stream restore {node.dir}/passed.tar --as file")
    west.mirror(east)
    east.switch_to(west)
    for stream, urgent in ("jobs", ["second"]), ("file", ["first", "second"]):
        got = west.do(f"consume {stream} -g g -n {len(urgent + usual)} --prefetch 1000").split()
        assert got[: len(urgent)] == urgent and sorted(got) == sorted(urgent + usual)
    west.do("mirror delete m --yes m")


if __name__ == "__main__":
    with WEST:
        main(globals())
