"""page_logins: logs in to the dashboard in a browser, with a real OpenID Connect issuer. Also
checks that the page follows its user's rights, and the death of its node.

    page_logins.py BUILD_DIR [WORD...]

page_logins_test.c starts it. With SCREENSHOTS=FOLDER, it saves the pages that it has checked.
"""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from functools import cache
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

sys.path.append(str(Path(__file__).resolve().parents[2] / "gateways"))

from browser import Browser  # noqa: E402
from gateway_node import PATIENCE, Node, main, node_command, run, wait_for  # noqa: E402
from page_tools import log_in, other_site  # noqa: E402

PROFILE = TemporaryDirectory(prefix="rg-browser-")
RESOURCE = "resource=https://streams.example"


@cache
def browser() -> Browser:
    """All tests share one browser, because its start is expensive."""
    page = Browser(Path(PROFILE.name))
    page.screen(1100, 620)
    return page


def look(page: Browser, name: str) -> None:
    if folder := os.environ.get("SCREENSHOTS"):
        page.screenshot(Path(folder, f"{name}.png"))


def address_of(node: Node) -> str:
    return (node.dir / "run/frontd-0.address").read_text().strip()


class Company:
    """An issuer, and a node whose user `ops` has the people with that role."""

    def __init__(self, provider: "subprocess.Popen[str]", issuer: str, node: Node) -> None:
        self.provider, self.issuer, self.node = provider, issuer, node
        self.page = browser()
        self.url = f"http://{address_of(node)}/"
        node.adminctl("user", "add", "ops", "--role", "operator")
        node.adminctl("user", "bind", "ops", "claim:realm_access.roles=ops")

    def tell(self, **options: object) -> list[str]:
        """Change the issuer's options. Return its events since the last call."""
        assert self.provider.stdin and self.provider.stdout
        print(json.dumps(options), file=self.provider.stdin, flush=True)
        return list(json.loads(self.provider.stdout.readline()))

    def register(self, url: str) -> None:
        """Register the dashboard at this URL with the issuer, and open it."""
        client = {"redirect_uris": [url], "token_endpoint_auth_method": "none"}
        client["grant_types"] = ["authorization_code", "refresh_token"]
        with closing(HTTPConnection(urlsplit(self.issuer).netloc, timeout=PATIENCE)) as link:
            link.request("POST", "/reg", json.dumps(client), {"Content-Type": "application/json"})
            assert link.getresponse().status == 201
        self.page.open(url)

    def go_to_issuer(self) -> None:
        self.page.send("Network.clearBrowserCookies")
        self.page.click(f"Log in with {urlsplit(self.issuer).netloc}")
        self.page.wait("usable('[name=login]').length")

    def answer_issuer(self, name: str) -> None:
        self.page.type("[name=login]", name)
        self.page.type("[name=password]", "any")
        self.page.press("Enter")
        self.page.click("Continue")

    def log_in(self, name: str) -> None:
        self.go_to_issuer()
        self.answer_issuer(name)


@contextmanager
def company(**settings: str) -> Iterator[Company]:
    pipe = subprocess.PIPE
    command = node_command("oidc_provider.mjs")
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as provider:
        assert provider.stdout
        issuer = provider.stdout.readline().strip()
        usual = {"issuer": issuer, "audience": "streams", "client_id": "dashboard"}
        settings = {**usual, "parameters": RESOURCE, **settings}
        env = {f"RAILGUN_FRONTD_OIDC_{name.upper()}": value for name, value in settings.items()}
        with Node("--nats-port", "0", env=env | {"RAILGUN_FRONTD_LISTEN_LOCAL": "none"}) as node:
            yield Company(provider, issuer, node)
            assert browser().errors == [], browser().errors


@contextmanager
def proxy(target: str, paths: list[str]) -> Iterator[str]:
    """Serve the node below /tools/railgun/, and note the paths that a proxy would log."""

    class Forward(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            paths.append(self.path)
            with closing(HTTPConnection(target, timeout=PATIENCE)) as link, suppress(OSError):
                path = self.path.removeprefix("/tools/railgun")
                link.request("GET", path, headers={**self.headers, "Connection": "close"})
                answer = link.getresponse()
                self.send_response(answer.status)
                for name in "Content-Type", "Content-Security-Policy":
                    self.send_header(name, answer.headers.get(name, ""))
                self.end_headers()
                while piece := answer.read1():
                    self.wfile.write(piece)

        def log_message(self, *_: object, **__: object) -> None:
            pass

    with other_site(Forward) as url:
        yield f"{url}tools/railgun/"


def test_a_person_logs_in_behind_a_proxy_path_and_out_again(_: Node) -> None:
    paths: list[str] = []
    with company() as corp, proxy(address_of(corp.node), paths) as url:
        page = corp.page
        corp.tell(refreshes=True)
        corp.register(url)
        page.open(f"{url}#/nodes")
        page.shows("Log in with")
        look(page, "login")
        corp.log_in("ann")
        page.shows("ann@corp.example as ops: operator", within=".bar")
        page.wait("text('h1') == 'Nodes' && isSettled()")
        look(page, "logged-in")
        assert page.run("location.href") == f"{url}#/nodes"
        history = json.dumps(page.send("Page.getNavigationHistory"))
        assert not [text for text in [*paths, history] if "eyJ" in text]
        assert not [path for path in paths if "code=" in path]
        page.send("Page.navigate", url=f"{url}?error=stray")
        page.wait("!location.search && text('h1') == 'Overview'")
        page.shows("ann@corp.example", within=".bar")
        policy = page.run("fetch('.').then((r) => r.headers.get('Content-Security-Policy'))")
        assert f"connect-src 'self' {corp.issuer};" in policy
        page.click("Log out")
        page.shows("You are logged out")
        look(page, "logged-out")
        assert page.run("sessionStorage.length + localStorage.length") == 0
        wait_for(lambda: "revoked" in corp.tell())
        page.click(f"log out of {urlsplit(corp.issuer).netloc}")
        page.shows("sign-out", within="body")
        page.open(url)
        corp.log_in("bob")
        page.shows("the node does not admit you")
        look(page, "not-bound")
        logs = "".join(log.read_text() for log in corp.node.dir.glob("log/*.log"))
        assert 'person="bob@corp.example"' in logs and "eyJ" not in logs


def test_a_response_of_another_login_is_refused(_: Node) -> None:
    with company() as corp:
        page = corp.page
        corp.register(corp.url)
        for response, problem in (
            ("'code=a&state=other'", "was not started in this tab"),
            ("`code=a&state=${state}&iss=https://other.example`", "not from the node's issuer"),
            ("`code=a&state=${state}`", "not from the node's issuer"),
            ("`code=a&state=${state}&iss=${settings.issuer}`", "(invalid_grant)"),
        ):
            corp.go_to_issuer()
            page.open(f"{corp.url}dashboard/issuer.json")
            attempt = "const {state, settings} = JSON.parse(sessionStorage['attempt /']);"
            query = page.wait(attempt + response)
            page.send("Page.navigate", url=f"{corp.url}?{query}")
            page.shows(problem)
            assert page.run("location.search + sessionStorage.length") == "0"
        for secret, problem in ("nonce", "belongs to another login"), ("verifier", "invalid_grant"):
            corp.go_to_issuer()
            form = page.run("location.href")
            page.open(f"{corp.url}dashboard/issuer.json")
            page.wait(f"""sessionStorage['attempt /'] = JSON.stringify(
              {{...JSON.parse(sessionStorage['attempt /']), {secret}: 'x'.repeat(43)}})""")
            page.open(form)
            corp.answer_issuer("ann")
            page.shows(problem)
        corp.go_to_issuer()
        page.click("[ Cancel ]")
        page.shows("The issuer has refused the login", "access_denied")


def test_a_login_is_renewed_or_says_that_it_has_expired(_: Node) -> None:
    with company() as corp:
        page = corp.page
        token = corp.node.adminctl("user", "add", "till", "--role", "write,admin").strip()
        server = {"RAILGUN_SERVER": token}
        run(corp.node.program, "stream", "ensure", "ticks", env=server)
        corp.tell(seconds=12, refreshes=True)
        corp.register(corp.url)
        page.open(f"{corp.url}#/streams/ticks/records?follow=1")
        corp.log_in("ann")
        page.shows("live", within=".following")
        wait_for(lambda: "refresh_token" in corp.tell())
        page.run("Object.defineProperty(document, 'hidden', {value: true, configurable: true}); 0")
        wait_for(lambda: "refresh_token" in corp.tell())  # now only the live view makes requests
        run(corp.node.program, "pub", "ticks", "later", env=server)
        page.shows("later")  # the first token has expired by now
        page.run("delete document.hidden")
        page.click("Log out")
        corp.tell(refreshes=False)
        corp.log_in("ann")
        page.shows("ann@corp.example", within=".bar")
        page.shows("Your login has expired")
        look(page, "expired")
        assert page.run("location.hash") == "#/streams/ticks/records?follow=1"


def test_only_a_token_for_the_nodes_audience_is_used(_: Node) -> None:
    for settings, shown in (
        ({"parameters": ""}, "access token is opaque"),
        ({"parameters": "resource=https://other.example"}, "is for another audience"),
        ({"parameters": "", "audience": "streams, dashboard"}, "ann@corp.example as ops"),
    ):
        with company(**settings) as corp:
            corp.register(corp.url)
            corp.log_in("ann")
            corp.page.shows(shown, within="body")


def open_as(node: Node, view: str, *user: str) -> Browser:
    """Add a user, and open a view with its token."""
    page = browser()
    page.open(f"http://{address_of(node)}/#{view}")
    page.wait("sessionStorage.clear() ?? true")
    page.send("Page.reload")
    page.click("Log in", within=".bar")
    log_in(page, node.adminctl("user", "add", *user))
    page.shows(user[0], within=".user")
    return page


def test_the_page_follows_a_change_of_the_users_role(node: Node) -> None:
    node.adminctl("stream", "ensure", "orders")
    page = open_as(node, "/streams/orders", "clerk", "--role", "read")
    buttons = "isSettled() && usable('main button').map((one) => one.innerText).join()"
    can_delete = f"/Delete/.test({buttons})"
    page.wait(f"isSettled() && !{can_delete} && !text('header').includes('Nodes')")
    node.adminctl("user", "set", "clerk", "--role", "operator")
    page.wait(f"{can_delete} && text('header').includes('Nodes')")
    node.adminctl("user", "set", "clerk", "--role", "read")
    page.shows("clerk read", within=".user")
    page.wait(f"isSettled() && !{can_delete} && text('h1') == 'orders'")


def test_a_link_into_another_namespace_is_refused(node: Node) -> None:
    for namespace in "default", "blue":
        node.adminctl("-N", namespace, "stream", "ensure", "paint")
        node.adminctl("-N", namespace, "pub", "paint", f"of {namespace}")
    page = open_as(node, "/streams/paint/records?namespace=blue", "reader", "--role", "read")
    page.shows("Not allowed", "the namespace blue")
    look(page, "namespace")
    assert "of default" not in page.run("text()")
    node.adminctl("user", "set", "reader", "--role", "read", "--rule", "allow sub blue/stream:#")
    page.shows("of blue")
    page.open(f"http://{address_of(node)}/#/streams?namespace=green")
    page.click("Go to your namespace default")
    page.click("Streams", within="header")
    page.shows("paint")


def test_a_page_whose_node_dies_links_to_the_other_nodes(_: Node) -> None:
    with Node("--cluster-port", "28300") as first:
        joining = "--join", first.adminctl("cluster", "token").strip(), "--cluster-port"
        with Node(*joining, "28400") as second, Node(*joining, "28500") as third:
            first.adminctl("cluster", "status", "--wait")
            page, here = browser(), address_of(third)
            page.open(f"http://{here}/#/")
            page.shows("healthy")
            third.signal_all(signal.SIGKILL)
            page.shows("Node 3 does not answer", here, address_of(first), within="body")
            look(page, "outage")
            assert "healthy" not in page.run("text('body')")
            third.options += "--port", here.rpartition(":")[2]
            third.up()
            page.wait("!text('body').includes('does not answer') && !$('main').hidden")
            third.signal_all(signal.SIGKILL)
            page.click(address_of(second))
            page.shows("The cluster is degraded")


if __name__ == "__main__":
    try:
        main(globals(), "--nats-port", "0")
    finally:
        browser().close()
