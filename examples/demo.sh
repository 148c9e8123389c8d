#!/bin/sh
# demo: sends a book through each part of Railgun while processes are killed, and compares what
# arrives. Each step prints its commands, its fault and its verdict. A wrong result ends the demo
# with exit code 1. What the commands print is in DIR/demo.log.
# Usage: demo.sh BIN_DIR DIR     (DIR is emptied)
set -eu
PATH=$(cd "$1" && pwd):$PATH
examples=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$2"
dir=$(cd "$2" && pwd)
# The user's own servers and logins must play no part.
for name in $(env | sed -n 's/^\(RAILGUN_[A-Z_0-9]*\)=.*/\1/p'); do unset "$name"; done
export XDG_CONFIG_HOME="$dir/config" LC_ALL=C
steps=0 workers=''

say() { printf '%s\n' "$*" | tee -a "$dir/demo.log" >&3; }
step() { steps=$((steps + 1)); say; say "$steps. $1"; }
fail() { say "   FAILED   $1"; exit 1; }
# Commands are strings, so that exactly what is shown runs.
run() { say "   \$ $1"; eval "$1"; }
start_quietly() { eval "exec $1" 3>&- & workers="$workers $!"; }
start() { say "   \$ $1 &"; start_quietly "$1"; }
fault() { say "   fault    kill -9 $1"; shift; kill -9 "$@"; }
verdict() { # TEXT COMMAND...: the text holds if the command succeeds
    text=$1
    shift
    "$@" || fail "$text"
    say "   ok       $text"
}
await() {
    deadline=$(($(date +%s) + 120))
    until "$@"; do
        [ "$(date +%s)" -lt $deadline ] || fail "timeout: $*"
        sleep 0.05
    done
}
await_workers() { for pid in $workers; do wait "$pid"; done; workers=; }
stop_workers() {
    for pid in $workers; do kill -9 "$pid" || true; wait "$pid" || true; done
    workers=
}
stop_nodes() {
    for node in "$dir/run" "$dir"/node?; do adminctl down --dir "$node" || true; done
}
finish() {
    code=$?
    set +e
    [ $code -eq 0 ] || tail -n 8 "$dir/demo.log" | sed 's/^/   | /' >&3
    stop_workers
    stop_nodes
    say
    [ $code -eq 0 ] || { say "demo: FAILED (see demo.log and */log in $dir)"; exit 1; }
    say "demo: ok"
}

pids() { # NODE DAEMON
    adminctl -d "$1" status -o json | jq ".. | objects | select(.daemon // empty | test(\"$2\")).pid"
}
shows() { # CONDITION ARGUMENTS...: does adminctl's answer meet a condition of jq?
    condition=$1
    shift
    [ "$(adminctl "$@" -o json | jq "$condition")" = true ]
}
count() { cat "$@" | wc -l; }
has_lines() { wanted=$1; shift; [ "$(count "$@")" -ge "$wanted" ]; }
prints() { file=$1; shift; "$@" > printed && cmp printed "$file"; }
each_has() { # PERCENT FILE FILE: of the book's lines
    has_lines $((lines * $1 / 100)) "$2" && has_lines $((lines * $1 / 100)) "$3"
}

start_node() {
    step "Start a node; the book is Newton's Opticks, with $lines lines"
    run 'adminctl up --detach --frontd 2 --port 0 --nats-port 0 --kafka-port 0'
    RAILGUN_SERVER=127.0.0.1:$(cat run/run/frontd-0.port)
    export RAILGUN_SERVER
    run "adminctl stream ensure opticks --description 'Newton, fourth edition'"
    verdict "the stream exists; the dashboard is at http://$RAILGUN_SERVER/" \
        shows '.records == 0' stream info opticks
}

publish() {
    step "A stream stores each line exactly once"
    logd=$(pids run logd)
    start 'adminctl pub opticks --file book --once --rate 4000'
    await shows '.records > 1000' stream info opticks
    fault "logd, which stores the records" "$logd"
    await_workers
    verdict "the stream equals the book" prints book adminctl read opticks
}

consume() {
    step "Two workers share a group, and fail every 50th message once"
    logd=$(pids run logd)
    adminctl group ensure opticks readers
    adminctl group pause opticks readers # until both have joined
    worker="adminctl consume opticks -g readers -r 1500 --prefetch 99 --nack-every 50 -f '%a %o:%p\n'"
    start "$worker" > one
    start_quietly "$worker" > two
    await shows '.members | length == 2' group info opticks readers
    adminctl group resume opticks readers
    await has_lines 1000 one two
    fault "logd again" "$logd"
    await shows ".floor == $lines" group info opticks readers
    stop_workers
    grep -an '' book | sort > numbered
    cut -d ' ' -f 2- one two > both
    again=$(cat one two | grep -acv '^1 ') || fail "failed messages come again"
    verdict "every line arrived; $again needed another attempt" prints numbered sort -u both
    verdict "the workers shared them: $(count one) and $(count two)" each_has 25 one two
}

topics() {
    step "A topic reaches one subscriber, and a group of two, without being stored"
    routerd=$(pids run routerd)
    start_quietly "adminctl es sub 'book.#' -f '%p\n'" > all 2> all.log
    member="adminctl es sub 'book.*' -g readers -f '%p\n'"
    start "$member" > one 2> one.log
    start_quietly "$member" > two 2> two.log
    for log in all.log one.log two.log; do await grep -q subscribed $log; done
    start 'adminctl es pub book.opticks --rate 6000 < book'
    await has_lines 1000 all
    fault "routerd, which knows the subscribers" "$routerd"
    await has_lines $((2 * lines)) all one two
    stop_workers
    sort book > sorted
    verdict "the subscriber got the book in order" cmp book all
    prints sorted sort one two || fail "the group got each line once"
    verdict "the group shared it evenly: $(count one) and $(count two)" each_has 40 one two
}

request() {
    step "A command answers a request"
    start "adminctl reply count.words --exec 'wc -w'" 2> reply.log
    await grep -q subscribed reply.log
    run "adminctl req count.words 'Why does the prism divide the light'" > answer
    [ "$(cat answer)" = 7 ] || fail "the answer is 7"
    fault "the responder" $!
    stop_workers
    await shows '.matched == 0' es pub count.words '' --receipt
    ! adminctl req count.words 'Anybody there?' 2> answer || fail "nobody answers"
    verdict "the answer was 7; the next request gets NO_RESPONDERS" grep NO_RESPONDERS answer
}

start_receiver() { # PORT
    start_quietly "python3 \"\$examples/receiver.py\" book.db $1" > receiver.log
    await grep -q listening receiver.log
}
push() {
    step "A push posts the stream to a web application"
    pushd=$(pids run pushd)
    PUSH_SECRET=whsec_$(head -c 32 /dev/urandom | base64)
    export PUSH_SECRET
    echo "$PUSH_SECRET" > secret
    start_receiver 0
    url=$(sed 's/.* //' receiver.log)
    run "adminctl push ensure opticks library --url $url --secret-file secret \\
         --backoff 100ms --max-in-flight 20"
    await shows ".lag < $lines" push info opticks library
    fault "the application, and pushd" $! "$pushd"
    stop_workers
    start_receiver "$(echo "${url##*:}" | tr -d /)"
    await shows '.lag == 0' push info opticks library
    stop_workers
    verdict "its database has each line once, in order" prints book python3 -c 'import sqlite3, sys
query = "SELECT CAST(payload AS BLOB) FROM records ORDER BY rowid"
sys.stdout.buffer.writelines(line + b"\n" for line, in sqlite3.connect("book.db").execute(query))'
}

pipeline() {
    step "A pipeline counts the words, with transactions"
    logd=$(pids run logd)
    for stream in pages words counts; do adminctl stream ensure $stream; done
    awk '{ printf "%s%s", $0, NR % 50 ? " " : "\n" } END { print "" }' book > pages
    adminctl pub pages < pages
    split="adminctl pipe pages -g split --to words --exec 'tr -cs A-Za-z \" \"; sleep 0.01'"
    add="adminctl pipe words -g count --to counts --exec 'wc -w' --lines"
    start "$split"
    start "$add"
    await shows '.records > 20' stream info counts
    # shellcheck disable=SC2086 # a list of processes
    fault "both stages, and logd" $workers "$logd"
    stop_workers
    start_quietly "$split"
    start_quietly "$add"
    await shows ".records >= $(count pages)" stream info counts
    stop_workers
    counted=$(adminctl read counts | jq -s add)
    verdict "it counted $counted words, exactly as many as the book has" \
        test "$counted" -eq "$(tr -cs A-Za-z ' ' < book | wc -w)"
}

gateways() {
    step "A Kafka client writes, and a NATS client reads"
    cc -o jetstream "$examples/nats/jetstream.c" -lnats
    grep -a . book > text # kcat leaves out empty lines
    run "kcat -b $(cat run/run/*.kafka.address) -P -t prism -z zstd -X enable.idempotence=true < text"
    fault "logd, between the two" "$(pids run logd)"
    await shows '.records > 0' stream info prism
    run "./jetstream $(cat run/run/*.nats.address) prism students $(count text)" > all
    await shows ".floor == $(count text)" group info prism students
    verdict "the NATS client got and acknowledged the same text" cmp text all
}

cluster() {
    step "A cluster of three nodes loses one"
    export RAILGUN_RAFTD_CLUSTER_ADVERTISE=127.0.0.1 # so the nodes listen on loopback only
    adminctl -d node1 up --detach --port 0 --cluster-port 18100
    token=$(adminctl -d node1 cluster token)
    for n in 2 3; do
        adminctl -d node$n up --detach --port 0 --cluster-port 18${n}00 --join "$token"
    done
    adminctl -d node2 cluster status --wait
    adminctl -d node2 stream ensure opticks
    node1="$(tr -dc 0-9 < node1/lock) $(pids node1 .)"
    start 'adminctl -d node1 pub opticks --file book --rate 4000'
    await shows '.records > 1000' -d node2 stream info opticks
    # shellcheck disable=SC2086 # a list of processes
    fault "all of node 1, the only one that the publisher was given" $node1
    await_workers
    verdict "node 3 delivers each line once, in order" prints book adminctl -d node3 read opticks
}

keeps_little() { [ "$(du -sk node4/data/logd/chunks | cut -f 1)" -lt 8000 ]; }
object_store() {
    step "An object store holds 80 MB for a node that keeps a tenth of that"
    mkdir -p store node4/etc
    cat > node4/etc/logd.conf << 'END'
run_dir = "$NODE_DIR/run"; data_dir = "$NODE_DIR/data/logd";
journal.file_size = "4M"; limits.batch_size = "1M";
history.journal = "4M"; # older records are compressed
history.local = "4M";   # more than this of them is only in the store
END
    adminctl -d node4 up --detach --port 0
    run 'adminctl -d node4 store set "dir:$PWD/store"'
    adminctl -d node4 store key > master-key
    head -c 60000000 /dev/urandom | base64 -w 100 > long
    adminctl -d node4 stream ensure long
    adminctl -d node4 pub long --file long
    adminctl -d node4 store ship --wait
    await keeps_little
    prints long adminctl -d node4 read long || fail "a reader gets all records"
    adminctl -d node4 down
    say "   fault    the node and its disk are deleted"
    rm -r node4
    adminctl -d node5 up --detach --port 0
    run 'adminctl -d node5 restore --from "dir:$PWD/store" --key master-key'
    verdict "a new node has all records" prints long adminctl -d node5 read long
    adminctl -d node5 down
    rm -r long printed store
}

stop_nodes > /dev/null 2>&1
rm -rf "$dir"
mkdir "$dir"
cd "$dir"
exec 3>&1 >> demo.log 2>&1 < /dev/null
trap finish EXIT
trap 'exit 1' HUP INT TERM
cp "$examples/opticks.txt" book
lines=$(count book)

start_node
publish
consume
topics
request
push
pipeline
gateways
unset RAILGUN_SERVER
stop_nodes
cluster
stop_nodes
object_store
