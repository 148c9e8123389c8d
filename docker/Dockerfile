# A whole node, for native, NATS, Kafka and AMQP clients:
#   docker build -f docker/Dockerfile -t railgun .
# With --target, an image that starts one daemon, adminctl, or a node without options:
#   docker build -f docker/Dockerfile --target frontd -t railgun/frontd .
# docker/build.sh builds all of them.
ARG DEBIAN=docker.io/library/debian:bookworm-slim
FROM $DEBIAN AS build
WORKDIR /src
COPY tests/lib/deps.sh tests/lib/
RUN sh tests/lib/deps.sh dist
COPY . .
# With --build-arg TUNED=0 the programs are built only once, without profile guidance.
ARG TUNED=1
RUN make dist-folder TUNED="$TUNED" \
    && mv build/dist/railgun-*-linux-"$(uname -m)" /railgun \
    && cp docker/start.sh /railgun/libexec/ \
    && chmod -R a+rX /railgun

# All images share these layers. With curl, the pods of the chart ask Kubernetes about themselves.
FROM $DEBIAN AS base
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates curl tzdata \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt /var/log/*.log /var/log/apt
COPY --from=build /railgun /opt/railgun
# A new volume gets the owner and the mode of its folder. With group 0, any user can write to it.
RUN ln -s /opt/railgun/bin/* /usr/bin/ \
    && install -d -o 7470 -g 0 -m 770 /run/railgun /var/lib/railgun
USER 7470:7470

FROM base AS daemon
# For adminctl. It drains or removes the node before Kubernetes stops it, and adds users.
ENV RAILGUN_SERVER=unix:/run/railgun/clients-0.sock

FROM daemon AS raftd
ENTRYPOINT ["raftd"]

FROM daemon AS tierd
ENTRYPOINT ["tierd"]

FROM daemon AS logd
ENTRYPOINT ["logd"]

FROM daemon AS routerd
ENTRYPOINT ["routerd"]

FROM daemon AS pushd
ENTRYPOINT ["pushd"]

FROM daemon AS frontd
EXPOSE 7470
ENTRYPOINT ["frontd"]

FROM base AS adminctl
ENTRYPOINT ["adminctl"]

FROM base AS node
ENV RAILGUN_SERVER=unix:/var/lib/railgun/run/clients-0.sock
# Outside the volume, so that a restarted container notices when the host has not mounted its disk.
ENV XDG_STATE_HOME=/var/tmp
ENTRYPOINT ["adminctl", "up", "--dir", "/var/lib/railgun"]

# The last stage is the default.
FROM node AS railgun
# Native clients and HTTP; NATS; Kafka for other containers; Kafka through a published port;
# AMQP, its second port, and its monitor.
EXPOSE 7470 4222 9092 19092 5672 5671 15672
VOLUME /var/lib/railgun
# Reading the journal may take long. Only the supervisor knows of a gateway that is still to start.
HEALTHCHECK --interval=5s --timeout=15s --start-period=10m \
    CMD adminctl status && ! grep -qs '^settled = false' /var/lib/railgun/state
ENTRYPOINT ["sh", "/opt/railgun/libexec/start.sh"]
