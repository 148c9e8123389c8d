#!/bin/sh
# cppcheck: check one file, unless CACHE_DIR shows that it has passed with the same headers.
# Usage: cppcheck.sh CACHE_DIR FILE
set -eu
cache=$1 file=$2
mkdir -p "$cache"
read_files=$(gcc -MM -MG -nostdinc -I. "$file" | tr ' ' '\n' | grep '\.[ch]$')
# shellcheck disable=SC2086 # a list of files; cppcheck does not find the missing ones either
key=$({ stat -Lc '%s %Y' "$(command -v cppcheck)"; cat "$0" $read_files; } 2>&1 | sha256sum | cut -d' ' -f1)
[ ! -e "$cache/$key" ] || exit 0
# The style checks are off: what cppcheck 2.10 says of conditions and unread variables is mostly
# wrong for our C code. ctuuninitvar does not see that a struct was filled field by field.
cppcheck --quiet --std=c11 --error-exitcode=1 --enable=warning,portability,performance \
    --suppress=missingIncludeSystem --suppress=missingInclude --suppress=unknownMacro --suppress=ctuuninitvar \
    -D__linux__ -I. "$file"
: > "$cache/$key"
