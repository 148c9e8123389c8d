#!/bin/bash
# long: the long checks, with the seed in FIRST (`make check-long`). Usage: long.sh [PART...]
# A failure does not stop the others. The logs stay in build/long. Ends with "N passed, N failed".
set -u
other_system_tests=$(printf '%s\n' tests/system/*/ | grep -Ev '/(cluster|faults|store)/' | xargs)
# A line has a part, and the arguments of one make. Each part must end within 45 minutes on two
# cores. With SEED, a simulator would make only one run, and a short test might miss a planted bug.
steps="
analysis        lint
stalls          test T='system docs gateways sdk' STALLS=1 SEED=$FIRST
asan            test T='unit runner sim replay docs sdk' BUILD=asan SEED=$FIRST
asan-cluster    test T=system/cluster BUILD=asan SEED=$FIRST
asan-faults     test T='system/faults system/store' BUILD=asan SEED=$FIRST
asan-system     test T='$other_system_tests tls' BUILD=asan SEED=$FIRST
asan-gateways   test T=gateways BUILD=asan LIBRDKAFKA=bundled SEED=$FIRST
threads         unit BUILD=tsan SEED=$FIRST
planted         planted NOT_LISTS='laws order beside_kafka beside_nats beside_rabbit' BUILD=debug SEED=1 FIRST=1
planted-judges  planted LISTS='laws order beside_kafka beside_nats beside_rabbit' SEED=1 FIRST=1
packages        check-deb
packages        compat
packages        kafka-move
dist            check-dist
arm64           arm-release
arm64           arm-unit
pods            pods
pods            chart
pods            kubernetes
stores          store
stores          caches
debian-12       check-debian DEBIAN=bookworm
debian-13       check-debian DEBIAN=trixie
debian-sid      check-debian DEBIAN=sid
simulators      sim SEEDS=6000
simulators      search
simulators      life
simulators      mesh
simulators      plan HOURS=24
kills           kills
damage          damage SEEDS=1
partitions      partitions SEEDS=3
kafka-storms    kafka-storms BUILD=debug
kafka-storms    kafka-txn-storms
frameworks      kafka-frameworks
amqp-frameworks amqp-frameworks
amqp-move       amqp-move
worker-storms   jetstream-storms BUILD=debug
worker-storms   worker-storms SEEDS=2
table-storms    table-storms
mirror-storms   mirror-storms
timer-storms    timer-storms
amqp-storms     amqp-storms BUILD=debug
laws            laws SEED=$FIRST MINUTES=${MINUTES:-30} KEEP_GOING=1
order           order
going-back      laws SEED=$FIRST EARLIER=f499b275 KEEP_GOING=1
beside-kafka    beside-kafka SEED=$FIRST MINUTES=${MINUTES:-30} KEEP_GOING=1
beside-nats     beside-nats SEED=$FIRST MINUTES=${MINUTES:-30}
beside-rabbit   beside-rabbit SEED=$FIRST MINUTES=${MINUTES:-30}
fuzz            fuzz BUILD=fuzz
"
parts=$(echo "$steps" | cut -d' ' -f1 | uniq | xargs)
for part; do
    [[ " $parts " == *" $part "* ]] || { echo "there is no part '$part', only: $parts" >&2; exit 2; }
done

logs=build/long passed=0 failed=0
mkdir -p $logs
unset MINUTES MAKEFLAGS SEED
echo "SEED=$FIRST, commit $(git describe --always --dirty)"
while read -r part words; do
    [[ " ${*:-$parts} " == *" $part "* ]] || continue
    log=$logs/$part.${words%% *}.log start=$SECONDS
    [[ $words == *BUILD=* ]] || words+=" BUILD=release"
    echo "$part: make FIRST=$FIRST $words"
    if sh -c "make --no-print-directory FIRST=$FIRST $words" > "$log" 2>&1 < /dev/null &&
        ! grep -aqE '^skipped( debian| laws| order)?:' "$log"; then # a whole step that cannot run has not passed
        passed=$((passed + 1))
        grep -a '^skipped\|^late' "$log"
        echo "ok $part, $((SECONDS - start)) s"
    else
        failed=$((failed + 1))
        tail -n 20 "$log"
        echo "FAILED $part, $((SECONDS - start)) s ($log)"
    fi
done <<< "$steps"
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
