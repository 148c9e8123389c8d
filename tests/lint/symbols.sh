#!/bin/sh
# symbols: refuse global symbols that a linked library also exports. Otherwise a short name of ours
# could silently replace a function that the library calls. Usage: symbols.sh OBJECT_DIR
set -eu
ours=$(mktemp) theirs=$(mktemp)
trap 'rm -f "$ours" "$theirs"' EXIT
# What `make dist` leaves in mk/ replaces functions of glibc on purpose.
find "$1" -name '*.o' ! -path '*/tests/*' ! -name '*.pb-c.o' ! -path '*/lib/*' ! -path '*/mk/*' \
    -exec nm --defined-only -g {} + 2> /dev/null |
    awk 'NF == 3 && $3 != "main" { print $3 }' | sort -u > "$ours"
for library in czmq zmq protobuf-c db config curl cjose jansson glib-2.0 isal yaml crypt c m subunit; do
    path=$(gcc -print-file-name=lib$library.so)
    case $path in */libc.so | */libm.so) path=$(dirname "$path")/$(basename "$path").6 ;; esac
    [ -e "$path" ] || path=$(find /lib /usr/lib -name "lib$library.so.6" | head -1)
    nm -D --defined-only "$path" 2> /dev/null | awk '{ print $NF }' | sed 's/@.*//'
done | sort -u > "$theirs"
[ -s "$ours" ] || { echo "symbols: nothing to check below $1"; exit 1; }
[ "$(wc -l < "$theirs")" -gt 2000 ] || { echo "symbols: the libraries' symbols were not found"; exit 1; }
# common/run/descriptors.c and common/store/cached_pid.c replace a function each, also for libzmq.
common=$(comm -12 "$ours" "$theirs" | grep -vx -e accept4 -e getpid || true)
if [ -n "$common" ]; then
    echo "also exported by a linked library, choose another name:"; echo "$common"; exit 1
fi
