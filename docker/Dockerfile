# A small image with one static binary. It has no shell, and the broker does not run as root.
#
#   docker build --file docker/Dockerfile --tag klamm .
#   docker run --publish 9092:9092 --volume klamm-data:/data klamm
#
# For the schema registry, add: --publish 127.0.0.1:8081:8081 --env KLAMM_REGISTRY_LISTENERS=:8081
# Podman needs `--format docker`, or it drops the health check.

# This image has gcc, make and perl, which are needed to build librdkafka and OpenSSL from source.
FROM rust:1.100-bookworm AS build
WORKDIR /build
COPY . .
RUN deploy/packages/licences /staged && deploy/packages/static-binary /staged/klamm

# deploy/packages/build replaces this stage with the binary and the licences of the other packages.
FROM scratch AS binary
COPY --from=build /staged/ /

# These files are the same for all architectures, so packaging a cross-compiled binary needs no emulator.
FROM --platform=$BUILDPLATFORM rust:1.100-bookworm AS files
# The certificate authorities that are trusted for S3 and schema registries.
RUN install -D --mode 0644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt \
    && install -D --mode 0644 /usr/share/doc/ca-certificates/copyright /image/usr/share/licenses/ca-certificates/copyright \
    # An empty volume gets the mode of the folder where it is mounted, and the container may run as any user.
    # All but the first two are where Compose files for Kafka's images mount theirs.
    && cd /image && install --directory --mode 1777 data tmp tmp/kafka-logs tmp/kraft-combined-logs \
        var/lib/kafka var/lib/kafka/data bitnami bitnami/kafka bitnami/kafka/data

# The variant for Testcontainers and for commands that need a shell: `docker build --target dev`.
FROM debian:bookworm-slim AS dev
COPY --from=files /image/ /
COPY --from=binary /klamm /usr/bin/klamm
COPY --from=binary /LICENSE /THIRD-PARTY-LICENSES.txt /RUST-LICENSES.html /usr/share/licenses/klamm/
# Testcontainers' modules call these scripts of Kafka's images, and edit some of them first.
COPY docker/dev/run /etc/kafka/docker/run
COPY --chown=10001:10001 docker/dev/ /etc/confluent/docker/
COPY docker/dev/run /etc/confluent/docker/launch
USER 10001:10001
WORKDIR /tmp
VOLUME /data
EXPOSE 9092
ENV KLAMM_IMAGE_ROOT=/
# Node's module waits for this check.
HEALTHCHECK --interval=1s --timeout=5s --retries=300 \
    CMD ["/usr/bin/klamm", "cluster", "health", "--self"]
CMD ["/etc/kafka/docker/run"]

FROM scratch
COPY --from=files /image/ /
COPY --from=binary /klamm /usr/bin/klamm
COPY --from=binary /LICENSE /THIRD-PARTY-LICENSES.txt /RUST-LICENSES.html /usr/share/licenses/klamm/
# deploy/packages/build sets both.
ARG VERSION=unknown
ARG COMMIT=unknown
LABEL org.opencontainers.image.title="Klamm" \
    org.opencontainers.image.description="Self-hosted replacement for an Apache Kafka cluster" \
    org.opencontainers.image.licenses="Apache-2.0" \
    org.opencontainers.image.version="$VERSION" \
    org.opencontainers.image.revision="$COMMIT"
USER 10001:10001
VOLUME /data
EXPOSE 9092
# Makes the broker read KAFKA_*, and gives it defaults for listeners and log.dirs. Variables for these would override a file.
ENV KLAMM_IMAGE_ROOT=/
# Asks the admin port at 127.0.0.1:9644, or at KLAMM_ADMIN. The start period leaves time to catch up.
HEALTHCHECK --interval=10s --timeout=5s --start-period=5m --retries=3 \
    CMD ["/usr/bin/klamm", "cluster", "health", "--self"]
ENTRYPOINT ["/usr/bin/klamm"]
CMD ["serve"]
