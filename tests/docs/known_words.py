"""known_words: checks what a page names but does not run, by asking the programs: the commands
and options of adminctl, and the keys and values of the daemons' configuration."""

import re
import subprocess
from functools import cache
from pathlib import Path

DAEMONS = ("frontd", "logd", "pushd", "raftd", "routerd", "tierd")
OPTION = re.compile(r"^  (?:(-\w), |    )(--[\w-]+) (\S?)", re.M)
LISTED = re.compile(r"^  ([a-z][a-z-]*) ", re.M)
WORD = re.compile(r"""(?:'[^']*'|"[^"]*"|[^\s'"])+""")
CALL = re.compile(r"""(?<![\w/.{,-])adminctl ((?:'[^']*'|"[^"]*"|[^'"|;&<>()#\n])*)""")
KEY = re.compile(r"([a-z_]+)\.[a-z_]+")
LABELS = ("nats.config", "nats.until", "nats.dead_letters")
GROUP_FIELDS = ("push.url", "push.format", "push.headers")  # they look like keys of pushd
FILE_NAME = re.compile(r".*\.(json|txt|md|conf|h|c|crt|yml|yaml)")


@cache
def output_of(*command: str) -> str:
    """Return what a program prints, or nothing if it fails."""
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    return result.stdout if result.returncode == 0 else ""


class Programs:
    """The programs in one folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def help(self, words: list[str]) -> str:
        """Return the help of adminctl, of a command or of a verb."""
        return output_of(str(self.folder / "adminctl"), *words, "--help")

    def choices(self, words: list[str]) -> list[str]:
        """Return the commands or verbs that may follow these words."""
        usage = self.help(words).partition("\n")[0]
        return LISTED.findall(self.help(words)) if re.search("(VERB|COMMAND) [.]", usage) else []

    def options(self, words: list[str]) -> dict[str, bool]:
        """Return the options of a command, and whether each takes a value."""
        found = {"--help": False, "--version": False}
        for letter, name, value in OPTION.findall(self.help([]) + self.help(words)):
            found |= {letter: bool(value), name.rstrip(","): bool(value)}
        return found

    def unknown_word(self, arguments: str) -> str | None:
        """Return the first command, verb or option in the arguments that adminctl does not have."""
        path: list[str] = []
        is_first_argument = True
        words = (word[0].strip("[]") for word in WORD.finditer(arguments))
        for word in words:
            if word == "--":
                break
            if re.match(r"--?[a-zA-Z]", word):
                name = word.partition("=")[0] if word[1] == "-" else word[:2]
                if name not in self.options(path):
                    return word
                if self.options(path)[name] and word == name:
                    next(words, None)
            elif self.choices(path):
                if word not in self.choices(path):
                    return word if re.match("[a-z]", word) else None  # or it is a placeholder
                path.append(word)
            elif path[-1] == "token" and is_first_argument:  # its verbs are only in its usage
                is_first_argument = False
                if word not in re.findall(r"\w+", self.help(path).partition("\n")[0]):
                    return word
        return None

    def calls_in(self, text: str, is_inline: bool) -> list[str]:
        """Return the arguments of each adminctl in shell text. Inline code may omit its name."""
        text = re.sub(r"(^|\s)#.*", "", text.replace("\\\n", " "))
        short = re.match(r"([a-z]+) -{0,2}[a-z][a-z-]*( |$)", text) if is_inline else None
        if short and short[1] in self.choices([]):
            text = "adminctl " + text
        return CALL.findall(text)

    def keys(self, daemon: str) -> set[str]:
        """Return the keys in the groups of a daemon's configuration."""
        text = output_of(str(self.folder / daemon), "--print-config")
        groups = re.findall(r"^(\w+) = \{$(.*?)^\};", text, re.M | re.S)
        return {f"{g}.{k}" for g, body in groups for k in re.findall(r"^ +(\w+) =", body, re.M)}

    def wrong_setting(self, daemon: str, text: str, folder: Path) -> str | None:
        """Return what a daemon says against a configuration."""
        (folder / ".conf").write_text(text)
        command = [str(self.folder / daemon), "--check-config", "--config", str(folder / ".conf")]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        return result.stdout + result.stderr if result.returncode != 0 else None

    def wrong_key(self, text: str, folder: Path) -> str | None:
        """Check inline code such as `journal.reserve` or `history.seal = false`."""
        name, _, value = text.partition(" = ")
        key = KEY.fullmatch(name)
        if key is None or FILE_NAME.fullmatch(name) or name in (*GROUP_FIELDS, *LABELS):
            return None
        for daemon in DAEMONS:
            if name in self.keys(daemon):
                return self.wrong_setting(daemon, text + "\n", folder) if value else None
        groups = {known.partition(".")[0] for daemon in DAEMONS for known in self.keys(daemon)}
        return f"no daemon has the key {name}" if key[1] in groups else None
