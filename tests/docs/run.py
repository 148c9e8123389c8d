#!/usr/bin/env python3
"""run: runs the commands of pages of the manual, as a reader would type them.

    run.py BIN_DIR PAGE...

The ```sh blocks of a page run in one shell, in a folder with a copy of files/. A node runs there,
unless the page starts one itself or has a setup of its own (page_text.py).

- A command must exit with 0, or with N where its comment says "exit code N". Words in double
  quotes in its comment must be in its output.
- A command that runs until it is stopped gets Ctrl-C after a moment. After one that subscribes in
  the background, the next command waits for the subscription.
- Commands that need root, the internet or other tools are counted as skipped.
- In them, and in inline code, adminctl must know the commands and options, and a daemon the keys.
- A ```conf block whose first line names a daemon's file must pass that daemon's check.

Ends with "N passed, N failed".
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

from known_words import DAEMONS, Programs
from page_text import Piece, Script, commands_of, read_page, read_script

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

import crashes  # noqa: E402

HERE = Path(__file__).resolve().parent
ADMINCTL = r"\badminctl( -\S+ \S+)* "
SUBSCRIBES = re.compile(ADMINCTL + r"(es sub|reply)\b(?!.*(--to|2>))")
FOLLOWS = re.compile(ADMINCTL + r"(consume|es sub|reply|events|read .*--follow)\b")
ENDS_ITSELF = re.compile(r" (-n|--count|--idle|--to|--help)\b")
BACKGROUND = re.compile(r" &( |$)", re.M)
CANNOT_RUN = re.compile(
    r"^(?:\w+=\S+ )*(make|sudo|git|systemctl|journalctl|apt|docker|podman|kubectl|helm|aws|mc)\b"
    r"|\b(s3|rediss?|memcached)://"
)
FOREIGN_VARIABLE = re.compile(r"RAILGUN_.*|AWS_.*|XDG_(CONFIG|STATE)_HOME|.*_proxy", re.I)
FOLLOW_SECONDS = 2.0
LIMIT_SECONDS = 180.0


def split_comment(command: str) -> tuple[str, str]:
    """Return a command without the comment at its end, and that comment."""
    code, _, comment = command.rpartition(" # ")
    return (code, comment) if code else (command, "")


def quoted_words(command: str) -> list[str]:
    """Return what a command must print."""
    return re.findall(r'"([^"]+)"', split_comment(command)[1])


class Shell:
    """One bash for a whole page: later blocks can use the variables and jobs of earlier ones."""

    def __init__(self, folder: Path, programs: Path) -> None:
        self.files = folder / ".runner"
        self.files.mkdir()
        self.count = 0
        variables = {k: v for k, v in os.environ.items() if not FOREIGN_VARIABLE.fullmatch(k)}
        variables |= {"PATH": f"{programs}:{variables['PATH']}", "HOME": str(folder)}
        self.bash = subprocess.Popen(
            ["bash", "--noprofile", "--norc"],
            stdin=subprocess.PIPE,
            text=True,
            cwd=folder,
            env=variables,
            start_new_session=True,
        )

    def children(self) -> set[int]:
        """Return the processes that bash has started."""
        path = Path(f"/proc/{self.bash.pid}/task/{self.bash.pid}/children")
        return {int(pid) for pid in path.read_text().split()} if path.exists() else set()

    def output(self) -> str:
        """Return what the last command has printed so far."""
        path = self.files / f"{self.count}.out"
        return path.read_text(errors="replace") if path.exists() else ""

    def run(self, command: str) -> int | None:
        """Run a command. Return its exit code, or None if it does not end."""
        assert self.bash.stdin is not None
        code = split_comment(command)[0]
        in_background = BACKGROUND.search(code) is not None
        follows = not in_background and FOLLOWS.search(code) and not ENDS_ITSELF.search(code)
        subscribes = in_background and SUBSCRIBES.search(code)
        if subscribes:  # it must still be there when a busy machine comes to the next command
            command = re.sub(r"--idle \w+", "--idle 30s", command)
        self.count += 1
        name = self.files / str(self.count)
        name.write_text(command)
        done, before = name.with_suffix(".done"), self.children()
        self.bash.stdin.write(f". {name} < /dev/null > {name}.out 2>&1\n")
        self.bash.stdin.write(f"echo $? > {name}.code; mv {name}.code {done}\n")
        self.bash.stdin.flush()
        start = time.monotonic()
        stopped: set[int] = set()
        while not done.exists() or (subscribes and "subscribed" not in self.output()):
            waited = time.monotonic() - start
            time.sleep(0.02 if waited < 0.5 else 0.1)
            assert self.bash.poll() is None, f"the shell ended in: {command}\n{self.output()}"
            if waited > LIMIT_SECONDS:
                return None
            if follows and not stopped and waited > FOLLOW_SECONDS:
                if all(words in self.output() for words in quoted_words(command)):
                    stopped = {pid for pid in self.children() - before if is_connected(pid)}
                    send(stopped, signal.SIGINT)
        status = int(done.read_text())
        return 0 if stopped and status == 128 + signal.SIGINT else status

    def close(self) -> None:
        """End bash and its background jobs."""
        with suppress(ProcessLookupError):
            os.killpg(self.bash.pid, signal.SIGKILL)
        self.bash.wait()


def is_connected(pid: int) -> bool:
    """Has a process come so far that it has a socket? On a busy machine that takes a while."""
    with suppress(OSError):
        return any("socket:" in os.readlink(fd) for fd in Path(f"/proc/{pid}/fd").iterdir())
    return False


def send(pids: set[int], number: int) -> None:
    """Send a signal to those of the processes that still run."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def mistake(command: str, status: int | None, output: str) -> str | None:
    """Compare the result of a command with its comment. Return what is wrong."""
    wanted = re.search(r"exit code (\d+)", split_comment(command)[1])
    expected = int(wanted[1]) if wanted else 0
    if status is None:
        return "did not end (timeout)"
    if status != expected:
        return f"exit code {status}, expected {expected}"
    return next((f'did not print "{w}"' for w in quoted_words(command) if w not in output), None)


class Trial:
    """The test of one page."""

    def __init__(self, page: Path, programs: Path, folder: Path) -> None:
        self.page, self.programs, self.folder = page, Programs(programs), folder
        self.blocks, self.inline = read_page(page)
        self.commands = [c for b in self.blocks if b.language == "sh" for c in commands_of(b)]
        self.script_path = HERE / "pages" / f"{page.stem}.sh"
        self.script: Script = read_script(self.script_path)
        self.passed = self.failed = 0
        self.skipped: Counter[str] = Counter()

    def count(self, piece: Piece, wrong: str | None, output: str = "") -> None:
        """Count the result of a check, and print a failure."""
        self.passed += wrong is None
        self.failed += wrong is not None
        if wrong is not None:
            lines = [*piece.text.splitlines(), *output.splitlines()[-12:]]
            print(f"FAILED {piece}: {wrong}", *lines, sep="\n    ", flush=True)

    def check_words(self, piece: Piece, is_inline: bool) -> None:
        """Check the calls of adminctl in a command that does not run."""
        for call in self.programs.calls_in(piece.text, is_inline):
            word = self.programs.unknown_word(call)
            self.count(piece, word and f"adminctl does not know {word}")

    def check_text(self) -> None:
        """Check inline code, configurations, and that the page's file fits the page."""
        for piece in self.inline:
            if piece.text not in self.script.texts:
                self.check_words(piece, True)
                if wrong := self.programs.wrong_key(piece.text, self.folder):
                    self.count(piece, wrong)
        for block in self.blocks:
            named = re.match(rf"#.*\b({'|'.join(DAEMONS)})\.conf", block.text)
            if block.language == "conf" and named:
                self.count(block, self.programs.wrong_setting(named[1], block.text, self.folder))
        texts = [piece.text for piece in self.commands + self.inline]
        for text in [*self.script.replacements, *self.script.skips, *self.script.texts]:
            if not any(text in other for other in texts):
                self.count(Piece(self.script_path, 1, text), "the page does not have this text")

    def reason_to_skip(self, command: Piece) -> str | None:
        """Return why a command cannot run here."""
        given = [reason for text, reason in self.script.skips.items() if text in command.text]
        tool = CANNOT_RUN.search(split_comment(self.script.replace(command.text))[0])
        return given[0] if given else tool[1] or tool[2] if tool else None

    def steps(self) -> list[Piece]:
        """Return all commands to run: those of the page, and between them those of its file."""
        steps: list[Piece] = []
        hooks = self.script.hooks[::-1]
        for command in self.commands:
            if hooks and hooks[-1][0] in command.text:
                steps += commands_of(hooks.pop()[1])
            if reason := self.reason_to_skip(command):
                self.skipped[reason] += 1
                self.check_words(command, False)
            else:
                steps.append(Piece(command.path, command.line, self.script.replace(command.text)))
        if hooks:
            self.count(hooks[-1][1], "no command of the page follows with this text")
        steps += commands_of(self.script.last) if self.script.last else []
        if self.script.setup:
            return commands_of(self.script.setup) + steps
        if steps and not any("adminctl up" in step.text for step in steps[:3]):
            return [Piece(self.page, 1, "adminctl up --detach"), *steps]
        return steps

    def run(self) -> None:
        """Run the page."""
        shutil.copytree(HERE / "files", self.folder, dirs_exist_ok=True)
        shutil.copytree(HERE.parents[1] / "etc", self.folder / "etc")
        shell = Shell(self.folder, self.programs.folder)
        try:
            shell.run(f". {HERE}/helpers.sh")
            for step in self.steps():
                status = shell.run(step.text)
                self.count(step, mistake(step.text, status, shell.output()), shell.output())
                if status is None:
                    break
        finally:
            shell.close()
            stop_nodes(self.folder, self.programs.folder)
        if reports := crashes.reports_in(self.folder):
            self.count(Piece(self.page, 1, reports), "a daemon has crashed")


def stop_nodes(folder: Path, programs: Path) -> None:
    """Stop the nodes that a page has started."""
    nodes = [path.parents[1] for path in folder.rglob("log/up.log")]
    down = [str(programs / "adminctl"), "down", "--dir"]
    quiet = subprocess.DEVNULL  # some are down already
    for process in [subprocess.Popen([*down, n], stdout=quiet, stderr=quiet) for n in nodes]:
        process.wait()


def main(programs: Path, pages: list[Path]) -> int:
    """Test the pages. Return 1 if a check failed, or none ran."""
    signal.signal(signal.SIGINT, signal.default_int_handler)  # background jobs may ignore it
    passed = failed = 0
    for page in pages:
        with tempfile.TemporaryDirectory(prefix="railgun-docs.") as folder:
            trial = Trial(page, programs, Path(folder))
            trial.check_text()
            trial.run()
        passed, failed = passed + trial.passed, failed + trial.failed
        if trial.skipped:
            reasons = ", ".join(f"{reason} {count}" for reason, count in trial.skipped.items())
            name = "page_" + page.stem.replace("-", "_")
            print(f"skipped {name}: {trial.skipped.total()} of {len(trial.commands)} ({reasons})")
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0 or passed == 0)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve(), [Path(page) for page in sys.argv[2:]]))
