#!/bin/sh
# build.sh: builds the images railgun/{raftd,tierd,logd,routerd,frontd,pushd,node,adminctl,railgun}:TAG with docker, podman or buildah
#   TAG=latest  BUILDER=docker  DEBIAN=debian:bookworm-slim
set -eu
cd "$(dirname "$0")/.."
for builder in ${BUILDER:-docker podman buildah}; do command -v "$builder" > /dev/null && break; done
command -v "$builder" > /dev/null || { echo "install docker, podman or buildah" >&2; exit 1; }
export BUILDAH_FORMAT="${BUILDAH_FORMAT:-docker}" # the other format has no health check
for image in raftd tierd logd routerd frontd pushd node adminctl railgun; do
    # shellcheck disable=SC2086 # BUILD_OPTIONS is several words
    "$builder" build ${BUILD_OPTIONS:-} ${DEBIAN:+--build-arg "DEBIAN=$DEBIAN"} -f docker/Dockerfile \
        --target "$image" -t "railgun/$image:${TAG:-latest}" .
done
