# An image for each daemon, one for adminctl, and one for a whole node:
#   docker build -f docker/Dockerfile --target frontd -t railgun/frontd .
# docker/build.sh builds all of them.
ARG DEBIAN=docker.io/library/debian:bookworm-slim
FROM $DEBIAN AS build
WORKDIR /src
COPY tests/lib/deps.sh tests/lib/
RUN apt-get update && apt-get install -y --no-install-recommends make python3-pip librdkafka-dev libnats-dev && sh tests/lib/deps.sh build
COPY . .
RUN make -j2 BUILD=release LIBRDKAFKA=bundled programs

# All images share this layer. With curl, the pods of the chart ask Kubernetes about themselves.
FROM $DEBIAN AS base
RUN apt-get update \
    && apt-get install -y --no-install-recommends \
        ca-certificates curl libc-ares2 libcjose0 '^libconfig[0-9]+$' libcrypt1 libcurl4 libczmq4 libdb5.3 '^libhiredis[0-9.]+$' libhttp-parser2.9 libjansson4 liblz4-1 libmicrohttpd12 libpcre2-8-0 libprotobuf-c1 libsnappy1v5 libssl3 libwslay1 libxxhash0 libzmq5 libzstd1 zlib1g \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt /var/log/*.log /var/log/apt
# Volumes that are mounted here belong to this user when they are new.
RUN install -d -o 7470 -g 7470 -m 750 /run/railgun /var/lib/railgun
USER 7470:7470

FROM base AS raftd
COPY --from=build /src/build/release/bin/raftd /usr/bin/
ENTRYPOINT ["raftd"]

FROM base AS tierd
COPY --from=build /src/build/release/bin/tierd /usr/bin/
ENTRYPOINT ["tierd"]

FROM base AS logd
COPY --from=build /src/build/release/bin/logd /usr/bin/
ENTRYPOINT ["logd"]

FROM base AS routerd
COPY --from=build /src/build/release/bin/routerd /usr/bin/
ENTRYPOINT ["routerd"]

# pushd starts the copiers of mirrors.
FROM base AS pushd
USER 0:0
RUN apt-get update && apt-get install -y --no-install-recommends librdkafka1 '^libnats[0-9.]+(t64)?$' \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt /var/log/*.log /var/log/apt
USER 7470:7470
COPY --from=build /src/build/release/bin/pushd /src/build/release/bin/railgun-copier* /usr/bin/
COPY --from=build /src/build/release/lib/railgun /usr/lib/railgun
ENTRYPOINT ["pushd"]

# adminctl drains or removes the node before Kubernetes stops it, and adds users.
FROM base AS frontd
COPY --from=build /src/build/release/bin/frontd /src/build/release/bin/adminctl /usr/bin/
ENV RAILGUN_SERVER=unix:/run/railgun/clients-0.sock
EXPOSE 7470
ENTRYPOINT ["frontd"]

FROM pushd AS node
COPY --from=build /src/build/release/bin/ /usr/bin/
ENV RAILGUN_SERVER=unix:/var/lib/railgun/run/clients-0.sock
# Outside the volume, so that a restarted container notices when the host has not mounted its disk.
ENV XDG_STATE_HOME=/var/tmp
ENTRYPOINT ["adminctl", "up", "--dir", "/var/lib/railgun"]

FROM base AS adminctl
COPY --from=build /src/build/release/bin/adminctl /usr/bin/
ENTRYPOINT ["adminctl"]
