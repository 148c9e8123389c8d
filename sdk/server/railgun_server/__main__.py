"""The command `adminctl` of this package: replaces Python by the real program."""

import os
import signal
import sys

from ._program import Error, adminctl_path


def main() -> None:
    for number in signal.SIGPIPE, signal.SIGXFSZ:  # Python ignores them, and exec would keep that
        signal.signal(number, signal.SIG_DFL)
    try:
        program = adminctl_path()
        if os.path.realpath(program) == os.path.realpath(sys.argv[0]):
            raise Error("this package lacks its programs: install it again")
        os.execv(program, [program, *sys.argv[1:]])
    except (Error, OSError) as error:
        sys.exit(f"adminctl: {error}")


if __name__ == "__main__":
    main()
