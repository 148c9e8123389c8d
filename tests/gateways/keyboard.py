"""keyboard: runs a command at a terminal as an interactive shell does, so it counts as typed."""

import os
from collections.abc import Sequence

from terminal import Done, in_terminal


def by_hand(command: Sequence[str | os.PathLike[str]], typed: str | None = "") -> Done:
    return in_terminal(["perl", "-e", "setpgrp; exec @ARGV", *command], typed)
