# Builds three images from one compilation, with either BuildKit or the legacy builder:
#
#   strongroom   the default: based on Debian, with a shell
#   softhsm      the default image plus SoftHSM, for trying out PKCS#11
#   lean         only the binary, the C and C++ libraries and the CA certificates
#
# The base images are arguments, so you can use a mirror or a local image if the public ones are unreachable.
ARG BUILD_BASE=rust:1.100-bookworm
ARG RUN_BASE=debian:bookworm-slim
ARG VERSION=0.6.0
ARG REVISION=

# Extract the manifests and add stub sources, so that compiled dependencies stay cached until a manifest changes.
FROM ${BUILD_BASE} AS manifests
WORKDIR /src
COPY . .
RUN mkdir /manifests \
    && find . -name Cargo.toml -exec cp --parents {} /manifests \; \
    && cp --parents Cargo.lock .cargo/config.toml /manifests \
    && find /manifests -mindepth 2 -name Cargo.toml -execdir mkdir src \; -execdir touch src/lib.rs \; \
    && echo 'fn main() {}' > /manifests/node/src/main.rs

FROM ${BUILD_BASE} AS build
RUN cargo install --locked --root /usr/local cargo-auditable@0.7.7 auditable2cdx@0.1.0
WORKDIR /src
COPY --from=manifests /manifests .
RUN cargo auditable build --release --locked --package strongroom --bin strongroom
COPY . .
# Touch the sources: cargo compares modification times, and they may be older than the stubs.
RUN find . -name '*.rs' -exec touch {} + \
    && cargo auditable build --release --locked --package strongroom --bin strongroom \
    && install -D --mode=0755 target/release/strongroom /out/usr/local/bin/strongroom \
    && install -D --mode=0644 LICENSE /out/licenses/LICENSE \
    && docker/notices.sh /out/licenses \
    && mkdir --parents /out/usr/local/share/sbom \
    && auditable2cdx target/release/strongroom > /out/usr/local/share/sbom/strongroom.cdx.json \
    && install --directory --mode=0700 /state/strongroom
# Copy the CA certificates for TLS to audit sinks and witnesses. A local base image may have none.
RUN for file in /etc/ssl/certs/ca-certificates.crt /usr/share/doc/ca-certificates/copyright; do \
        [ ! -f "$file" ] || install -D --mode=0644 "$file" "/out$file" || exit; \
    done

FROM ${RUN_BASE} AS program
COPY --from=build /out/ /
COPY --from=build --chown=65532:65532 /state/ /var/lib/
ENV STRONGROOM_CONFIG=/etc/strongroom/node.toml
USER 65532:65532
EXPOSE 8443 8444
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s CMD ["strongroom", "health"]
ENTRYPOINT ["strongroom"]
CMD ["server"]
ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="Strongroom" \
    org.opencontainers.image.description="A key management service as a Raft cluster, with an HSM slot in every node" \
    org.opencontainers.image.licenses="Apache-2.0" \
    org.opencontainers.image.version="${VERSION}" \
    org.opencontainers.image.revision="${REVISION}"

FROM program AS strongroom
VOLUME /var/lib/strongroom

FROM program AS softhsm
# Debian restricts SoftHSM's default configuration and token directory to a dedicated group, so use our own.
COPY docker/softhsm2.conf /etc/softhsm2.conf
ENV SOFTHSM2_CONF=/etc/softhsm2.conf
USER 0:0
# The SoftHSM version is not pinned, because that would also require pinning the base image.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends softhsm2 \
    && rm -rf /var/lib/apt/lists/* \
    && install --directory --mode=0700 --owner=65532 --group=65532 /var/lib/strongroom/tokens
USER 65532:65532
VOLUME /var/lib/strongroom

FROM ${RUN_BASE} AS libraries
COPY docker/libraries.sh /
RUN ["/libraries.sh", "/lean"]

FROM scratch AS lean
COPY --from=libraries /lean/ /
COPY --from=build /out/ /
COPY --from=build --chown=65532:65532 /state/ /var/lib/
ENV STRONGROOM_CONFIG=/etc/strongroom/node.toml
USER 65532:65532
EXPOSE 8443 8444
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s CMD ["strongroom", "health"]
ENTRYPOINT ["strongroom"]
CMD ["server"]
ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="Strongroom" \
    org.opencontainers.image.description="A key management service as a Raft cluster, with an HSM slot in every node" \
    org.opencontainers.image.licenses="Apache-2.0" \
    org.opencontainers.image.version="${VERSION}" \
    org.opencontainers.image.revision="${REVISION}"
VOLUME /var/lib/strongroom

FROM strongroom
