"""Finds the program adminctl."""

import os
import shutil
from pathlib import Path


class Error(RuntimeError):
    """adminctl is missing or has failed. The text has its message."""


def adminctl_path() -> str:
    """Return this package's adminctl; without one, that of $RAILGUN_ADMINCTL or of the PATH."""
    own = Path(__file__).resolve().parent / "railgun/bin/adminctl"
    name = str(own) if own.exists() else os.environ.get("RAILGUN_ADMINCTL") or "adminctl"
    found = shutil.which(name)
    if found is None:
        raise Error(f"cannot run {name}: install Railgun, or set RAILGUN_ADMINCTL to its adminctl")
    return os.path.abspath(found)
