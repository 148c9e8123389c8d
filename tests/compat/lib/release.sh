# shellcheck shell=bash
# release: the body of check.sh for a release whose checks are in check.py.
#     check.sh [--only CHECK] BIN_DIR [LIB_PREFIX]
# BIN_DIR has the programs (build/release/bin). LIB_PREFIX is where `make install PREFIX=...` put
# include/railgun.h and lib/librailgun.so. Prints what failed, and last `N passed, N failed`.
#     check.sh --write BIN_DIR
# writes expected/ again instead of comparing (make.py tells when).
set -uo pipefail
[ $# -ge 1 ] || { sed -n '3,7s/^# //p' "${BASH_SOURCE[0]}" >&2; exit 2; }
kit=$(cd "$(dirname "$0")" && pwd)
release=${kit##*/}
unset "${!RAILGUN_@}" 2> /dev/null # a setting of the caller's own must not reach the nodes
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$kit/../lib:$kit/../../lib:$kit/../../gateways
python=$(command -v /usr/bin/python3 || echo python3) # Debian's has the clients of Kafka

if [ -e "$kit/source.tar.xz" ] && ! "$kit/../lib/build.sh" "$release"; then
    printf '%s\n' "FAILED the programs of $release cannot be built" "0 passed, 1 failed"
    exit 1
fi

# The ports of a stored cluster are fixed, so it gets a network of its own where that is allowed.
set -- "$python" "$kit/check.py" "$@"
as_root=
[ "$(id -u)" -eq 0 ] || as_root=--map-root-user
if unshare $as_root --net ip link set lo up 2> /dev/null; then
    exec unshare $as_root --net sh -c 'ip link set lo up && exec "$@"' sh "$@"
fi
exec "$@"
