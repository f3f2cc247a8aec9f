#!/bin/bash
# Usage: image.sh ARCHIVE NAME ENTRYPOINT PROGRAM...
# Writes an image of programs on this machine and their libraries, in the format of `docker save`.
# If IMAGE_FILES names a folder, its contents are added at the root.
set -euo pipefail
archive=$1 name=$2 entrypoint=$3

work=$(mktemp -d "$archive.XXXXXX")
mkdir -p "$work"/root/{bin,lib,lib64}
for program in "${@:4}"; do
    program=$(type -P "$program")
    strip -o "$work/root/bin/${program##*/}" "$program"
    for library in $(ldd "$program" | grep -o '/[^ ]*'); do
        cp "$library" "$work/root/lib"
    done
done
cp "$work"/root/lib/ld-* "$work/root/lib64"
[ -z "${IMAGE_FILES-}" ] || cp -r "$IMAGE_FILES/." "$work/root"
tar --create --mode a+rX --file "$work/layer.tar" --directory "$work/root" .
cat >"$work/config.json" <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)", "config": {"Entrypoint": $entrypoint, "Env": ["PATH=/bin"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum "$work/layer.tar" | cut -d ' ' -f 1)"]}}
END
echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$name\"], \"Layers\": [\"layer.tar\"]}]" >"$work/manifest.json"
tar --create --file "$archive" --directory "$work" manifest.json config.json layer.tar
rm -r "$work"
