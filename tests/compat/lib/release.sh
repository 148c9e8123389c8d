# shellcheck shell=bash
# release: for the check.sh of a release that has its source here. Sets `kit`, the folder of that script, and `old`,
# where the release is built.
kit=$(cd "$(dirname "$0")" && pwd)
release=${kit##*/}
old=$kit/../../../build/compat/$release
unset "${!RAILGUN_@}" 2> /dev/null # a setting of the caller's own must not reach the nodes
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$kit/../lib
python=$(command -v /usr/bin/python3 || echo python3) # Debian's has the headers

# build_release [COMMAND...]: builds the programs and the library, and then runs the command in their folder.
# That happens once, and without optimisation, which is quicker. A later compiler may warn of more.
build_release() {
    cmp -s "$kit/source.tar.xz" "$old/source.tar.xz" && return
    echo "--- building the programs of $release"
    rm -rf "$old" && mkdir -p "$old/include" && tar --no-same-owner -mxJf "$kit/source.tar.xz" -C "$old" &&
        (cd "$old" && env -u MAKEFLAGS make -j"$(nproc)" BUILD=release B=out FLAGS_release='-O0 -pipe' HARDEN=-fPIC WARN=-w programs lib &&
            "$@") > "$old/log" 2>&1 &&
        ln -s out/bin out/lib "$old" && cp "$old/client/railgun.h" "$old/include" && cp "$kit/source.tar.xz" "$old" ||
        { tail -n 20 "$old/log"; echo "FAILED the programs of $release cannot be built"; echo "0 passed, 1 failed"; exit 1; }
}

# build_packages: a command for build_release. It adds the libraries for Python and JavaScript.
build_packages() {
    CFLAGS=-O0 "$python" sdk/python/backend/railgun_build.py --archives out/lib --package python &&
        mkdir -p js/railgun && tar --no-same-owner -xzf "$kit"/railgun-*.tgz --strip-components=1 -C js/railgun
}

# run_alone SCRIPT ARGUMENT...: the ports of a stored cluster are fixed, so it gets a network of its own where that is
# allowed.
run_alone() {
    local as_root=
    [ "$(id -u)" -eq 0 ] || as_root=--map-root-user
    if unshare $as_root --net ip link set lo up 2> /dev/null; then
        exec unshare $as_root --net sh -c 'ip link set lo up && exec "$@"' sh "$python" "$@"
    fi
    exec "$python" "$@"
}
