#!/bin/bash
# worker: the adminctl worker of worker_storm.py, which explains the jobs and the environment.
set -eu
[ "${1:-}" = job ] || exec adminctl consume "$STREAM" -g workers --concurrency "$PLACES" \
    --max-work "${LIMIT}s" --exec "bash '$0' job"
exec 3<> "/dev/tcp/127.0.0.1/$PORT"
echo "$WORKER $RAILGUN_OFFSET" >&3
read -r answer <&3
[ "$answer" = "done" ]
