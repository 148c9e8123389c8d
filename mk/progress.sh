#!/bin/bash
# progress: runs make. A long build prints a line for each tenth of its files, instead of one for
# each file. Warnings and errors pass unchanged. Usage: progress.sh MAKE [ARGUMENT...]
set -uo pipefail
# These are the lines of `say` in the Makefile.
total=$("$@" --dry-run 2> /dev/null | grep -c "^printf '%-5s ")
[ "$total" -gt 20 ] || exec "$@" --silent

echo "building $total files"
begun=0
"$@" --silent | while IFS= read -r line; do
    if [[ ! $line =~ ^(cc|go|link|pack|proto|tsc)\ +[^\ ]+$ ]]; then
        printf '%s\n' "$line"
    elif ((++begun < total && 10 * begun / total > 10 * (begun - 1) / total)); then
        echo "  $((100 * begun / total)) % after $SECONDS s"
    fi
done || exit
echo "  built in $SECONDS s"
