#!/bin/sh
# run: test tierd with a real object store: SeaweedFS, in a network of its own, or the one that S3 names.
# Usage: run.sh BUILD_DIR
#   S3=s3://BUCKET/NEW_PREFIX?endpoint=URL  another store; its keys are in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
set -eu
build=$1
if [ -z "${S3:-}" ]; then
    PATH=$PATH:$PWD/build/seaweedfs/bin
    command -v weed > /dev/null ||
        micromamba create -y -q -p "$PWD/build/seaweedfs" --override-channels -c conda-forge seaweedfs=4.18 ||
        { echo "install SeaweedFS (weed), or name another store in S3" >&2; exit 1; }
    [ "${2:-}" = inside ] || exec unshare --map-root-user --net sh "$0" "$build" inside
    ip link set lo up
    folder=$(mktemp -d)
    export AWS_ACCESS_KEY_ID=test-key AWS_SECRET_ACCESS_KEY=test-secret
    cat > "$folder/s3.json" << END
{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
  "credentials": [{"accessKey": "$AWS_ACCESS_KEY_ID", "secretKey": "$AWS_SECRET_ACCESS_KEY"}]}]}
END
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=test \
        -addext subjectAltName=IP:127.0.0.1 -keyout "$folder/key.pem" -out "$folder/cert.pem" 2> /dev/null
    weed server -dir="$folder" -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.volumeSizeLimitMB=64 -s3 -s3.port=8333 \
        -s3.config="$folder/s3.json" -s3.cert.file="$folder/cert.pem" -s3.key.file="$folder/key.pem" > "$folder/log" 2>&1 &
    server=$!
    trap 'kill $server; wait $server || true; rm -rf "$folder"' EXIT
    tries=0
    until echo "s3.bucket.create -name railgun-test" | weed shell -master=127.0.0.1:9333 > "$folder/shell" 2>&1 &&
        grep -q "create bucket" "$folder/shell"; do
        tries=$((tries + 1))
        [ $tries -lt 60 ] || { cat "$folder/shell" "$folder/log" >&2; exit 1; }
        sleep 0.5
    done
    # The S3 service learns of the bucket a moment later.
    while [ "$(curl -sk -o /dev/null -w '%{http_code}' https://127.0.0.1:8333/railgun-test)" = 404 ]; do
        tries=$((tries + 1))
        [ $tries -lt 60 ] || { cat "$folder/log" >&2; exit 1; }
        sleep 0.5
    done
    S3="s3://railgun-test/a/prefix?endpoint=https://127.0.0.1:8333&ca_file=$folder/cert.pem"
fi
RAILGUN_TEST_STORE=$S3 "$build/tests/unit/tierd/store/test" a_real_store_behaves_in_the_same_way
case $S3 in
*endpoint=*) RAILGUN_TEST_STORE=$S3 "$build/tests/system/system" random_changes_drills_and_restores ;;
*) echo "drills and restores are tested only if the address has an endpoint" ;;
esac
