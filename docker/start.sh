#!/bin/sh
# start.sh: starts the node of the default image. Its arguments go to `adminctl up`, unless they
# begin with another command, or with an option for clients.
case ${1:-} in
[a-z]* | -[soN]* | --server* | --output* | --namespace* | --context* | --version)
    own=/var/lib/railgun/run/clients-0.sock
    [ -S $own ] || [ "${RAILGUN_SERVER:-}" != unix:$own ] || unset RAILGUN_SERVER
    exec adminctl "$@"
    ;;
esac
export RAILGUN_FRONTD_LISTEN_ADDRESS="${RAILGUN_FRONTD_LISTEN_ADDRESS:-::}"
export RAILGUN_FRONTD_KAFKA_PUBLISHED_ENABLED="${RAILGUN_FRONTD_KAFKA_PUBLISHED_ENABLED:-true}"
# Some ways to forward a port make strangers look like local programs, so these need a token, too.
case $(echo "${RAILGUN_FRONTD_INSECURE_LISTEN:-}" | tr '[:upper:]' '[:lower:]') in
true | yes | on) ;;
*) export RAILGUN_FRONTD_LISTEN_LOCAL="${RAILGUN_FRONTD_LISTEN_LOCAL:-none}" ;;
esac
# A new node serves AMQP unless port 5672 (hex 1628) is taken, as it may be in a shared network.
# Other nodes remember whether they do.
[ -e /var/lib/railgun/etc/scale.conf ] || grep -qs ':1628 0*:0000 0A' /proc/net/tcp /proc/net/tcp6 ||
    set -- --amqp "$@"
exec adminctl up --dir /var/lib/railgun --nats --kafka "$@"
