"""page_trace: checks the dashboard's search for one message."""

from browser import Browser
from page_tools import MARKUP, Cluster, fits, offsets_shown


def a_message_is_traced_into_its_dead_letter(page: Browser, cluster: Cluster) -> None:
    trace_id = "4bf92f3577b34da6a3ce929d0e0e4736"
    parent = f"traceparent=00-{trace_id}-00f067aa0ba902b7-01"
    cluster.ctl("stream", "ensure", "traced")
    cluster.ctl("group", "ensure", "traced", "shipping")
    cluster.ctl("group", "ensure", "traced", "billing", "--dlq", "traced-dead")
    cluster.ctl("pub", "traced", MARKUP, "--id", "order 4711", "--header", parent)
    cluster.ctl("consume", "traced", "-g", "billing", "--reject", "--reason", MARKUP, "--idle", "1s")
    cluster.ctl("pub", "traced", lines="another\n" * 3)
    page.open(f"{cluster.url}/#/")
    page.click("Trace")
    page.type("input[name=value]", "order 4711")
    page.press("Enter")
    page.shows("1 record found", "shipping", "waiting", f"A dead letter: REJECTED, {MARKUP}")
    page.click(trace_id)
    page.shows("2 records found", "This is a dead letter of traced, group billing")
    fits(page)
    assert page.run("window.hit") is None
    page.click("Open the dead letter")
    offsets_shown(page, [1])
    page.open(f"{cluster.url}/#/streams/traced/records?text={trace_id}")
    offsets_shown(page, [1])
    for name in "traced", "traced-dead":
        cluster.ctl("stream", "delete", name, "--yes", name)


CHECKS = [a_message_is_traced_into_its_dead_letter]
