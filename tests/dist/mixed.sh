#!/bin/bash
# mixed: programs for ARM64 share data and a cluster with this machine's. Usage: mixed.sh ARM_BIN BIN
set -Eeuo pipefail
arm=$(realpath "$1") PATH=$(realpath "$2"):$PATH passed=0
. tests/docs/helpers.sh
work=$(mktemp -d)
cd "$work"
export HOME=$work XDG_STATE_HOME=$work XDG_CONFIG_HOME=$work
exec 3>&1 > said 2>&1
trap 'tail -n 20 said >&3; echo "FAILED: $BASH_COMMAND" >&3' ERR
trap 'for node in 1 2 3; do stop $node || true; done; rm -rf "$work"' EXIT
on_arm() { PATH=$arm:$PATH "$@"; }
ok() { passed=$((passed + 1)) && echo "ok $*" >&3; }
# Their sizes reach each loop of the checksum.
publish() { for size in 1 9 400 7000 100000; do printf '%0*d\n' $size $RANDOM; done | tee -a all | adminctl "$@" pub orders --timeout 2m; }
has_all() { adminctl "$@" read orders --timeout 2m | cmp - all; }

aarch64-linux-gnu-objdump -d "$arm/../lib/railgun/libisal.so.2" | grep -c crc32cx
ok "ISA-L has the processor's instructions for checksums"

small_nodes
start 1
adminctl stream ensure orders
publish
stop 1
on_arm start 1 --kafka --nats --timeout 2m
on_arm has_all
on_arm publish
ok "ARM64 opens this machine's data"

echo kafka | tee -a all | kcat -P -b 127.0.0.1:9092 -t orders
echo http >> all
curl -sf --noproxy '*' -d http 127.0.0.1:7470/v1/streams/orders/records
kcat -C -b 127.0.0.1:9092 -t orders -e | cmp - all
exec 4<> /dev/tcp/127.0.0.1/4222
printf 'CONNECT {}\r\nSUB answer 1\r\nPUB $JS.API.STREAM.NAMES answer 0\r\n\r\n' >&4
timeout 60 grep -m 1 '"orders"' <&4
exec 4<&-
ok "it serves each protocol"

stop 1
start 1
has_all -d run
ok "this machine opens the data of ARM64"

on_arm start 2 --join "$(adminctl cluster token)" --timeout 2m
add 3
adminctl stream ensure orders --replicas 3
adminctl cluster status --wait --timeout 5m
publish -d node2
adminctl stream verify orders
ok "the replicas of a mixed cluster agree"

for node in 1 3; do
    stop $node
    publish -d node2
    on_arm has_all -d node2
    start $node
    adminctl cluster status --wait --timeout 5m
    ok "it makes the majority while node $node is down"
done
adminctl stream verify orders
echo "$passed passed, 0 failed" >&3
