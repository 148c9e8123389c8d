"""page_tools: what the checks of the dashboard share."""

import json
import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from browser import Browser

MARKUP = '<img src=x onerror="window.hit=1"><i>"\'&amp;</script>'


class Cluster:
    """The nodes, by their index. The page is that of the first."""

    def __init__(self, adminctl: str, folders: list[str]) -> None:
        self.adminctl = adminctl
        self.folders = [Path(folder) for folder in folders]
        self.url = f"http://127.0.0.1:{self.read(0, 'frontd-0.port')}"

    def read(self, index: int, name: str) -> str:
        """Return the first word of a file in the run directory."""
        return (self.folders[index] / "run" / name).read_text().split()[0]

    def command(self, index: int, *words: str) -> list[str]:
        """Return a command line of adminctl."""
        return [self.adminctl, "--dir", str(self.folders[index]), *words]

    def ctl(self, *words: str, index: int = 1, lines: str = "") -> str:
        """Run adminctl, and return its output."""
        return subprocess.check_output(self.command(index, *words), input=lines, text=True)

    def token(self, *words: str) -> str:
        """Add a user, and return its connection string."""
        return self.ctl("user", "add", *words).strip()

    def pid(self, index: int, daemon: str) -> int:
        """Return the process of a daemon."""
        return int(self.read(index, f"{daemon}.lock"))

    @contextmanager
    def consumer(self, group: str, *words: str, stream: str = "orders") -> Iterator[None]:
        """Consume a stream for a while, on the third node."""
        command = self.command(2, "consume", stream, "-g", group, *words)
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            try:
                yield
            finally:
                process.terminate()

    @contextmanager
    def hung(self, index: int, daemon: str) -> Iterator[None]:
        """Let a daemon hang for a while."""
        pid = self.pid(index, daemon)
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGCONT)


class OtherSite(BaseHTTPRequestHandler):
    """Serves a small page, and answers POST with 501."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<main>another site</main>")

    def log_message(self, *_: object, **__: object) -> None:
        pass


@contextmanager
def other_site(handler: type[BaseHTTPRequestHandler] = OtherSite) -> Iterator[str]:
    """Run a web server, and give its URL."""
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as site:
        threading.Thread(target=site.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{site.server_port}/"
        site.shutdown()


def fits(page: Browser) -> None:
    """Wait until no column, label or button is hidden, cut off, or beside the screen."""
    clipped = """all("main :is(.table, td, th:has(button), summary > *, dd, button, text), dialog")
      .filter((one) => one.textContent && one.parentNode.checkVisibility()).filter((one) => {
        const { left, right, width } = one.getBoundingClientRect();
        const within = (one.ownerSVGElement ?? document.body).getBoundingClientRect();
        return !width || left < within.left || right > within.right ||
          (!one.ownerSVGElement && one.scrollWidth > one.clientWidth + 1);
      }).map((one) => one.textContent)"""
    page.wait(f"const cut = {clipped}; if (cut.length) throw Error(cut.join('|')); isSettled()")
    page.wait("""all(".message summary > :not(:empty)").every((cell) => /[A-Z]/.test(
      getComputedStyle(cell, "::before").content) != $(".titles").checkVisibility())""")


def tile_shows(page: Browser, label: str, value: str) -> None:
    """Wait until a tile has exactly this value."""
    page.wait(f"""text("[data-label='{label}'] strong") === "{value}" """)


def column(within: str, title: str) -> str:
    """Return a script that gives the texts in a column of a table."""
    cells = json.dumps(f"{within} td[data-title='{title}']")
    return f"all({cells}).map((cell) => cell.innerText)"


def column_shows(page: Browser, within: str, title: str, wanted: list[str]) -> None:
    """Wait until a column has exactly these texts."""
    page.wait(f"JSON.stringify({column(within, title)}) == JSON.stringify({json.dumps(wanted)})")


def log_in(page: Browser, token: str) -> None:
    """Fill in the login form with the keyboard."""
    page.type("input[type=password]", token)
    page.press("Enter")


def offsets_shown(page: Browser, wanted: list[int]) -> None:
    """Wait until exactly these records are listed."""
    page.wait(f"String(all('.message').map((row) => row.dataset.offset)) == String({wanted})")
