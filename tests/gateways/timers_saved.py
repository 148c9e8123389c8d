"""timers_saved: what the tests of timers in mirrors and backups share."""

import json
from typing import Any

from gateway_node import wait_for
from mirror_sites import Site

GROUP = "--priorities 1,3,9 --rate 1000/s"


def payloads(site: Site, stream: str = "jobs") -> list[str]:
    return site.do(f"read {stream}").split()


def waiting(site: Site, stream: str = "jobs") -> list[Any]:
    return sorted(site.ask(f"timer ls {stream}"), key=lambda timer: str(timer["name"]))


def names(site: Site, stream: str = "jobs") -> list[str]:
    return [timer["name"] for timer in waiting(site, stream)]


def fire(site: Site, name: str, stream: str = "jobs") -> None:
    """Let a new timer fire. All that were overdue have then fired, too."""
    site.do(f"pub {stream} {name} --after 1ms --timer {name}")
    wait_for(lambda: name in payloads(site, stream))


def prepare(site: Site) -> None:
    """Make the stream jobs, with timers that wait, have fired, were moved and were cancelled."""
    site.do("stream ensure jobs --timers")
    site.do(f"group ensure jobs workers {GROUP}")
    site.do("pub jobs urgent --priority 2")
    for name in "moved", "cancelled":
        site.do(f"pub jobs {name} --after 1d --timer {name}")
    site.do("pub jobs moved --after 30d --timer moved --priority 1")
    site.do("timer cancel jobs cancelled")
    site.do("pub jobs weekly --every 7d --after 1ms --timer weekly")
    wait_for(lambda: "weekly" in payloads(site))
    fire(site, "fired")


def seen(site: Site, stream: str = "jobs") -> object:
    """What must not change."""
    records = [json.loads(line) for line in site.records(stream).splitlines()]
    group = site.ask(f"group info {stream} workers")["spec"]
    assert records[0]["priority"] == 2
    settings = [group[name] for name in ("priorities", "weights", "rate")]
    return [each | {"stream": ""} for each in records], waiting(site, stream), settings


def goes_on(site: Site, before: object, stream: str = "jobs") -> None:
    """The site has all of it, fires new timers, and repeats none."""
    assert seen(site, stream) == before
    runs = payloads(site, stream)
    fire(site, f"new{len(runs)}", stream)
    assert payloads(site, stream) == [*runs, f"new{len(runs)}"]


def block(site: Site, payload: str = "first") -> None:
    """Make the stream jobs full. One run is on its way to it, and the timer `second` is overdue."""
    site.do("stream ensure jobs --timers --max-records 1 --set refuse_when_full=true")
    site.do("pub jobs full")
    site.do("pub jobs --after 1ms --timer first", payload)
    wait_for(lambda: not names(site))
    site.do("pub jobs second --after 1ms --timer second")


def unblock(site: Site, stream: str = "jobs") -> None:
    site.do(f"stream set {stream} max_records=0")
    wait_for(lambda: "second" in payloads(site, stream))
