#!/bin/bash
# Usage: image.sh PREFIX ARCHIVE
# Writes the container image of the packaged files in PREFIX as an OCI archive. It needs neither root nor a container
# engine. The image has the same settings and paths as the Dockerfile's.
set -euo pipefail
prefix=$(realpath "$1")
archive=$(realpath "$2")
version=$("$prefix/bin/strongroom" --version | cut -d ' ' -f 2)
revision=$(git -C "$(dirname "$0")" rev-parse HEAD)
umask 022
work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT
cd "$work"

# PKCS#11 modules need the C++ library. Compose's scripts and the manual's `kubectl exec` commands need the programs.
PACKAGES=(base-files libc6 libgcc-s1 libstdc++6 bash coreutils dash grep mawk sed tar)
USER_ID=65532

# The packages come from this machine's distribution, so their C library is new enough for the binary.
download_packages() {
    mkdir -p packages/partial
    # With an empty status file, apt downloads every dependency, and not only those that this machine lacks.
    : >status
    apt-get install --download-only --yes --quiet=2 --no-install-recommends -o Debug::NoLocking=true \
        -o "Dir::State::status=$work/status" -o "Dir::State::extended_states=$work/extended_states" \
        -o "Dir::Cache=$work/packages" -o "Dir::Cache::archives=$work/packages" -o "APT::Sandbox::User=$(id -un)" \
        "${PACKAGES[@]}" &&
        (cd packages && apt-get download --quiet=2 -o "APT::Sandbox::User=$(id -un)" ca-certificates)
}

unpack_packages() {
    mkdir -p base/usr/{bin,sbin,lib,lib64} base/var/lib/dpkg/status.d
    ln -s usr/{bin,sbin,lib,lib64} base
    for package in packages/*.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar --extract --keep-directory-symlink --no-same-owner --directory base \
            --exclude='./usr/share/'{info,lintian,locale,man}
        # Vulnerability scanners identify the packages by these files.
        { dpkg-deb --field "$package" && echo 'Status: install ok installed'; } \
            >"base/var/lib/dpkg/status.d/$(dpkg-deb --field "$package" Package)"
    done
    find base/usr/share/doc -type f ! -name copyright -delete
}

# Creates the files that the packages' installation scripts would create.
configure_base() {
    # This machine's own bundle may have private CAs, which a release must not trust.
    awk 1 base/usr/share/ca-certificates/mozilla/*.crt | install -D -m 644 /dev/stdin base/etc/ssl/certs/ca-certificates.crt
    printf '%s\n' 'root:x:0:0:root:/root:/bin/sh' "strongroom:x:$USER_ID:$USER_ID::/var/lib/strongroom:/bin/false" >base/etc/passwd
    printf '%s\n' 'root:x:0:' "strongroom:x:$USER_ID:" >base/etc/group
    printf '%s\n' 'passwd: files' 'group: files' 'hosts: files dns' >base/etc/nsswitch.conf
    rm -rf base/var/run
    ln -s /run base/var/run
    ln -s mawk base/usr/bin/awk
    chmod -R u=rwX,go=rX,a-s base
    chmod 1777 base/tmp base/var/tmp
}

add_program() {
    local doc=$prefix/share/doc/strongroom
    install -D "$prefix/bin/strongroom" program/usr/local/bin/strongroom
    install -D -m 644 "$doc/sbom.cdx.json" program/usr/local/share/sbom/strongroom.cdx.json
    cp -R "$doc/licenses" program/licenses
    install -m 644 "$doc/copyright" program/licenses/LICENSE
    mkdir -p program/var/lib state/var/lib
    mkdir -m 700 state/var/lib/strongroom
}

# Usage: pack LAYER OWNER FOLDER PATH. The same files always give the same bytes.
pack() {
    tar --append --file "$1" --owner "$2" --group "$2" --numeric-owner --sort name --mtime "@$SOURCE_DATE_EPOCH" \
        --directory "$3" "$4"
}

digest() { sha256sum | cut -d ' ' -f 1; }

# Usage: store TYPE. Saves standard input as a blob, and prints its descriptor.
store() {
    local hash
    hash=$(tee blob | digest)
    mv blob "image/blobs/sha256/$hash"
    printf '{"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%s", "size": %s}' \
        "$1" "$hash" "$(stat --format %s "image/blobs/sha256/$hash")"
}

image_config() {
    cat <<END
{
  "created": "$(date --utc --date "@$SOURCE_DATE_EPOCH" +%FT%TZ)",
  "os": "linux",
  "architecture": "$(dpkg --print-architecture)",
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest <base.tar)", "sha256:$(digest <program.tar)"]},
  "config": {
    "User": "$USER_ID:$USER_ID",
    "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "STRONGROOM_CONFIG=/etc/strongroom/node.toml"],
    "Entrypoint": ["strongroom"],
    "Cmd": ["server"],
    "ExposedPorts": {"8443/tcp": {}, "8444/tcp": {}},
    "Volumes": {"/var/lib/strongroom": {}},
    "Healthcheck": {"Test": ["CMD", "strongroom", "health"], "Interval": 5000000000, "Timeout": 3000000000, "StartPeriod": 60000000000},
    "Labels": {
      "org.opencontainers.image.title": "Strongroom",
      "org.opencontainers.image.description": "A key management service as a Raft cluster, with an HSM slot in every node",
      "org.opencontainers.image.licenses": "Apache-2.0",
      "org.opencontainers.image.version": "$version",
      "org.opencontainers.image.revision": "$revision"
    }
  }
}
END
}

write_archive() {
    local config base program manifest
    mkdir -p image/blobs/sha256
    config=$(image_config | store config.v1+json)
    base=$(gzip --no-name <base.tar | store layer.v1.tar+gzip)
    program=$(gzip --no-name <program.tar | store layer.v1.tar+gzip)
    manifest='{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json"'
    manifest="$manifest, \"config\": $config, \"layers\": [$base, $program]}"
    # containerd and Podman take the name from an annotation. It is their full form of the local name `strongroom`.
    store manifest.v1+json <<<"$manifest" | jq --arg version "$version" '{schemaVersion: 2, manifests: [.annotations = {
        "org.opencontainers.image.ref.name": $version,
        "io.containerd.image.name": "docker.io/library/strongroom:\($version)"}]}' >image/index.json
    echo '{"imageLayoutVersion": "1.0.0"}' >image/oci-layout
    # `docker load` reads this file instead, unless Docker stores its images in containerd.
    jq --arg name "strongroom:$version" 'def path: "blobs/" + (.digest | sub(":"; "/"));
        [{Config: (.config | path), RepoTags: [$name], Layers: (.layers | map(path))}]' <<<"$manifest" >image/manifest.json
    for entry in oci-layout index.json manifest.json blobs; do
        pack image.tar 0 image "$entry"
    done
    mv image.tar "$archive"
}

download_packages || {
    echo "The image's packages could not be downloaded. Run \`apt-get update\` as root, and try again." >&2
    exit 1
}
unpack_packages
configure_base
add_program
pack base.tar 0 base .
pack program.tar 0 program .
pack program.tar $USER_ID state ./var/lib/strongroom
write_archive
