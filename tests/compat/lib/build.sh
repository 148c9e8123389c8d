#!/bin/bash
# build: builds the programs and libraries of a release in build/compat/RELEASE, unless they are
# there. Usage: build.sh RELEASE
set -uo pipefail
cd "$(dirname "$0")/../../.." || exit 1
kit=$PWD/tests/compat/$1 old=$PWD/build/compat/$1
python=$(command -v /usr/bin/python3 || echo python3) # Debian's has the headers

# Without optimisation, which is quicker. A later compiler may warn of more. All paths are relative
# and there is no -g, so ccache finds the objects of a clone in another folder.
build_programs() {
    env -u MAKEFLAGS make -j"$(nproc)" CC="${CCACHE-$(command -v ccache)} ${CC:-gcc}" \
        BUILD=release B=out FLAGS_release='-O0 -pipe' HARDEN=-fPIC WARN=-w programs lib &&
        ln -s out/bin out/lib . && install -D -m 644 client/railgun.h include/railgun.h
}

build_packages() {
    [ -d sdk/python ] || return 0
    CFLAGS=-O0 "$python" sdk/python/backend/railgun_build.py --archives out/lib --package python &&
        mkdir -p js/railgun &&
        tar --no-same-owner -xzf "$kit"/railgun-*.tgz --strip-components=1 -C js/railgun
}

cmp -s "$kit/source.tar.xz" "$old/source.tar.xz" && exit
echo "--- building the programs of $1"
rm -rf "$old" && mkdir -p "$old" && cd "$old" || exit 1
{ tar --no-same-owner -mxJf "$kit/source.tar.xz" && build_programs && build_packages; } > log 2>&1 ||
    { tail -n 20 log; exit 1; }
cp "$kit/source.tar.xz" .
