#!/bin/bash
# rabbit: install RabbitMQ from conda-forge, and run it on loopback. The login is guest, guest.
# Usage: rabbit.sh install        prints its folder; without micromamba, it says so and exits with 77
#        rabbit.sh start FOLDER PORT [NODES [SETTING=VALUE...]]
#        rabbit.sh with FOLDER COMMAND...      the command can use RabbitMQ's tools
#        rabbit.sh ctl FOLDER WORD...          rabbitmqctl on the first node
#        rabbit.sh stop FOLDER
# The nodes serve AMQP from PORT on, and the management API from PORT + 10,000. Erlang takes the
# ports from PORT + 19,999. RABBIT_PLUGINS is a list with commas, by default rabbitmq_management.
# Node n, counted from 1, has the files FOLDER/n/log and FOLDER/n/pid.
set -eu
version=4.2.5
installation=${XDG_CACHE_HOME:-$HOME/.cache}/railgun/rabbitmq-$version

install() {
    mkdir -p "${installation%/*}"
    exec 9> "$installation.lock"
    flock 9
    if [ ! -e "$installation/installed" ]; then
        command -v micromamba > /dev/null ||
            { echo "skipped RabbitMQ: micromamba, which installs it, is missing" >&2; exit 77; }
        rm -rf "$installation"
        micromamba create -qy -p "$installation" --override-channels -c conda-forge \
            "rabbitmq-server=$version" >&2
        : > "$installation/installed"
    fi
    echo "$installation"
}

# The folder has its own cookie and port mapper, so no other RabbitMQ can be reached by mistake.
use_folder() {
    HOME=$(realpath "$1")
    ERL_EPMD_PORT=$(($(cat "$HOME/port") + 19999))
    local options='-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}'
    export HOME ERL_EPMD_PORT ERL_EPMD_ADDRESS=127.0.0.1 ERL_CRASH_DUMP=$HOME/crash LANG=C.UTF-8 \
        PATH=$installation/lib/rabbitmq/sbin:$installation/bin:$PATH \
        RABBITMQ_CTL_ERL_ARGS=$options RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=$options
}

launch() { # NAME COMMAND...
    mkdir -p "$HOME/$1"
    : > "$HOME/$1/log"
    "${@:2}" >> "$HOME/$1/log" 2>&1 < /dev/null &
    echo $! > "$HOME/$1/pid"
}

start_node() { # NODE PORT SETTING...
    local at=$HOME/$1 plugins=${RABBIT_PLUGINS-rabbitmq_management}
    mkdir -p "$at"
    echo "[$plugins]." > "$at/plugins"
    printf '%s\n' "listeners.tcp.1=127.0.0.1:$2" "${@:3}" > "$at/rabbitmq.conf"
    [[ $plugins != *management* ]] ||
        printf 'management.tcp.%s\n' ip=127.0.0.1 port=$(($2 + 10000)) >> "$at/rabbitmq.conf"
    # With ALLOW_INPUT, the script is replaced by the server, which so has the noted process ID.
    launch "$1" env RABBITMQ_{ALLOW_INPUT=1,LOGS=-,NODENAME="rabbit$1@localhost",DIST_PORT=$(($2 + 20000))} \
        RABBITMQ_{CONFIG_FILE="$at/rabbitmq.conf",ENABLED_PLUGINS_FILE="$at/plugins"} \
        RABBITMQ_{MNESIA_BASE="$at/data",LOG_BASE="$at"} rabbitmq-server -noinput
}

await_node() {
    until grep -q 'Server startup complete' "$HOME/$1/log"; do
        if [ $SECONDS -gt 600 ] || ! kill -0 "$(cat "$HOME/$1/pid")" 2> /dev/null; then
            tail -n 20 "$HOME/$1/log" >&2
            echo "node $1 of RabbitMQ has not started" >&2
            return 1
        fi
        sleep 0.5
    done
}

start() {
    local node nodes members=()
    (install > /dev/null)
    nodes=$(seq "${3:-1}")
    mkdir -p "$1"
    echo "$2" > "$1/port"
    use_folder "$1"
    [ -e "$HOME/.erlang.cookie" ] || (umask 377 && mcookie | tr -d '\n' > "$HOME/.erlang.cookie")
    trap 'stop "$HOME"' EXIT
    launch epmd epmd
    for node in $nodes; do members+=("cluster_formation.classic_config.nodes.$node=rabbit$node@localhost"); done
    for node in $nodes; do start_node "$node" $(($2 + node - 1)) "${members[@]}" "${@:4}"; done
    for node in $nodes; do await_node "$node"; done
    trap - EXIT
}

with() {
    use_folder "$1"
    exec env RABBITMQ_{NODENAME=rabbit1@localhost,ENABLED_PLUGINS_FILE="$HOME/1/plugins"} "${@:2}"
}

ctl() { with "$1" rabbitmqctl "${@:2}"; }

stop() {
    local file
    for file in "${1:?}"/*/pid; do
        [ -e "$file" ] || continue
        kill -KILL "$(cat "$file")" 2> /dev/null || true
        rm "$file"
    done
}

case ${1:-} in
install | start | with | ctl | stop) "$@" ;;
*) sed -n '3,10s/^# //p' "$0" >&2 && exit 2 ;;
esac
