#!/bin/sh
# demo: starts a node and publishes every line of a book. A group of two members consumes them while
# logd is killed twice with -9, and the output is compared with the book. Then it sends the same
# lines as ephemeral messages while routerd is killed, and a request that a command answers. A push
# posts the book to a program, and a pipeline counts its words while its stages are killed. A Kafka
# client hands the book to a NATS client. Then it starts three nodes, and kills one of them. At last a
# node keeps ten times as much in an object store as on its disk, is lost, and a new one goes on.
# Usage: demo.sh BIN_DIR DIR
set -eu
bin=$(cd "$1" && pwd)
mkdir -p "$2"
dir=$(cd "$2" && pwd)
book=$(cd "$(dirname "$0")" && pwd)/opticks.txt
ctl() { "$bin/adminctl" --dir "$dir" "$@"; }
say() { printf '\n\033[1m%s\033[0m\n' "$*"; }
show() { printf '$ adminctl %s\n' "$*"; ctl "$@"; }
pid_of() { ctl status -o json | tr '{' '\n' | sed -n "s/.*\"daemon\": *\"$1\".*\"pid\": *\([0-9]*\).*/\1/p"; }
# Run adminctl for another node: 1, 2 and 3 form a cluster.
on() { number=$1; shift; "$bin/adminctl" --dir "$dir/node-$number" "$@"; }
members=
finish() {
    code=$?
    for pid in $members; do kill "$pid" 2> /dev/null || true; done
    ctl down > /dev/null 2>&1 || true
    for node in 1 2 3 4 5; do on $node down > /dev/null 2>&1 || true; done
    [ $code -eq 0 ] || { echo "demo: FAILED (logs are in $dir/log)"; tail -n 5 "$dir"/log/*.log 2> /dev/null || true; }
}
trap finish EXIT
trap 'exit 1' INT TERM

ctl down > /dev/null 2>&1 || true
rm -rf "$dir"
mkdir -p "$dir"
lines=$(wc -l < "$book")

say "1. A node: frontd, routerd, logd, raftd"
show up --port 0 --nats-port 0 --kafka-port 0 --detach > "$dir/started"
cat "$dir/started"
show status
echo "The dashboard is at http://127.0.0.1:$(cat "$dir/run/frontd-0.port")/ while the demo runs."

say "2. Ensure a stream (twice: the second time nothing changes)"
show stream ensure opticks --description "Newton, Opticks, fourth edition"
show stream ensure opticks --description "Newton, Opticks, fourth edition"

say "3. Publish $lines lines, each exactly once, while logd is killed with -9"
ctl pub opticks --file "$book" --once --rate 6000 -o json > "$dir/pub.json" &
publisher=$!
sleep 0.7
before=$(pid_of logd-0)
kill -9 "$before"
echo "killed logd-0 (pid $before)"
wait "$publisher"
cat "$dir/pub.json"
show stream info opticks

say "4. Consume with a group of two members; every 50th message is nacked once; logd is killed again"
for member in 1 2; do
    ctl consume opticks -g readers --name "member-$member" --rate 3000 --nack-every 50 --idle 3s \
        -f '%o %a %p\n' > "$dir/out.$member" 2> "$dir/out.$member.err" &
    members="$members $!"
done
sleep 0.8
before=$(pid_of logd-0)
kill -9 "$before"
echo "killed logd-0 (pid $before)"
show group info opticks readers
for pid in $members; do wait "$pid"; done
members=
cat "$dir"/out.*.err
show group info opticks readers

say "5. Compare the output with the book"
cat "$dir/out.1" "$dir/out.2" > "$dir/out"
# Lines are "offset attempt text". Offset n must have line n of the book, and each must come at least once.
awk -v book="$book" -v wanted="$lines" -v one="$(wc -l < "$dir/out.1")" -v two="$(wc -l < "$dir/out.2")" '
    BEGIN { while ((getline line < book) > 0) text[++n] = line }
    {
        offset = $1; attempt = $2
        payload = substr($0, length(offset) + length(attempt) + 3)
        if (!(offset in text) || payload != text[offset]) { wrong++ }
        if (seen[offset]++) { again++ } else { distinct++ }
        if (attempt > 1) { redelivered++ }
    }
    END {
        printf "  lines published          %d\n", wanted
        printf "  distinct lines received  %d  (member 1: %d, member 2: %d)\n", distinct, one, two
        printf "  lost                     %d\n", n - distinct
        printf "  wrong text or offset     %d\n", wrong
        printf "  delivered again          %d  (nacked, or in flight when logd was killed)\n", redelivered
        printf "  seen more than once      %d\n", again
        exit !(n == wanted && distinct == n && wrong == 0 && redelivered > 0)
    }' "$dir/out"

say "6. Topics: the same lines as ephemeral messages, over two frontds, while routerd is killed with -9"
show up --frontd 2
ctl es sub 'book.#' --idle 3s -f '%p\n' > "$dir/all" 2> "$dir/all.err" &
members="$members $!"
for member in 1 2; do
    ctl es sub 'book.*' -g readers --idle 3s -f '%p\n' > "$dir/half.$member" 2> "$dir/half.$member.err" &
    members="$members $!"
done
for file in all half.1 half.2; do
    while ! grep -q subscribed "$dir/$file.err"; do sleep 0.05; done
done
ctl es pub book.opticks --rate 8000 -o json < "$book" > "$dir/es.json" &
publisher=$!
sleep 0.5
before=$(pid_of routerd-0)
kill -9 "$before"
echo "killed routerd-0 (pid $before)"
wait "$publisher"
cat "$dir/es.json"
for pid in $members; do wait "$pid"; done
members=
show es info
sort "$book" > "$dir/book.sorted"
sort "$dir/half.1" "$dir/half.2" > "$dir/half.sorted"
cmp "$book" "$dir/all"
cmp "$dir/book.sorted" "$dir/half.sorted"
echo "  the subscriber of book.# has all $lines lines in order; the two members of the group share them: $(wc -l < "$dir/half.1") and $(wc -l < "$dir/half.2")"
for member in 1 2; do [ "$(wc -l < "$dir/half.$member")" -ge $((lines / 4)) ]; done
show es pub nobody.listens hello --receipt

say "7. A request that a command answers; without a responder it fails at once"
ctl reply 'count.words' --exec 'wc -w' --count 1 2> "$dir/reply.err" &
members="$members $!"
while ! grep -q subscribed "$dir/reply.err"; do sleep 0.05; done
show req count.words "Why does the prism divide the light"
wait $members
members=
show req count.words "anybody there?" && exit 1 || echo "exit code $?, as it should be: nobody was there"

say "8. A push to a small Python program, which is killed with -9, and then pushd"
PUSH_SECRET=whsec_$(head -c 32 /dev/urandom | base64)
export PUSH_SECRET
receive() {
    : > "$dir/receiver.out"
    python3 "${book%/*}/receiver.py" "$dir/book.db" "$1" > "$dir/receiver.out" 2> "$dir/receiver.err" &
    members=$!
    until grep -q listening "$dir/receiver.out"; do kill -0 "$members"; sleep 0.05; done
}
receive 0
url=$(sed 's/.* //' "$dir/receiver.out")
echo "$PUSH_SECRET" | show push ensure opticks library --url "$url" --secret-file - --backoff 100ms --max-in-flight 50
lag() { ctl push info opticks library -o json | sed 's/.*"lag": *\([0-9]*\).*/\1/'; }
while [ "$(lag)" -eq "$lines" ]; do sleep 0.02; done
kill -9 "$members" "$(pid_of pushd-0)"
wait "$members" 2> /dev/null || true
echo "killed the receiver and pushd-0; $(lag) lines are left"
receive "$(echo "${url##*:}" | tr -d /)"
while [ "$(lag)" -ne 0 ]; do kill -0 "$members"; sleep 0.1; done
show push ls
python3 -c 'import sqlite3, sys
for (line,) in sqlite3.connect(sys.argv[1]).execute("SELECT payload FROM records ORDER BY rowid"):
    sys.stdout.buffer.write((line.encode() if isinstance(line, str) else line) + b"\n")' "$dir/book.db" | cmp - "$book"
echo "  its SQLite database has all $lines lines, once and in order"
kill "$members"
members=

say "9. A pipeline counts the book's words exactly, while its stages and logd are killed with -9"
for stream in pages words counts; do ctl stream ensure $stream > /dev/null; done
awk '{ printf "%s%s", $0, NR % 50 ? " " : "\n" } END { print "" }' "$book" | ctl pub pages > /dev/null
split="tr -cs A-Za-z '\n' | grep . | tr A-Z a-z | xargs; sleep 0.01"
stages() {
    "$bin/adminctl" --dir "$dir" pipe pages -g split --to words --exec "$split" 2>> "$dir/pipe.err" &
    members=$!
    "$bin/adminctl" --dir "$dir" pipe words -g count --to counts --exec 'wc -w' --lines 2>> "$dir/pipe.err" &
    members="$members $!"
}
printf '%s\n' "\$ adminctl pipe pages -g split --to words --exec \"${split%;*}\"" \
    "\$ adminctl pipe words -g count --to counts --exec 'wc -w' --lines"
for victim in stages logd stages; do
    [ -n "$members" ] || stages
    sleep 0.5
    if [ $victim = logd ]; then kill -9 "$(pid_of logd-0)"; else
        for pid in $members; do kill -9 "$pid"; wait "$pid" 2> /dev/null || true; done
        members=
    fi
    echo "killed $victim; $(ctl read counts | wc -l) pages are counted"
done
stages
pages=$(ctl read pages | wc -l)
while [ "$(ctl read counts | wc -l)" -lt "$pages" ]; do
    for pid in $members; do kill -0 "$pid"; done
    sleep 0.2
done
for pid in $members; do kill -9 "$pid"; wait "$pid" 2> /dev/null || true; done
members=
counted=$(ctl read counts | awk '{ sum += $1 } END { print sum }')
echo "  the pipeline counted $counted words on $(ctl read counts | wc -l) pages"
[ "$counted" -eq "$(tr -cs A-Za-z '\n' < "$book" | grep -c .)" ]
echo "  the book has exactly as many"

say "10. A Kafka client (kcat) produces the book, and a NATS client (libnats) consumes it"
kafka=$(awk '$1 ~ /^kafka/ { print $2 }' "$dir/started")
nats=$(awk '$1 ~ /^nats/ { print $2 }' "$dir/started")
cc -o "$dir/jetstream" "${book%/*}/nats/jetstream.c" -lnats
grep . "$book" > "$dir/full-lines" # kcat leaves out empty ones
count=$(wc -l < "$dir/full-lines")
echo "\$ kcat -b $kafka -P -t prism -z zstd -X enable.idempotence=true"
kcat -b "$kafka" -P -t prism -z zstd -X enable.idempotence=true < "$dir/full-lines"
show read prism -n 3
echo "\$ jetstream $nats prism students $count"
"$dir/jetstream" "$nats" prism students "$count" | cmp - "$dir/full-lines"
show group ls prism
ctl group info prism students -o json | grep -q "\"floor\": *$count,"
echo "  the NATS client got all $count lines in order, and has acknowledged them"
show down

say "11. Three nodes: the publisher knows only node 1, which is killed"
export RAILGUN_RAFTD_CLUSTER_ADVERTISE=127.0.0.1 # so the nodes listen on loopback only
on 1 up --port 0 --cluster-port 18100 --detach > /dev/null
token=$(on 1 cluster token)
for node in 2 3; do
    on $node up --port 0 --cluster-port 18${node}00 --join "$token" --detach > /dev/null
done
on 2 cluster status
on 2 stream ensure opticks > /dev/null
on 2 stream info opticks | grep '^replicas'
on 1 pub opticks --file "$book" --rate 4000 -o json > "$dir/pub.json" &
publisher=$!
sleep 0.7
# shellcheck disable=SC2046 # a list of process numbers
kill -9 "$(tr -dc 0-9 < "$dir/node-1/lock")" $(on 1 status -o json | tr ',{' '\n\n' | sed -n 's/.*"pid": *\([0-9]*\).*/\1/p')
echo "killed node 1"
wait "$publisher"
cat "$dir/pub.json"
on 3 consume opticks -g readers --idle 2s -f '%p\n' > "$dir/cluster"
cmp "$book" "$dir/cluster"
echo "  the consumer on node 3 got all $lines lines, once and in order"
for node in 2 3; do on $node down > /dev/null; done

say "12. A stream ten times as large as what its node may keep; then the node is lost"
mkdir "$dir/store"
mkdir -p "$dir/node-4/etc"
cat > "$dir/node-4/etc/logd.conf" << 'END'
run_dir = "$NODE_DIR/run"; data_dir = "$NODE_DIR/data/logd";
journal.file_size = "4M"; limits.batch_size = "1M";
history.journal = "4M"; # older records are compressed
history.local = "4M";   # more than this of them is only in the store
END
on 4 up --port 0 --detach > /dev/null
on 4 store set "dir:$dir/store" > /dev/null
on 4 store key > "$dir/master-key"
head -c 60000000 /dev/urandom | base64 -w 100 > "$dir/long"
on 4 stream ensure long > /dev/null
on 4 pub long --file "$dir/long" > /dev/null
on 4 store ship --wait
kept=all tries=0
until [ "$kept" != all ] && [ "$kept" -lt 8000 ]; do
    [ $((tries += 1)) -lt 600 ]
    sleep 0.1
    kept=$(du -sk "$dir/node-4/data/logd/chunks" | cut -f1)
done
echo "  $(($(wc -c < "$dir/long") / 1000000)) MB were published; of the older records, the node keeps $((kept / 1000)) MB"
on 4 read long | cmp - "$dir/long"
echo "  a reader gets all of them, in order"
on 4 down > /dev/null
rm -r "$dir/node-4"
on 5 up --port 0 --detach > /dev/null
on 5 restore --from "dir:$dir/store" --key "$dir/master-key"
on 5 read long | cmp - "$dir/long"
echo "  a new node has them all, although the first one is gone"
on 5 down > /dev/null
rm -r "$dir/long" "$dir/store"
trap - EXIT
echo
echo "demo: ok"
