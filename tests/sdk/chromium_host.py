"""chromium_host: runs js_driver.mjs in a headless Chromium. All drivers share one page."""

import base64
import itertools
import json
import sys
import threading
from concurrent.futures import Future
from contextlib import suppress
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "system/monitor"))

import browser  # noqa: E402


class Site(ThreadingHTTPServer):
    """A web site with an empty page, the driver and the package."""

    def __init__(self, package: Path) -> None:
        class Files(SimpleHTTPRequestHandler):
            def translate_path(self, path: str) -> str:
                is_driver = path == "/js_driver.mjs"
                return str(HERE / "js_driver.mjs") if is_driver else super().translate_path(path)

            def log_message(self, *_: object) -> None:
                pass

        super().__init__(("127.0.0.1", 0), lambda *given: Files(*given, directory=str(package)))
        self.origin = f"http://127.0.0.1:{self.server_port}"
        exports = json.loads((package / "package.json").read_text())["exports"]["."]
        entry = exports.get("browser", exports.get("default"))
        self.entry = entry if isinstance(entry, str) else entry["default"]
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Page:
    """The page with the drivers. Any thread may run a script in it, while others wait."""

    def __init__(self, site: Site, profile: Path, pin: str) -> None:
        # As if the user had installed the cluster's authority.
        key = base64.b64encode(base64.b32decode(pin.upper() + "====")).decode()
        self.browser = browser.Browser(profile, f"--ignore-certificate-errors-spki-list={key}")
        self.browser.open(site.origin)
        self.browser.wait(f"location.origin === '{site.origin}'")
        self.browser.run(
            f"""Promise.all([import("/js_driver.mjs"), import("/{site.entry}")]).then(
                ([{{ driver }}, railgun]) => {{ globalThis.newDriver = () => driver(railgun); }})"""
        )
        self.ids = itertools.count(self.browser.last_id + 1)
        self.waiting: dict[int, Future[Any]] = {}
        self.lock = threading.Lock()
        threading.Thread(target=self.receive, daemon=True).start()

    def receive(self) -> None:
        """Pass each result to its caller."""
        with suppress(EOFError):
            while True:
                message = self.browser.receive()
                if "id" in message:
                    self.waiting.pop(message["id"]).set_result(message)
                elif message["method"] == "Runtime.exceptionThrown":
                    self.browser.errors.append(json.dumps(message))

    def run(self, script: str, seconds: float) -> Any:
        """Return the value of a script. A promise is awaited."""
        result: Future[Any] = Future()
        with self.lock:
            number = next(self.ids)
            self.waiting[number] = result
            params = {"expression": script, "awaitPromise": True, "returnByValue": True}
            command = {"id": number, "method": "Runtime.evaluate", "params": params}
            line = json.dumps(command | self.browser.session)
            self.browser.commands.write(line.encode() + b"\0")
        message = result.result(seconds)
        assert "result" in message and "exceptionDetails" not in message["result"], message
        return message["result"]["result"].get("value")

    def close(self) -> None:
        """End the browser. An exception that nobody has caught is a failure."""
        self.browser.close()
        assert not self.browser.errors, self.browser.errors
