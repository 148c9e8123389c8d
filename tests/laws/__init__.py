"""laws: checks eight laws on real daemons. See docs/internals/testing.md, and `__main__`."""

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests" / folder) for folder in ("lib", "gateways", "sdk")]
sys.path.append(str(ROOT / "examples"))
