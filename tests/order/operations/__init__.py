"""operations: what is tried. scene.py says how to write an operation."""

import importlib
import pkgutil
from pathlib import Path


def load() -> None:
    """Fill scene.OPERATIONS from all files of this folder."""
    for module in pkgutil.iter_modules([str(Path(__file__).parent)]):
        importlib.import_module(f"{__name__}.{module.name}")
