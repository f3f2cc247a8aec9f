#!/bin/bash
# Builds the images that the chart names from programs on this machine, so that no registry is needed.
. "$SCRIPTS/common.sh"

# Usage: image NAME ENTRYPOINT PROGRAM...
image() {
    local name=$1 entrypoint=$2 work program library
    work=$(mktemp -d "$FOLDER/images/XXXXXX")
    mkdir -p "$work"/root/{bin,lib,lib64}
    for program in "${@:3}"; do
        program=$(type -P "$program")
        cp "$program" "$work/root/bin"
        for library in $(ldd "$program" | grep -o '/[^ ]*'); do
            cp "$library" "$work/root/lib"
        done
    done
    cp "$work"/root/lib/ld-* "$work/root/lib64"
    tar --create --mode a+rX --file "$work/layer.tar" --directory "$work/root" .
    cat >"$work/config.json" <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)", "config": {"Entrypoint": $entrypoint, "Env": ["PATH=/bin"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum "$work/layer.tar" | cut -d ' ' -f 1)"]}}
END
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$name\"], \"Layers\": [\"layer.tar\"]}]" >"$work/manifest.json"
    tar --create --file "$work.tar" --directory "$work" manifest.json config.json layer.tar
    rm -r "$work"
}

image_in() {
    helm template "$CHART" --show-only "templates/$1" | sed -n 's/^ *image: //p' | tr -d '"'
}

mkdir "$FOLDER/images"
image "$PAUSE_IMAGE" '["sleep", "infinity"]' sleep

strip -o "$FOLDER/images/strongroom" "$STRONGROOM_BIN"
image "$(image_in statefulset.yaml)" '["strongroom"]' "$FOLDER/images/strongroom" sh base64

# Versions of curl differ in the options that they accept.
curl_image=$(image_in tests/serves.yaml)
[[ $(curl --version) == "curl ${curl_image##*:} "* ]] || fail "the chart uses $curl_image, but the tests install another curl"
image "$curl_image" '["curl"]' curl
