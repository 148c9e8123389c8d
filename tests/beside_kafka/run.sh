#!/bin/bash
# run: give the same operations to Apache Kafka and to Railgun, and compare (`make beside-kafka`).
# Usage: run.sh PROGRAMS SEED MINUTES. Main.java reads the other options from the environment.
set -eu
programs=$(realpath "$1") seed=$2 until=$((SECONDS + 60 * $3))
jars=$(sh tests/lib/jars.sh kafka)
out=build/beside-kafka
if [ ! -e $out/classes/Main.class ] || [ "$(find tests/beside_kafka -newer $out/classes/Main.class)" ]; then
    javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -Xlint:all,-path,-classfile -Werror -proc:none \
        -encoding UTF-8 -cp "$jars/*" -d $out/classes tests/beside_kafka/*.java
fi

folder=$(mktemp -d -t rg-XXXXXX)
trap 'rm -rf "$folder"' EXIT
# Where namespaces are allowed, each seed has its own network, and a disk in memory. Linux shares
# the processors among sessions, so Java gets one of its own, as each node does.
apart=(unshare --map-root-user --net --mount-proc --pid --kill-child sh -c
    'PATH=$PATH:/usr/sbin; ip link set lo up && mount -t tmpfs -o mode=0700 none "$0" && setsid -w "$@"; exit $?' "$folder")
"${apart[@]}" true 2> /dev/null || apart=()

passed=0 failed=0
while true; do
    logs=$out/$seed
    rm -rf "$logs" "${folder:?}"/* && mkdir -p "$logs"
    if "${apart[@]}" java -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=128m -XX:+UseSerialGC \
        -XX:-UsePerfData -Xms512m -Xmx2g -Dfile.encoding=UTF-8 -cp "$out/classes:$jars/*" \
        -Dorg.slf4j.simpleLogger.{defaultLogLevel=warn,showDateTime=true,logFile="$logs/java.log"} \
        Main "$programs" "$seed" "$folder" "$logs"; then
        passed=$((passed + 1))
        rm -r "$logs"
    else
        failed=$((failed + 1))
        echo "FAILED make beside-kafka SEED=$seed   # the logs are in $logs"
        [ -n "${KEEP_GOING:-}" ] || break
    fi
    [ $SECONDS -lt $until ] || break
    seed=$((seed + 1))
done
echo "$passed passed, $failed failed"
[ $failed -eq 0 ]
