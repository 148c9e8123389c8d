#!/bin/bash
# run: tries the archive and the wheels on new systems without a compiler, as an ordinary user.
# Usage: run.sh FOLDER RELEASE...
set -euo pipefail
. tests/packages/system.sh
folder=$1 passed=0
work=$(mktemp -d "$cache/dist-XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
(cd "${folder%/*}" && sha256sum --quiet --check SHA256SUMS)
mkdir "$work/src"
cp "$folder.tar.gz" "${folder%/*}"/*"${folder##*-}.whl" tests/dist/* "$work/src"
python3 -m pip download --quiet --disable-pip-version-check --dest "$work/src/others" \
    pytest==9.2.0 kafka-python==3.0.13 uv==0.14.1
chmod -R a+rX "$work/src"

# The store and the site run outside the system, which has no Python. Their authorities are where
# RHEL keeps them.
try_archive() {
    export AWS_CA_BUNDLE=$1/etc/pki/tls/certs/ca-bundle.crt
    mkdir -p "${AWS_CA_BUNDLE%/*}"
    read -r port < <(python3 -B tests/unit/tierd/store/s3_server.py)
    curl -sf --noproxy '*' -X PUT "http://127.0.0.1:$port/fail/tls/0"
    read -r site < <(python3 -B tests/dist/https_site.py "$1/src/site.pem")
    openssl x509 -in "$1/src/site.pem" >> "$AWS_CA_BUNDLE"
    chmod a+r "$AWS_CA_BUNDLE" "$1/src/site.pem"
    system_run "$1" newcomer "bash archive.sh https://127.0.0.1:$port $site"
}
export -f try_archive system_run
apart() { unshare --net --pid --fork --kill-child bash -ec 'ip link set lo up; "$@"' bash "$@"; }

for release in "${@:2}"; do
    root=$work/$release
    system_make "$root" "$release" passwd
    cp -r "$work/src" "$root"
    apart try_archive "$root"
    echo "ok the archive on $release"
    system_run "$root" root 'apt-get update && apt-get install -y --no-install-recommends python3-venv' \
        > "$work/apt.log" 2>&1 || { tail "$work/apt.log"; exit 1; }
    apart system_run "$root" newcomer 'bash wheels.sh'
    echo "ok the wheels on $release"
    passed=$((passed + 2))
done
echo "$passed passed, 0 failed"
