#!/bin/bash
# build: builds the programs and libraries of a release once for all clones, and links
# build/compat/RELEASE to them. Usage: build.sh RELEASE
set -uo pipefail
cd "$(dirname "$0")/../../.." || exit 1
kit=$PWD/tests/compat/$1 link=$PWD/build/compat/$1
python=$(command -v /usr/bin/python3 || echo python3) # Debian's has the headers

# Without optimisation, which is quicker. A later compiler may warn of more.
build_programs() {
    env -u MAKEFLAGS make -j"$(nproc)" CC="${CCACHE-$(command -v ccache)} ${CC:-gcc}" \
        BUILD=release B=out FLAGS_release='-O0 -pipe' HARDEN=-fPIC WARN=-w programs lib &&
        ln -s out/bin out/lib . && install -D -m 644 client/railgun.h include/railgun.h
}

build_packages() {
    CFLAGS=-O0 "$python" sdk/python/backend/railgun_build.py --archives out/lib --package python &&
        mkdir -p js/railgun &&
        tar --no-same-owner -xzf "$kit"/railgun-*.tgz --strip-components=1 -C js/railgun
}

sum=$({ cat "$kit/source.tar.xz" tests/compat/lib/build.sh; ${CC:-gcc} --version; "$python" -V; } | sha256sum)
old=${XDG_CACHE_HOME:-$HOME/.cache}/railgun/releases/$1-${sum:0:12}
mkdir -p "${old%/*}" "${link%/*}" && exec 9> "${old%/*}/lock" && flock 9 || exit 1
if [ ! -e "$old/ready" ]; then
    echo "--- building the programs of $1"
    rm -rf "$old" && mkdir "$old" && cd "$old" || exit 1
    { tar --no-same-owner -mxJf "$kit/source.tar.xz" && build_programs && build_packages; } > log 2>&1 ||
        { tail -n 20 log; exit 1; }
    touch ready
fi
[ "$link" -ef "$old" ] || { rm -rf "$link" && ln -s "$old" "$link"; }
