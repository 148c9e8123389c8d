"""hints: a command that a message suggests must get its names through HINT (common/base/hint.h).

Usage: hints.py [FILE...]. Without files, it checks the C sources and the dashboard.
"""

import re
import subprocess
import sys
from pathlib import Path

LITERAL = re.compile(r'"((?:[^"\\\n]|\\.)*)"')
# Comments and characters are skipped. Literals are joined, also across macros such as PRIu64.
TOKEN = re.compile(
    r"""/\*.*?\*/|'(?:[^'\\]|\\.)'|(?:"(?:[^"\\\n]|\\.)*"(?:\s|\\\n|\b[A-Z]\w*\b(?!\())*)+""", re.S
)
TEXT = r"%[-.*0-9]*s"
# Words of a command: it ends at a punctuation mark of the sentence.
WORDS = r"(?:[^`,;:.()\\]|[.:,](?! |$))*?"
PROGRAM = r"(?:adminctl|systemctl|journalctl|kubectl)"
UNQUOTED = re.compile(
    rf"(?:{PROGRAM}(?: |(?=%)){WORDS}{TEXT}"  # a whole command
    rf"|`(?:stream|group|push|mirror|dlq|timer|user|store) {WORDS}{TEXT}"  # one without its program
    rf"|(?:(?<!^up)(?<!user):|;|,|add|with|uses|^) --[a-z-]+[ =]\S*{TEXT})"
)
# These put no name from outside into a command.
HARMLESS = re.compile(r"--help|--as NAME%s|^# |^adminctl %s\\n$|--%s%sport|`systemctl %s %s` fails")
IN_SCRIPT = re.compile(rf"{PROGRAM} [^`\"'.,;]*(?:\$\{{|[\"'] \+ *\w)")


def problems_of(path: Path) -> list[str]:
    """Return the hints of a file that bypass HINT."""
    source = path.read_text()
    if path.suffix == ".js":
        places = [(found.start(), found[0]) for found in IN_SCRIPT.finditer(source)]
    else:
        places = []
        for token in TOKEN.finditer(source):
            text = "".join(LITERAL.findall(token[0])) if token[0][0] == '"' else ""
            found = UNQUOTED.search(text)
            is_hint = source[: token.start()].rstrip().endswith("HINT(") if found else False
            if found and not is_hint and not HARMLESS.search(text):
                places.append((token.start(), found[0]))
    lines = [(source.count("\n", 0, at) + 1, text) for at, text in places]
    return [f"{path}:{line}: use HINT, which quotes names: {text}" for line, text in lines]


def main() -> int:
    """Print all problems."""
    patterns = ["*.c", "frontd/http/dashboard/page/*.js", ":!tests", ":!bench", ":!examples"]
    names = sys.argv[1:] or subprocess.check_output(["git", "ls-files", *patterns], text=True).split()
    problems = [each for name in names if Path(name).exists() for each in problems_of(Path(name))]
    for problem in problems:
        print(problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
