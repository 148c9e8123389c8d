#!/bin/sh
# tidy: check rules of this project that compilers do not know. Each message names the replacement.
# Usage: tidy.sh [ROOT]
set -eu
export LC_ALL=C # grep is much faster
cd "${1:-.}"
bad=0
files=$(git ls-files '*.c' '*.h' 2> /dev/null | grep -Ev '^tests/(lint/bad|compat)/' || true)
[ -n "${1:-}" ] && files=$(find . -name '*.[ch]' | sed 's|^\./||')
[ -n "$files" ] || { echo "tidy: no files"; exit 1; }
ban() { # pattern, files to leave out (regex), message
    found=$(for f in $files; do echo "$f"; done | grep -Ev "$2" | xargs -r grep -nE "$1" /dev/null | grep -vE ':[0-9]+: *(/\*| \*)' || true)
    if [ -n "$found" ]; then
        echo "$found" | sed "s|\$|   <- $3|"
        bad=1
    fi
}
none='^$'
ban '\b(strcpy|strcat|sprintf|vsprintf|gets|alloca|strtok|atoi|atol|atoll)\(' "$none" 'use str_copy, snprintf, buf_printf or str_to_u64'
ban '\b(malloc|calloc|realloc|free)\(' '^(common/base/mem\.c|client/examples/|examples/|tests/fuzz/lib/|tests/order/|bench/)' 'use mem_new, mem_try_new, mem_free'
ban '\bzmq_socket\(|\bzsock_new' '^(common/bus/|tests/|bench/)' 'use common/bus'
ban '\b(fsync|fdatasync|pwritev?|fallocate)\(' '^(common/store/|tests/|bench/)' 'use common/store/fs'
ban '\b(rand|srand|random)\(' "$none" 'use common/base/rand'
ban '\b(sleep|usleep)\(' '^(tests/|bench/)' 'wait for an event with a deadline'
ban 'CLOCK_REALTIME|\b(pthread_timedjoin_np|sem_timedwait|pthread_mutex_timedlock|gettimeofday)\(' '^(common/base/clock\.c|common/run/log\.c|tests/|bench/)' 'the wall clock may be set: wait by CLOCK_MONOTONIC'
ban '\bexit\(' '^(tests/|bench/|adminctl/|common/daemon/|examples/)' 'return an error; only main ends the process'
ban 'outlet(->|\.)protocol' '^(frontd/rgp/describe_connections\.c|tests/)' 'give struct outlet an ability: the name of a protocol is only for lists'
ban 'BUS_CATALOG_REVISION' '^(frontd/catalog/(barrier|standby)\.c|frontd/stream/majority\.c|common/daemon/freshness\.c|raftd/|tests/)' 'wait for the revision of the catalogue with frontd/catalog/barrier.h'
ban '\bassert\(' "$none" 'use INVARIANT'
ban 'TODO|FIXME|\bXXX\b' '^common/base/' 'file an issue'
ban '^[ 	]*//.*;[ 	]*$' "$none" 'no commented-out code'
ban '	' "$none" 'four spaces, no tabs'
ban '[ 	]+$' "$none" 'no blanks at the end of a line'
# The public header may be longer: programs include one file, and it is the library's manual.
long=$(echo "$files" | xargs wc -l |
    awk '$1 > ($2 == "client/railgun.h" ? 1300 : 900) && $2 != "total" { print $2 ": " $1 " lines" }')
[ -z "$long" ] || { echo "$long" | sed 's|$|: split it (one file has one job)|'; bad=1; }
exit $bad
