"""sdk_drivers: starts the drivers of the libraries, and exchanges lines with them (README.md)."""

import itertools
import json
import os
import select
import subprocess
import sys
from pathlib import Path
from typing import Any

from chromium_host import Page
from sdk_nodes import WAIT_SECONDS

HERE = Path(__file__).resolve().parent
LIBRARIES = ["c", "python", "asyncio", "node", "chromium"]
WAIT_MS = 60_000
Json = dict[str, Any]


class Refused(Exception):
    """The library has reported an error."""

    def __init__(self, error: Json) -> None:
        super().__init__(error)
        self.error = error


def decoded(record: Json) -> Json:
    """Return a record of an answer with bytes in place of hex."""
    data = {name: bytes.fromhex(record[name]) for name in record.keys() & {"payload", "key", "id"}}
    headers = [tuple(map(bytes.fromhex, header)) for header in record["headers"]]
    return record | data | {"headers": headers}


class Driver:
    """One program that uses a library."""

    def exchange(self, line: str) -> str:
        """Send a line, and return the answer."""
        raise NotImplementedError

    def kill(self) -> None:
        """End the program at once."""

    def finish(self) -> None:
        """End the program's input, and check that it ends well."""

    def attempt(self, op: str, **fields: object) -> Json:
        """Return the answer to a command, also if it is an error."""
        line = json.dumps({"op": op, **fields}, default=lambda data: {"hex": data.hex()})
        answer: Json = json.loads(self.exchange(line))
        if "records" in answer:
            answer["records"] = [decoded(record) for record in answer["records"]]
        return answer

    def __call__(self, op: str, name: str = "", /, **fields: object) -> Json:
        """Run a command that must succeed. `name` is that of the source that it opens."""
        answer = self.attempt(op, **fields, **({"as": name} if name else {}))
        if "error" in answer:
            raise Refused(answer["error"])
        return answer

    def take(self, source: str, count: int) -> list[Json]:
        """Wait for so many records."""
        records: list[Json] = self("take", of=source, count=count, wait_ms=WAIT_MS)["records"]
        assert len(records) == count, f"{len(records)} of {count} records came"
        return records

    def offsets(self, source: str, count: int) -> list[int]:
        """Wait for so many records, and return their offsets."""
        return [record["offset"] for record in self.take(source, count)]

    def poll(self, source: str, count: int = 1000) -> list[Json]:
        """Return the records that come in a moment."""
        records: list[Json] = self("take", of=source, count=count, wait_ms=100)["records"]
        return records


class Process(Driver):
    """A driver with a process of its own."""

    def __init__(self, library: str, build: Path) -> None:
        python = [sys.executable, "-B", str(HERE / "python_driver.py")]
        command = {
            "c": [f"{build}/tests/sdk/driver"],
            "python": [*python, "blocking"],
            "asyncio": [*python, "asyncio"],
            "node": ["node", str(HERE / "node_host.mjs"), f"{build}/sdk"],
        }[library]
        self.process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=os.environ | {"PYTHONPATH": f"{build}/sdk/python"},
        )

    def exchange(self, line: str) -> str:
        assert self.process.stdin and self.process.stdout
        print(line, file=self.process.stdin, flush=True)
        if not select.select([self.process.stdout], [], [], WAIT_SECONDS)[0]:
            raise TimeoutError(f"no answer to {line[:200]}")
        answer = self.process.stdout.readline()
        assert answer, f"the driver has ended with {self.process.wait()} at {line[:200]}"
        return str(answer)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def finish(self) -> None:
        self.process.communicate(timeout=WAIT_SECONDS)
        assert self.process.returncode == 0, f"exit code {self.process.returncode}"


class InPage(Driver):
    """A driver in the browser."""

    numbers = itertools.count()

    def __init__(self, page: Page) -> None:
        self.page, self.name = page, f"driver{next(self.numbers)}"
        page.run(f"globalThis.{self.name} = newDriver(), 0", WAIT_SECONDS)

    def exchange(self, line: str) -> str:
        script = f"{self.name}(JSON.parse({json.dumps(line)})).then(JSON.stringify)"
        return str(self.page.run(script, WAIT_SECONDS))
