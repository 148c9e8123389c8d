"""order: tries each operation with one fault at each of its messages between the daemons.

See docs/internals/testing.md, and `__main__`. The folder `operations` has what is tried.
"""

import laws  # makes the modules of tests/lib and tests/gateways available

ROOT = laws.ROOT
