# Three images from one build, by BuildKit or by the builder before it:
#
#   strongroom   the default: on Debian, with its shell
#   softhsm      the same with a software HSM behind PKCS#11, for trying
#   lean         the program, the C and C++ libraries, the CA certificates, and nothing else
#
# The bases are arguments, so that a mirror or a locally made base serves where the public ones can not be had.
ARG BUILD_BASE=rust:1.95-bookworm
ARG RUN_BASE=debian:bookworm-slim
ARG VERSION=0.2.0
ARG REVISION=

# The manifests, with empty crates: what is built of them is used again until a dependency changes.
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
# The sources may be older than the empty crates, and cargo goes by the time.
RUN find . -name '*.rs' -exec touch {} + \
    && cargo auditable build --release --locked --package strongroom --bin strongroom \
    && install -D --mode=0755 target/release/strongroom /out/usr/local/bin/strongroom \
    && install -D --mode=0644 LICENSE /out/licenses/LICENSE \
    && docker/notices.sh /out/licenses \
    && mkdir --parents /out/usr/local/share/sbom \
    && auditable2cdx target/release/strongroom > /out/usr/local/share/sbom/strongroom.cdx.json \
    && install --directory --mode=0700 /state/strongroom
# The authorities by which audit sinks and witnesses are verified. A locally made base may have none.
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
# Debian's own configuration and token folder are for a group of its own.
COPY docker/softhsm2.conf /etc/softhsm2.conf
ENV SOFTHSM2_CONF=/etc/softhsm2.conf
USER 0:0
# The version is the distribution's: pinning it would pin the base as well.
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
