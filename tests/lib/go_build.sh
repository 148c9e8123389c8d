#!/bin/sh
# Builds a Go program with the modules of go.mod. Usage: go_build.sh [--debian] PROGRAM SOURCE...
# Debian's older libraries are used with --debian, and where Go is too old for the modules or cannot
# download them.
set -eu
use_debians() { export GO111MODULE=off GOPATH=/usr/share/gocode GOFLAGS=; }
if [ "$1" = --debian ]; then
    shift
    use_debians
    GOFLAGS="'-gcflags=github.com/...=-N -l'" # only tests ask for it, and this compiles faster
elif ! timeout 120 go list -deps github.com/nats-io/nats.go > /dev/null; then
    echo "the modules of go.mod are not available: $1 uses Debian's libraries" >&2
    use_debians
fi
exec go build -o "$@"
