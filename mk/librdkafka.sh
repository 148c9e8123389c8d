#!/bin/sh
# librdkafka: fetch the makers' build of librdkafka, with its licences, for the copier for Kafka.
# Versions before 2.6.1, such as Debian 12's, cannot log in at Kafka 4 with SCRAM. The makers
# publish their build inside their package for Python. Usage: librdkafka.sh FOLDER
set -eu
version=2.16.1
x86_64=24f613cc81a856b6fbb2d7d11044a9aa770044eecc1f83ff84618688b056be06
aarch64=c012a1d74f95e91c9c43f0aa996d5fea8582397144c1f96b553f24b594afa7c6

python3 -m pip --version > /dev/null 2>&1 || sh tests/lib/deps.sh pip
mkdir -p "$1"
work=$(mktemp -d "$1/new-XXXXXX")
trap 'rm -rf "$work"' EXIT
echo "confluent-kafka==$version --hash=sha256:$x86_64 --hash=sha256:$aarch64" > "$work/wanted"
if ! python3 -m pip download --quiet --disable-pip-version-check --retries 2 --timeout 20 --no-deps \
    --only-binary :all: --python-version 3.11 --platform "manylinux_2_28_$MACHINE" \
    --require-hashes -r "$work/wanted" -d "$work" > "$1/log" 2>&1; then
    tail -n 5 "$1/log" >&2
    echo "cannot fetch librdkafka $version: that needs a network." \
        "Only \`make dist\` and LIBRDKAFKA=bundled need it" >&2
    exit 1
fi
python3 -m zipfile -e "$work"/*.whl "$work"
mv "$work"/*.dist-info/licenses/LICENSE "$1/librdkafka.license"
mv "$work"/confluent_kafka.libs/librdkafka-*.so.1 "$1/librdkafka.so.1"
