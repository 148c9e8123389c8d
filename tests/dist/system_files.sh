#!/bin/bash
# system_files: tries each use of the system's certificate authorities and time zones, with isolated
# daemons. archive.sh tries the object store. It needs a network of its own, and adminctl in the PATH.
# Usage: system_files.sh URL CERTIFICATE, both from https_site.py. The system must trust the second.
set -Eeuo pipefail
site=$1 certificate=$2
cd "$(mktemp -d)"
exec 4>&2
trap '{ echo "FAILED in line $LINENO"; tail -n 9 ./*/log/{gateway,pushd}.log said; } >&4' ERR
trap '{ adminctl down --dir source; adminctl down --dir home; } &> /dev/null; rm -rf "$PWD"' EXIT
export RAILGUN_ISOLATED=true
for daemon in FRONTD ROUTERD LOGD RAFTD TIERD PUSHD; do export "RAILGUN_${daemon}_HTTP_PORT=0"; done

eventually() {
    for _ in $(seq 600); do
        "$@" &> said && return
        sleep 0.1
    done
    return 1
}
says() { grep -q "$1" <<< "$("${@:2}")"; }
home() { adminctl --dir home --timeout 60s "$@"; }
address() { cat "$1/run/frontd-15.$2.address"; }

# Clients, and mirrors of each kind.
RAILGUN_FRONTD_TLS_CERTIFICATE=$certificate RAILGUN_FRONTD_TLS_KEY=$certificate \
    RAILGUN_FRONTD_NATS_TLS=true \
    adminctl up --detach --dir source --port 7480 --nats-port 0 --kafka-port 0 &> said
RAILGUN_FRONTD_OIDC_ISSUER=$site RAILGUN_FRONTD_OIDC_AUDIENCE=streams \
    adminctl up --detach --dir home --port 0 --nats-port 0 --kafka-port 0 &> said
adminctl --dir source stream ensure orders &> said
token=$(adminctl --dir source user add mover --role read 2> said | grep -o '//[^@]*' | tr -d /)
RAILGUN_SERVER="railgun://$token@127.0.0.1:7480?ca=system" adminctl stream info orders &> said
echo "railgun://$token@127.0.0.1:7480?ca=system" > railgun.secret
echo "token=$token" > nats.secret
printf 'security.protocol=SASL_SSL\nsasl.username=mover\nsasl.password=%s\n' "$token" > kafka.secret
mirror() { home mirror ensure "$1" --from "$2" --secret-file "$1.secret" --streams '#' --dry-run; }
mirror railgun railgun://127.0.0.1:7480 &> said
mirror nats "tls://localhost:$(address source nats | cut -d: -f2)" &> said
mirror kafka "kafka://$(address source kafka)" &> said

# OIDC, and a push.
eventually grep "the issuer's keys are known" home/log/gateway.log
home stream ensure jobs &> said
home push ensure jobs shop --url "$site/jobs" &> said
home pub jobs apple &> said
eventually says '"floor": 1\b' home group info jobs shop -o json

# The gateway reads a time zone for a schedule.
exec 3<> "/dev/tcp/$(address home nats | tr : /)"
answer() { timeout 60 grep -m 1 -a '^{' <&3 > said; }
config='{"name":"later","subjects":["later.*"],"allow_msg_schedules":true}'
printf 'CONNECT {"headers":true}\r\nSUB reply 1\r\nPUB $JS.API.STREAM.CREATE.later reply %d\r\n%s\r\n' \
    ${#config} "$config" >&3
answer
printf -v headers '%s\r\n' NATS/1.0 'Nats-Schedule: 0 30 2 * * *' 'Nats-Schedule-Target: later.due' \
    'Nats-Schedule-Time-Zone: Europe/Berlin' ''
printf 'HPUB later.plan reply %d %d\r\n%s\r\n' ${#headers} ${#headers} "$headers" >&3
answer
grep -q '"seq": *[1-9]' said
