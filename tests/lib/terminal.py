"""terminal: runs a command as a person would, with a terminal as its input and output.

    done = in_terminal(node.command("stream", "purge", "orders"), typed="orders\\n")
    assert done.code == 0 and "purged" in done.text
"""

import os
import pty
import select
import subprocess
import termios
import time
from collections.abc import Mapping, Sequence
from typing import NamedTuple


class Done(NamedTuple):
    code: int
    text: str  # standard output and standard error, without what was typed


def read_all(screen: int, timeout: float) -> str:
    """Return what is printed until all programs have closed the terminal."""
    until = time.monotonic() + timeout
    printed = bytearray()
    while (left := until - time.monotonic()) > 0 and select.select([screen], [], [], left)[0]:
        try:
            printed += os.read(screen, 65536)
        except OSError:  # this is how Linux reports the end
            return printed.decode(errors="replace").replace("\r\n", "\n")
    raise TimeoutError(f"the command has not ended; it has printed {bytes(printed[-2000:])!r}")


def in_terminal(
    command: Sequence[str | os.PathLike[str]],
    typed: str | None = "",
    env: Mapping[str, str] | None = None,
    timeout: float = 90,
) -> Done:
    """Run a command. Its input is `typed`, then Ctrl-D; with None, the input is no terminal."""
    screen, device = pty.openpty()
    with open(screen, "wb", buffering=0) as keyboard:
        try:
            modes = termios.tcgetattr(device)
            modes[3] &= ~termios.ECHO
            termios.tcsetattr(device, termios.TCSANOW, modes)
            keyboard.write(f"{typed or ''}\x04".encode())
            child = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL if typed is None else device,
                stdout=device,
                stderr=device,
                env={**os.environ, **(env or {})},
            )
        finally:
            os.close(device)
        with child:
            try:
                text = read_all(screen, timeout)
                return Done(child.wait(timeout), text)
            finally:
                child.kill()
