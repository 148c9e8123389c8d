"""browser: controls a headless Chromium through its DevTools protocol, over two pipes.

Two rules keep a test from being faster than the page. No wait looks at a view whose address has
been left. And a test clicks and types only where a person could, after all parts have loaded.
The parts of a view are refreshed separately: after a change, wait for the part that you use next.
"""

import base64
import json
import os
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

WAIT_SECONDS = 90
FLAGS = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-extensions",
    "--disable-sync",
    "--disable-smooth-scrolling",
    "--hide-scrollbars",  # on a phone, they fade in many frames
    "--kiosk",  # or tabs and toolbar are drawn too
    # Each of these would load a page that nobody sees.
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess",
    "--no-first-run",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    "--remote-debugging-pipe",
]
# Helpers for the scripts of the tests.
PRELUDE = """
const $ = (selector) => document.querySelector(selector);
const all = (selector) => [...document.querySelectorAll(selector)];
const text = (selector = "main") => $(selector).innerText;
const isSettled = () => !$(".loading, dialog:not([open])");
const usable = (selector) => !isSettled() ? [] : all(selector).filter((one) =>
  (all("dialog").at(-1) ?? document).contains(one) && one.checkVisibility() &&
  !one.disabled && !one.ariaDisabled);
"""
# The address changes at once, but the event that replaces the view comes later.
ARRIVED = """
if (window.isLeaving === undefined) {
  window.isLeaving = false;
  navigation.addEventListener("navigate", (event) => window.isLeaving ||= event.hashChange);
  addEventListener("hashchange", () => window.isLeaving = false);
}
if (window.isLeaving) throw Error("the old view is still there");
"""


class BrowserError(Exception):
    """A command or a script has failed."""


class Browser:
    """One browser with one tab. It ends when this process does."""

    def __init__(self, profile: Path, *flags: str) -> None:
        its_input, commands = os.pipe()
        answers, its_output = os.pipe()
        program = os.environ.get("CHROMIUM") or shutil.which("chromium") or "chromium"
        sandbox = ["--no-sandbox"] if os.geteuid() == 0 else []
        self.process = subprocess.Popen(
            ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null', "sh", program]
            + [*FLAGS, *flags, *sandbox, f"--user-data-dir={profile}", "about:blank"],
            stdin=its_input,
            stdout=its_output,
            stderr=subprocess.DEVNULL,
        )
        os.close(its_input)
        os.close(its_output)
        self.commands = os.fdopen(commands, "wb", buffering=0)
        self.answers = answers
        self.unread = b""
        self.last_id = 0
        self.session: dict[str, str] = {}
        self.errors: list[str] = []  # uncaught exceptions, and breaches of the security policy
        self.failed_loads: list[str] = []
        target = self.send("Target.createTarget", url="about:blank")["targetId"]
        attached = self.send("Target.attachToTarget", targetId=target, flatten=True)
        self.session = {"sessionId": attached["sessionId"]}
        self.send("Runtime.enable")
        self.send("Log.enable")
        self.send("Emulation.setFocusEmulationEnabled", enabled=True)

    def close(self) -> None:
        """End the browser."""
        self.commands.close()
        self.process.wait()

    def receive(self) -> Any:
        """Return the next message."""
        while b"\0" not in self.unread:
            piece = os.read(self.answers, 1 << 20)
            if not piece:
                raise EOFError("chromium has ended, or is not installed")
            self.unread += piece
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def send(self, method: str, **params: object) -> Any:
        """Send a command, and return its result."""
        self.last_id += 1
        command = {"id": self.last_id, "method": method, "params": params, **self.session}
        self.commands.write(json.dumps(command).encode() + b"\0")
        while (message := self.receive()).get("id") != self.last_id:
            event = message.get("params", {})
            if "exceptionDetails" in event or event.get("entry", {}).get("source") == "security":
                self.errors.append(json.dumps(event))
            elif (entry := event.get("entry", {})).get("source") == "network":
                self.failed_loads.append(f"{entry.get('url')}: {entry['text']}")
        if "error" in message:
            raise BrowserError(message["error"])
        return message["result"]

    def run(self, script: str) -> Any:
        """Return the value of a script in the page. A promise is awaited."""
        answer = self.send(
            "Runtime.evaluate",
            expression=f"{{{PRELUDE}{script}}}",
            awaitPromise=True,
            returnByValue=True,
        )
        if details := answer.get("exceptionDetails"):
            raise BrowserError(details.get("exception", {}).get("description") or details)
        return answer["result"].get("value")

    def wait(self, script: str) -> Any:
        """Wait until a script has a true value, and return it."""
        deadline = time.monotonic() + WAIT_SECONDS
        last: object = None
        while time.monotonic() < deadline:
            try:
                if last := self.run(ARRIVED + script):
                    return last
            except BrowserError as error:  # the page or the element is not there yet
                last = error
            time.sleep(0.1)
        says = self.run("`${location} says: ${text('body')}`")
        raise TimeoutError(f"{script}: {last}\n{says}\nFailed loads: {self.failed_loads[-5:]}")

    def shows(self, *texts: str, within: str = "main") -> None:
        """Wait until the page shows all these texts."""
        self.wait(f"{json.dumps(texts)}.every((one) => text({json.dumps(within)}).includes(one))")

    def open(self, url: str) -> None:
        """Go to a URL. If only its fragment is new, the page stays loaded."""
        self.wait(f"window.isLeaving = location.href != new URL({json.dumps(url)}).href; true")
        self.send("Page.navigate", url=url)

    def click(self, label: str, within: str = "body") -> None:
        """Click on the last button or link with this label, once it is there."""
        self.wait(f"""usable({json.dumps(f"{within} :is(button, a)")})
          .findLast((one) => one.innerText === {json.dumps(label)}).click() ?? true""")

    def type(self, selector: str, text: str) -> None:
        """Replace the text of an input."""
        self.wait(f"""const [input] = usable({json.dumps(selector)});
          input.focus(); input.select() ?? true""")
        self.send("Input.insertText", text=text)

    def press(self, key: str) -> None:
        """Press Enter or Tab."""
        code, text = {"Enter": (13, "\r"), "Tab": (9, "")}[key]
        for kind in ("keyDown", "keyUp"):
            self.send(
                "Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=code, text=text
            )

    def screen(self, width: int, height: int, scheme: str = "light") -> None:
        """Set the size of the screen, and whether the user prefers "light" or "dark"."""
        self.send(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=1,
            mobile=width < 600,
        )
        feature = {"name": "prefers-color-scheme", "value": scheme}
        self.send("Emulation.setEmulatedMedia", features=[feature])

    def screenshot(self, path: Path) -> None:
        """Save what the screen shows as PNG."""
        path.write_bytes(base64.b64decode(self.send("Page.captureScreenshot")["data"]))
