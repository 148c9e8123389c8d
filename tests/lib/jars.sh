#!/bin/sh
# jars: install Java, and packages from Maven Central with all that they need. Prints their folder.
# Usage: jars.sh kafka                       the broker, its client and tools, Streams and Connect
#        jars.sh NAME GROUP:ARTIFACT:VERSION...
# The folder is build/jars/NAME, or $JARS/NAME. All programs log through slf4j-simple.
set -eu
kafka=4.4.0
name=$1
shift
if [ "$name" = kafka ]; then
    for artifact in kafka_2.13 kafka-tools kafka-streams connect-runtime; do
        set -- "$@" "org.apache.kafka:$artifact:$kafka"
    done
fi
command -v javac > /dev/null && command -v mvn > /dev/null || sh "${0%/*}/deps.sh" java >&2
folder=${JARS:-$PWD/build/jars}/$name
mkdir -p "$folder"
exec 9< "$folder"
flock 9
if [ "$(cat "$folder/installed" 2> /dev/null)" != "$*" ]; then
    echo "installing from Maven Central: $*" >&2
    rm -f "$folder/installed" "$folder"/*.jar
    {
        echo '<project><modelVersion>4.0.0</modelVersion><groupId>railgun</groupId>'
        echo '<artifactId>tests</artifactId><version>1</version><dependencies>'
        printf '%s\n' "$@" org.slf4j:slf4j-api:2.0.20 org.slf4j:slf4j-simple:2.0.20 |
            while IFS=: read -r group artifact version; do
                echo "<dependency><groupId>$group</groupId><artifactId>$artifact</artifactId>"
                echo "<version>$version</version></dependency>"
            done
        echo '</dependencies></project>'
    } > "$folder/pom.xml"
    MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" mvn -q -B --strict-checksums -f "$folder/pom.xml" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies -DoutputDirectory="$folder" >&2
    rm -f "$folder"/log4j-slf4j*
    echo "$*" > "$folder/installed"
fi
echo "$folder"
