#!/bin/bash
# Builds the images that the chart names from programs on this machine, so that no registry is needed.
. "$SCRIPTS/common.sh"

image_in() {
    helm template "$CHART" --show-only "templates/$1" | sed -n 's/^ *image: //p' | tr -d '"'
}

mkdir "$FOLDER/images"
cd "$FOLDER/images"
"$SCRIPTS/image.sh" pause.tar "$PAUSE_IMAGE" '["sleep", "infinity"]' sleep

ln -s "$STRONGROOM_BIN" strongroom
if [ -n "${RELEASE_IMAGE-}" ]; then
    ln -s "$RELEASE_IMAGE" strongroom.tar
else
    "$SCRIPTS/image.sh" strongroom.tar "$(image_in statefulset.yaml)" '["strongroom"]' "$PWD/strongroom" sh base64 cat env rm sleep tar
fi

# Versions of curl differ in the options that they accept.
curl_image=$(image_in tests/serves.yaml)
[[ $(curl --version) == "curl ${curl_image##*:} "* ]] || fail "the chart uses $curl_image, but the tests install another curl"
"$SCRIPTS/image.sh" curl.tar "$curl_image" '["curl"]' curl

[ -z "${EXTRA_IMAGE-}" ] || ln -s "$EXTRA_IMAGE" extra.tar
