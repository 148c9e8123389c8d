#!/bin/bash
# check: does a build of Railgun still serve those who run a cluster of 88a3927a, and can they upgrade it and go back?
#     check.sh [--only at-once|node-by-node] BIN_DIR [LIB_PREFIX]
# BIN_DIR has the programs (build/release/bin). LIB_PREFIX is where `make install PREFIX=...` put include/railgun.h and
# lib/librailgun.so. Prints what failed, and last `N passed, N failed`; exit status 0 if nothing failed.
#     check.sh --write BIN_DIR
# writes expected/ again instead of comparing (make.py tells when).
set -uo pipefail
[ $# -ge 1 ] || { sed -n '2,7s/^# *//p' "$0" >&2; exit 2; }
# shellcheck source=tests/compat/lib/release.sh
. "$(dirname "$0")/../lib/release.sh"
build_release build_packages
run_alone "$kit/check.py" "$old" "$@"
