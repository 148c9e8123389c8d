#!/bin/bash
# beside: the loop over seeds for the comparisons with other servers. A script sources this file,
# and defines `play SEED FOLDER LOGS`.
folder=$(mktemp -d -t rg-XXXXXX)
trap 'rm -rf "$folder"' EXIT

# Where namespaces are allowed, a command has its own network, and a disk in memory. Linux shares
# the processors among sessions, so the command gets one of its own, as each node does. unshare
# ignores SIGTERM, so it is killed when this script ends.
namespaces=(setpriv --pdeathsig KILL unshare --map-root-user --net --mount-proc --pid --kill-child sh -c
    'PATH=$PATH:/usr/sbin; ip link set lo up && mount -t tmpfs -o mode=0700 none "$0" && setsid -w "$@"; exit $?' "$folder")
"${namespaces[@]}" true 2> /dev/null || namespaces=()
apart() { "${namespaces[@]}" "$@"; }

play_anew() { # SEED LOGS
    rm -rf "$2" "${folder:?}"/* && mkdir -p "$2"
    play "$1" "$folder" "$2"
}

# Exit code 75 means that only the other server has timed out. If Railgun should have waited, too,
# that happens again.
play_patiently() {
    play_anew "$@" && return
    [ $? -eq 75 ] && echo "late: the other server has timed out, so seed $1 is played again" &&
        play_anew "$@"
}

play_seeds() { # TARGET SEED MINUTES
    local seed=$2 until=$((SECONDS + 60 * $3)) passed=0 failed=() logs
    while true; do
        logs=build/$1/$seed
        if play_patiently "$seed" "$logs"; then
            passed=$((passed + 1))
            rm -r "$logs"
        else
            failed+=("FAILED make $1 SEED=$seed   # the logs are in $logs")
            echo "${failed[-1]}"
        fi
        [[ $SECONDS -lt $until && ${#failed[@]} -lt 100 ]] || break
        seed=$((seed + 1))
    done
    [ "$seed" -eq "$2" ] || printf '%s\n' "the seeds were $2 to $seed" "${failed[@]}"
    echo "$passed passed, ${#failed[@]} failed"
    [ ${#failed[@]} -eq 0 ]
}
