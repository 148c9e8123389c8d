#!/bin/bash
# run: give the same operations to nats-server and to Railgun, and compare (`make beside-nats`).
# Usage: run.sh PROGRAMS SEED MINUTES. main.go reads the other options from the environment.
set -eu
. tests/lib/beside.sh
programs=$(realpath "$1") judge=build/beside-nats/judge
go build -o $judge ./tests/beside_nats ||
    { echo "this needs the Go version and the modules of go.mod" >&2; exit 1; }
$judge
server=${NATS_SERVER:-$(PYTHONPATH=bench python3 -Bc 'import peer_programs as p; print(p.nats_server())')}
version=$("$server" --version)
echo "$version"
printf '%s\n' 2.15 "${version##* v}" | sort -CV || { echo "this needs nats-server 2.15" >&2; exit 1; }

play() { apart $judge "$server" "$programs" "$@"; }
play_seeds beside-nats "$2" "$3"
