#!/bin/sh
# render.sh: makes statefulset.yaml from the chart (needs helm)
set -eu
cd "$(dirname "$0")"
{
    cat << 'EOF'
# Three nodes that form a cluster by themselves:
#   kubectl create secret generic railgun --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply -f docker/statefulset.yaml
# Programs need a token. This adds a user, and prints its connection string:
#   kubectl exec railgun-0 -c frontd -- adminctl user add shop --role write,consume,admin
# To upgrade, change only the images: applying this file also sets who may connect, and the number of pods.
# Made from docker/chart by docker/render.sh.
EOF
    helm template railgun chart | sed '/^# Source: /d'
} > statefulset.yaml
