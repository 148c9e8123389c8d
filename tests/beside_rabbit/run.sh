#!/bin/bash
# run: give the same operations to RabbitMQ and to Railgun, and compare (`make beside-rabbit`).
# Usage: run.sh PROGRAMS SEED MINUTES. main.go reads the other options from the environment.
set -eu
. tests/lib/beside.sh
programs=$(realpath -m "$1") judge=build/beside-rabbit/judge

# RabbitMQ's start costs more than a seed. So all seeds share it, and the whole loop runs apart.
if [ $# -eq 3 ]; then
    go build -o $judge ./tests/beside_rabbit ||
        { echo "this needs the Go version and the modules of go.mod" >&2; exit 1; }
    $judge
    tests/lib/rabbit.sh install > /dev/null || exit $(($? != 77))
    TMPDIR=$folder PROXY_ADDRESS=${namespaces:+10.9.0.1} apart bash "$0" "$@" "$folder/rabbit"
    exit
fi

# In its own network, the run has an address that the servers take for another machine's.
[ -z "$PROXY_ADDRESS" ] || ip address add "$PROXY_ADDRESS" dev lo

rabbit=$4 port=9672
trap 'tests/lib/rabbit.sh stop "$rabbit"' EXIT
export RABBIT_PLUGINS=rabbitmq_management,rabbitmq_consistent_hash_exchange
# With one scheduler, no part of RabbitMQ can stall while the others answer.
ERL_FLAGS='+S 1' tests/lib/rabbit.sh start "$rabbit" $port 1 collect_statistics_interval=500 \
    log.{channel,connection,queue}.level=none raft.wal_max_size_bytes=16000000 loopback_users=none
play() { $judge $port "$programs" "$@"; }
play_seeds beside-rabbit "$2" "$3"
