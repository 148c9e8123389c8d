#!/bin/sh
# deps: names and installs the Debian packages that a purpose needs, if they are missing.
# Usage: deps.sh PURPOSE. The purposes are listed below; most are named after a target of make.
# Root or sudo is needed only where a package is missing.
set -eu
packages="gcc make pkg-config binutils libc6-dev libzmq3-dev libczmq-dev libprotobuf-c-dev protobuf-c-compiler protobuf-compiler libdb5.3-dev libconfig-dev libmicrohttpd-dev libhttp-parser-dev libwslay-dev libc-ares-dev libxxhash-dev libisal-dev libssl-dev libcurl4-openssl-dev libcjose-dev libjansson-dev libcrypt-dev libhiredis-dev libzstd-dev liblz4-dev libsnappy-dev libpcre2-dev zlib1g-dev libglib2.0-dev libyaml-dev tzdata"
copiers="librdkafka-dev libnats-dev"
modules="python3 python3-dev python3-croniter python3-cryptography python3-websockets python3-zstandard python3-kafka python3-lz4 python3-snappy python3-confluent-kafka python3-pika"
check="$copiers $modules python3-pip mold check libsubunit-dev strace procps iproute2 curl ca-certificates openssl jq xz-utils kcat"
tests="$check ccache sudo btrfs-progs prometheus unbound chromium git python3-pytest python3-gevent python3-venv nginx haproxy nats-server"
tests="$tests golang-go golang-github-nats-io-go-nats-dev golang-github-shopify-sarama-dev"
# The linters also read the tests, and so need the headers and modules that the tests use.
lint="$copiers $modules check git golang-go python3-pytest python3-gevent clang clang-format clang-tidy cppcheck shellcheck mypy node-typescript"
training="python3 python3-pika kcat" # the clients of mk/train.py
case ${1:-build} in
build) ;;
demo) packages="$packages $copiers python3 jq kcat" ;;
sdk) packages="$packages python3 python3-dev" ;;
check) packages="$packages $check" ;;
check-all) packages="$packages $tests" ;;
lint) packages="$packages $lint" ;;
fuzz) packages="$packages $copiers clang libclang-rt-dev" ;;
ci) packages="$packages $tests $lint" ;;
deb) packages="$packages build-essential debhelper dpkg-dev fakeroot po-debconf python3-pip $copiers $training" ;;
dist) # its argument is the processor of a cross build
    packages="$packages python3 python3-dev python3-pip $copiers $training mmdebstrap debian-archive-keyring"
    packages="$packages ${2:+gcc-$(echo "$2" | tr _ -)-linux-gnu}"
    ;;
tuned) packages="$packages $training" ;;
qemu) packages="$packages $check qemu-user-static" ;;
pip) packages="python3-pip" ;;
bootstrap) packages="mmdebstrap debian-archive-keyring" ;;
packages) packages="mmdebstrap systemd-container lintian iproute2 gcc libc6-dev kcat libnats-dev python3-pika" ;;
pods) packages="podman curl iptables openssl python3 buildah crun catatonit jq iproute2 mmdebstrap netavark aardvark-dns conntrack containernetworking-plugins gcc libc6-dev kcat libnats-dev python3-pika python3-confluent-kafka python3-dev" ;;
caches) packages="$packages $check redis-server memcached" ;;
java) packages="default-jdk-headless maven" ;;
site) packages="python3 mkdocs mkdocs-material python3-pymdownx" ;;
frameworks)
    packages="$packages $check php-cli php-amqp php-symfony-messenger php-symfony-amqp-messenger php-symfony-event-dispatcher php-symfony-service-contracts"
    command -v npm > /dev/null || packages="$packages npm"
    ;;
bench) packages="$packages procps nats-server redis-server mosquitto libmosquitto-dev golang-go golang-github-nats-io-go-nats-dev libraft-dev librdkafka-dev libnats-dev librabbitmq-dev libnetfilter-queue-dev iptables iproute2 kcat openssl python3 python3-kafka python3-confluent-kafka python3-pika python3-cryptography" ;;
*) echo "deps.sh: there is no purpose '$1'" >&2; exit 2 ;;
esac
# The folders that need packages from npm.
purpose=${1:-build}
case $purpose in
sdk) folders=sdk/js ;;
check-all) folders="sdk/js examples/receiver tests/gateways" ;;
lint | ci) folders="sdk/js examples/receiver tests/gateways tests/lint" ;;
*) folders= ;;
esac
[ -z "$folders" ] || command -v npm > /dev/null || packages="$packages npm"
from_npm() {
    command -v npm > /dev/null || return 0
    # A test installs sdk/js without a network, from the cache in build/npm.
    [ -z "$folders" ] || [ -d build/npm ] || rm -f sdk/js/node_modules/installed.json
    for folder in $folders; do
        cmp -s "$folder/package-lock.json" "$folder/node_modules/installed.json" && continue
        npm ci --prefix "$folder" --cache "$PWD/build/npm" --ignore-scripts --no-audit --no-fund --loglevel=error --fetch-retry-maxtimeout=10000 &&
            cp "$folder/package-lock.json" "$folder/node_modules/installed.json" && continue
        rm -rf "$folder/node_modules"
        echo "npm could not install the packages of $folder: its tests are skipped, and lint fails" >&2
        [ "$purpose" = check-all ] || return 1
    done
}
# Debian's librdkafka lacks Kafka's new consumer protocol. One attempt is made for each build folder.
from_conda() {
    [ -z "${KAFKA_CONDA:-}" ] && [ ! -e build/conda.log ] && command -v micromamba > /dev/null || return 0
    mkdir -p build
    timeout 300 micromamba create -y -p "$PWD/build/conda" --override-channels -c conda-forge \
        'python-confluent-kafka>=2.12' > build/conda.log 2>&1 ||
        { rm -rf build/conda; echo "no new librdkafka (build/conda.log): its tests are skipped" >&2; }
}
# Debian lacks the linter of GitHub's workflows.
actionlint_from_conda() {
    [ ! -e build/actionlint.log ] && command -v micromamba > /dev/null || return 0
    mkdir -p build
    timeout 300 micromamba create -y -p "$PWD/build/actionlint" --override-channels -c conda-forge \
        actionlint > build/actionlint.log 2>&1 || rm -rf build/actionlint
}
# Tests have no network, so all is fetched now. What runs in the background is optional.
from_elsewhere() {
    case $purpose in check-all | ci)
        timeout 300 go build github.com/nats-io/nats.go 2> /dev/null &
        PYTHONPATH=bench python3 -Bc 'import peer_programs as p; p.nats_server()' 2> /dev/null &
        from_conda &
        ;;
    esac
    from_npm
    wait
    case $purpose in lint | ci) actionlint_from_conda ;; esac
}
missing=
installed=" $(dpkg-query -W -f='${Package}=${db:Status-Status} ' 2> /dev/null || true)"
for package in $packages; do
    case "$installed$missing " in *" $package=installed "* | *" $package "*) ;; *) missing="$missing $package" ;; esac
done
[ -n "$missing" ] || { from_elsewhere; exit 0; }
command -v apt-get > /dev/null || {
    echo "not Debian: if something is missing below, install what these packages contain:$missing" >&2
    from_elsewhere
    exit 0
}
root=
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo > /dev/null || {
        echo "missing packages:$missing: run as root once: apt-get install$missing" >&2
        exit 1
    }
    root=sudo
fi
echo "installing from Debian:$missing"
export DEBIAN_FRONTEND=noninteractive
quiet() { "$@" > /tmp/railgun-deps.$$ 2>&1 || { cat /tmp/railgun-deps.$$ >&2; rm -f /tmp/railgun-deps.$$; exit 1; }; rm -f /tmp/railgun-deps.$$; }
quiet $root apt-get update -qq
# Packages must not start their services here: the benchmark starts these programs on its own ports.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    trap '$root rm -f $policy' EXIT
    trap 'exit 1' INT TERM HUP
    printf '#!/bin/sh\nexit 101\n' | $root tee $policy > /dev/null
    $root chmod +x $policy
fi
quiet $root env DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -y --no-install-recommends $missing
for package in $missing; do # nor at the next boot
    case $package in nginx | haproxy | redis-server | memcached) $root systemctl disable "$package" > /dev/null 2>&1 || true ;; esac
done
from_elsewhere
