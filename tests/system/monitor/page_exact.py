"""page_exact: checks that the dashboard shows, and acts on, exactly what the user has chosen."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from browser import Browser
from page_tools import Cluster, fits, offsets_shown


def the_selector_names_the_exchange_of_the_address(page: Browser, cluster: Cluster) -> None:
    for name in "alerts", "weather":
        cluster.ctl("es", "ensure", name)
    page.open(f"{cluster.url}/#/topics?exchange=alerts")
    page.wait("all('[aria-label=Exchange] option').some((one) => one.value == 'weather')")
    assert page.run("$('[aria-label=Exchange]').value") == "alerts"


def a_record_is_shown_with_its_exact_text(page: Browser, cluster: Cluster) -> None:
    payload = '{"a":"x  y"}'
    cluster.ctl("stream", "ensure", "spaces")
    cluster.ctl("pub", "spaces", payload, "--key", "two  spaces", "--header", "note=also  two")
    page.open(f"{cluster.url}/#/streams/spaces/records?from=1&open=1")
    page.shows("Show the raw text")
    row, opened = page.run("[$('.message summary').innerText, $('.opened').innerText]")
    assert "two  spaces" in row and payload in row, row
    assert "two  spaces" in opened and "also  two" in opened and payload not in opened, opened
    page.run("$('.opened input').click()")
    assert page.run("$('.opened pre').innerText") == payload


def a_search_goes_on_until_it_finds_a_record(page: Browser, cluster: Cluster) -> None:
    """One step of a search reads 64 MiB."""
    cluster.ctl("stream", "ensure", "haystack", "--replicas", "1")
    cluster.ctl("pub", "haystack", lines="needle\n" + f"{'x' * 500_000}\n" * 200)
    page.open(f"{cluster.url}/#/streams/haystack/records?text=needle")
    offsets_shown(page, [1])
    page.shows("1 record found from offset 1 to 201")
    cluster.ctl("stream", "delete", "haystack", "--yes", "haystack")


def a_focused_button_keeps_its_row(page: Browser, cluster: Cluster) -> None:
    focused = page.run(
        """Promise.all([import("/dashboard/table.js"), import("/dashboard/dom.js")])
          .then(([{ Table }, { button }]) => {
            const column = { title: "Action", cell: (name) => button(name, () => {}) };
            const table = new Table("", [column], { key: String });
            $("main").append(table.element);
            table.show(["a", "b", "c"]);
            table.element.querySelectorAll("td button")[1].focus();
            const seen = [["b", "c"], ["x", "y", "b", "c"], ["x", "y", "c"]].map((rows) => {
              table.show(rows);
              return [table.element.querySelector("tbody").textContent,
                table.element.querySelector(":focus")?.textContent ?? "none"];
            });
            table.element.remove();
            return seen;
          })"""
    )
    assert focused == [["bc", "b"], ["xybc", "b"], ["xyc", "none"]], focused


@contextmanager
def subscriber(cluster: Cluster, user: str) -> Iterator[None]:
    """Keep a connection of a new user open for a while."""
    env = os.environ | {"RAILGUN_SERVER": cluster.token(user, "--role", "read")}
    command = [cluster.adminctl, "es", "sub", "quiet"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=env) as process:
        try:
            yield
        finally:
            process.terminate()
            cluster.ctl("user", "delete", user, "--yes", user)


def a_users_link_lists_only_that_users_connections(page: Browser, cluster: Cluster) -> None:
    users = "String(all('td[data-title=User]').map((cell) => cell.innerText).sort())"
    with subscriber(cluster, "sal"), subscriber(cluster, "sales"):
        page.open(f"{cluster.url}/#/connections?search=sal")
        page.wait(f"{users} == 'sal,sales'")
        page.open(f"{cluster.url}/#/connections?user=sal")
        page.shows("Connections of sal")
        page.wait(f"{users} == 'sal'")
        page.run("$('td[data-title=Program]').textContent = 'w'.repeat(255)")
        fits(page)


CHECKS = [
    the_selector_names_the_exchange_of_the_address,
    a_record_is_shown_with_its_exact_text,
    a_search_goes_on_until_it_finds_a_record,
    a_focused_button_keeps_its_row,
    a_users_link_lists_only_that_users_connections,
]
