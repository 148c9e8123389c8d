#!/bin/bash
# long: all long checks, one after the other, with the seed in FIRST (`make check-long`). A failure
# does not stop the others. The logs stay in build/long. Ends with "N passed, N failed".
set -u
logs=build/long passed=0 failed=0
rm -rf $logs && mkdir -p $logs
echo "SEED=$FIRST"
step() { # step TARGET BUILD [VARIABLE=VALUE...]
    local log=$logs/$1-$2.log words=("$1" "BUILD=$2" "${@:3}")
    echo "make ${words[*]}"
    if make --no-print-directory "${words[@]}" > "$log" 2>&1 < /dev/null; then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        tail -n 20 "$log"
        echo "FAILED make ${words[*]} ($log)"
    fi
}

step check-all debug SEED="$FIRST"
step check-all asan SEED="$FIRST"
step unit tsan SEED="$FIRST"
for target in sim search life mesh plan kills damage partitions jetstream-compare kafka-frameworks \
    {kafka,kafka-txn,jetstream,worker,table,mirror}-storms; do
    step "$target" release SEED= FIRST="$FIRST" # with SEED, a simulator would make only one run
done
step laws release SEED="$FIRST" MINUTES=60 KEEP_GOING=1
step beside-kafka release SEED="$FIRST" MINUTES=60 KEEP_GOING=1
step beside-nats release SEED="$FIRST" MINUTES=60
# With other seeds, a short test may miss its bug.
step planted debug SEED=1
step mutants debug SEED=1
step fuzz fuzz FIRST="$FIRST"
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
