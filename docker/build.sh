#!/bin/sh
# build.sh: builds the images railgun/{raftd,tierd,logd,routerd,frontd,pushd,node,adminctl,railgun}:TAG with docker, podman or buildah
# Without TAG, they get the tag "latest" and the chart's version.
#   TAG=  IMAGES='raftd ...'  BUILDER=docker  DEBIAN=debian:bookworm-slim
set -eu
cd "$(dirname "$0")/.."
for builder in ${BUILDER:-docker podman buildah}; do command -v "$builder" > /dev/null && break; done
command -v "$builder" > /dev/null || { echo "install docker, podman or buildah" >&2; exit 1; }
export BUILDAH_FORMAT="${BUILDAH_FORMAT:-docker}" # the other format has no health check
version=$(sed -n 's/^appVersion: //p' docker/chart/Chart.yaml)
for image in ${IMAGES:-raftd tierd logd routerd frontd pushd node adminctl railgun}; do
    # shellcheck disable=SC2086 # BUILD_OPTIONS is several words
    "$builder" build ${BUILD_OPTIONS:-} ${DEBIAN:+--build-arg "DEBIAN=$DEBIAN"} -f docker/Dockerfile \
        --target "$image" -t "railgun/$image:${TAG:-latest}" -t "railgun/$image:${TAG:-$version}" .
done
