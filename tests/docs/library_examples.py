"""library_examples: runs the examples of the manual in C, Python and JavaScript.

An example is a block that uses `client`. If it does not connect, it gets a client. It must print
what a comment quotes after the word "prints", and may then go on running; any other must end well.
The examples of a page run in their order, in a namespace for each language. tests/sdk calls this.
"""

import os
import re
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from page_text import Piece, read_page

ROOT = Path(__file__).resolve().parents[2]
LIMIT_SECONDS = 90
FRAMES = {
    "c": """#include <inttypes.h>
#include <railgun.h>
#include <stdio.h>
int main(int argc, char **argv)
{
struct rg_client *client = NULL;
setlinebuf(stdout);
if (rg_connect(argv[argc - 1], NULL, &client) != RG_OK) return 1;
EXAMPLE
rg_close(&client);
}""",
    "python": "import railgun\nclient = railgun.connect()\nEXAMPLE\nclient.close()",
    "js": 'import { connect } from "railgun";\nconst client = await connect();\nEXAMPLE',
}
SETUP = """adminctl stream ensure orders && adminctl pub orders --key fruit pear &&
adminctl stream ensure invoices && adminctl stream ensure prices &&
printf 'eu.pear:3\\nus.pear:4\\neu.plum:2\\neu.pear:5\\n' | adminctl pub prices -K :"""


def examples_of(page: Path, language: str) -> list[Piece]:
    """Return the examples of a page. Blocks with only functions of C are left to snippets.py."""
    return [
        block
        for block in read_page(page)[0]
        if block.language == language and re.search(r"\bclient\.\w+\(|\(client\b", block.text)
        if "railgun" in block.text or "import " not in block.text  # not a client of another system
        if "int main(" in block.text or not re.search(r"^\{$", block.text, re.M)
    ]


def pages() -> list[Path]:
    """Return the pages that have examples."""
    found = [ROOT / "README.md", *sorted(ROOT.glob("docs/use/*.md"))]
    return [page for page in found if any(examples_of(page, language) for language in FRAMES)]


def command_for(example: Piece, build: Path, folder: Path, server: str) -> list[str]:
    """Write an example to a file, and return the command that runs it."""
    text, language = example.text, example.language
    source = folder / f"line{example.line}.{dict(c='c', python='py', js='mjs')[language]}"
    source.write_text(text if "connect(" in text else FRAMES[language].replace("EXAMPLE", text))
    if language != "c":
        interpreter = [sys.executable, "-uB"] if language == "python" else ["node"]
        return [*interpreter, str(source)]
    sanitizers = {"asan": ["-fsanitize=address,undefined"], "tsan": ["-fsanitize=thread"]}
    flags = [f"-I{ROOT}/client", f"-L{build}/lib", f"-Wl,-rpath,{build}/lib", "-lrailgun"]
    program = str(source.with_suffix(""))
    subprocess.check_call(["cc", source, "-o", program, *flags, *sanitizers.get(build.name, [])])
    return [program, server]


class Example:
    """A running example."""

    def __init__(self, block: Piece, command: list[str], log: Path, variables: dict[str, str]):
        self.block, self.log = block, log
        self.words = re.findall(r'(?:#|//|/\*) .*prints "([^"]+)"', block.text)
        with log.open("w") as file:
            self.process = subprocess.Popen(command, stdout=file, stderr=file, env=variables)

    def is_done(self) -> bool:
        """Has it done what it says?"""
        if not self.words:
            return self.process.poll() == 0
        return all(words in self.log.read_text() for words in self.words)

    def wait(self, condition: Callable[[], bool]) -> None:
        """Wait for a condition, unless the example ends or fails."""
        deadline = time.monotonic() + LIMIT_SECONDS
        while self.process.poll() is None and not condition():
            if time.monotonic() > deadline:
                raise TimeoutError(f"{self.block}: {self.log.read_text()}")
            time.sleep(0.05)
        assert condition() and not self.process.poll(), f"{self.block}: {self.log.read_text()}"


def run_page(page: Path, language: str, build: Path, folder: Path, server: str) -> None:
    """Run the examples of a page in one language, with the connection string of a new namespace."""
    variables = os.environ | {"RAILGUN_SERVER": server, "PYTHONPATH": f"{build}/sdk/python"}
    (folder / "node_modules").symlink_to(build / "sdk/node_modules")
    subprocess.check_output(SETUP, shell=True, env=variables)

    def has_subscriber() -> bool:
        info = subprocess.check_output(["adminctl", "es", "info", "-o", "json"], env=variables)
        return b'"subscriptions": 1' in info

    blocks = examples_of(page, language)
    assert blocks, f"{page} has examples, but none in this language"
    with ExitStack() as stack:
        examples = []
        for block in blocks:
            command = command_for(block, build, folder, server)
            example = Example(block, command, folder / f"{block.line}.log", variables)
            stack.callback(example.process.wait)
            stack.callback(example.process.kill)
            subscribes = re.search(r"(subscribe|respond)\(", block.text)
            example.wait(has_subscriber if subscribes else example.is_done)
            examples.append(example)
        for example in examples:
            example.wait(example.is_done)
