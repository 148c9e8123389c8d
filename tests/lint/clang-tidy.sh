#!/bin/sh
# clang-tidy: one file. What was found good is remembered in CACHE_DIR by a checksum of all that the verdict depends on.
# Usage: clang-tidy.sh CACHE_DIR GENERATED_DIR FILE
set -u
cache=$1 gen=$2 file=$3
flags() { "$@" -std=c17 -D_GNU_SOURCE '-DRAILGUN_VERSION="0"' -I. "-I$gen"; }
# How many steps the analyser follows in a function; its default is 225,000. They take most of the time.
steps=50000
[ -z "${UNRELEASED:-}" ] || steps=3000
mkdir -p "$cache"
key=$({ stat -Lc '%s %Y' "$(command -v clang-tidy)"; echo $steps; cat .clang-tidy "$0"; flags gcc -E -C "$file"; } 2>&1 | sha256sum | cut -d' ' -f1)
[ -e "$cache/$key" ] && exit 0
# One file a process: the va_list checker of clang-tidy 14 mistakes what it remembers of one file for the next.
flags clang-tidy --quiet "$file" -- -Xclang -analyzer-config -Xclang max-nodes=$steps 2> /dev/null || exit 1
: > "$cache/$key"
