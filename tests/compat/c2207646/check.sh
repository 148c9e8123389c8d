#!/bin/bash
# check: does a build of Railgun still serve those who run a cluster of c2207646, and can they upgrade it and go back?
#     check.sh [--only at-once|node-by-node] BIN_DIR [LIB_PREFIX]
# BIN_DIR has the programs (build/release/bin). LIB_PREFIX is where `make install PREFIX=...` put include/railgun.h and
# lib/librailgun.so. Prints what failed, and last `N passed, N failed`; exit status 0 if nothing failed.
#     check.sh --write BIN_DIR
# writes expected/ anew instead of comparing (make.py tells when).
set -uo pipefail
kit=$(cd "$(dirname "$0")" && pwd)
[ $# -ge 1 ] || { sed -n '2,7s/^# *//p' "$0" >&2; exit 2; }
unset "${!RAILGUN_@}" 2> /dev/null # a setting of the caller's own must not reach the nodes
export PYTHONDONTWRITEBYTECODE=1

# The programs of the release are built once, without optimisation, which is quicker. A later compiler may warn of more.
old=$kit/../../../build/compat/c2207646
if ! cmp -s "$kit/source.tar.xz" "$old/source.tar.xz"; then
    echo "--- building the programs of c2207646"
    rm -rf "$old" && mkdir -p "$old/include" && tar --no-same-owner -mxJf "$kit/source.tar.xz" -C "$old" &&
        env -u MAKEFLAGS make -C "$old" -j"$(nproc)" BUILD=release B=out FLAGS_release=-O0 WARN=-w programs lib > "$old/log" 2>&1 &&
        ln -s out/bin out/lib "$old" && cp "$old/client/railgun.h" "$old/include" && cp "$kit/source.tar.xz" "$old" ||
        { tail -n 20 "$old/log"; echo "FAILED the programs of c2207646 cannot be built"; echo "0 passed, 1 failed"; exit 1; }
fi

# The ports of the stored cluster are fixed, so it gets a network of its own where that is allowed.
as_root=
[ "$(id -u)" -eq 0 ] || as_root=--map-root-user
if unshare $as_root --net ip link set lo up 2> /dev/null; then
    exec unshare $as_root --net sh -c 'ip link set lo up && exec "$@"' sh python3 "$kit/check.py" "$old" "$@"
fi
exec python3 "$kit/check.py" "$old" "$@"
