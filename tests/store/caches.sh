#!/bin/sh
# caches: test tierd with Redis, with and without TLS, and with Memcached. `make caches` runs it in a network of its own.
# Usage: caches.sh BUILD_DIR
set -eu
build=$1
ip link set lo up
folder=$(mktemp -d)
servers=
stop() {
    for server in $servers; do kill "$server"; wait "$server" || true; done
    rm -rf "$folder"
}
trap stop EXIT
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=test \
    -addext subjectAltName=IP:127.0.0.1 -keyout "$folder/key.pem" -out "$folder/cert.pem" 2> /dev/null
redis-server --dir "$folder" --save '' --bind 127.0.0.1 --requirepass secret --tls-port 6380 --tls-auth-clients no \
    --tls-cert-file "$folder/cert.pem" --tls-key-file "$folder/key.pem" > "$folder/redis.log" 2>&1 &
servers=$!
memcached -u root -l 127.0.0.1 > "$folder/memcached.log" 2>&1 &
servers="$servers $!"
tries=0
until [ "$(ss -Hltn | grep -cE ':(6379|6380|11211) ')" -eq 3 ]; do
    tries=$((tries + 1))
    [ $tries -lt 100 ] || { cat "$folder"/*.log >&2; exit 1; }
    sleep 0.1
done
RAILGUN_TEST_CACHES="redis://127.0.0.1 redis://default@127.0.0.1/3 rediss://127.0.0.1:6380?ca_file=$folder/cert.pem \
memcached://127.0.0.1" "$build/tests/unit/tierd/cache/test" real_caches_behave_in_the_same_way
