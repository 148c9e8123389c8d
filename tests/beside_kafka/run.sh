#!/bin/bash
# run: give the same operations to Apache Kafka and to Railgun, and compare (`make beside-kafka`).
# Usage: run.sh PROGRAMS SEED MINUTES. Main.java reads the other options from the environment.
set -eu
. tests/lib/beside.sh
programs=$(realpath "$1")
jars=$(sh tests/lib/jars.sh kafka)
out=build/beside-kafka
if [ ! -e $out/classes/Main.class ] || [ "$(find tests/beside_kafka -newer $out/classes/Main.class)" ]; then
    javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -Xlint:all,-path,-classfile -Werror -proc:none \
        -encoding UTF-8 -cp "$jars/*" -d $out/classes tests/beside_kafka/*.java
fi

play() {
    apart java -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=128m -XX:+UseSerialGC \
        -XX:-UsePerfData -Xms512m -Xmx2g -Dfile.encoding=UTF-8 -cp "$out/classes:$jars/*" \
        -Dorg.slf4j.simpleLogger.{defaultLogLevel=warn,showDateTime=true,logFile="$3/java.log"} \
        Main "$programs" "$@"
}
play_seeds beside-kafka "$2" "$3"
