#!/bin/sh
# Puts the licences of what the program is built of into a folder: a list, and each crate's own files.
# Run by the Dockerfile, when cargo has fetched the sources.
set -eu
out=$1
sources=${CARGO_HOME:-$HOME/.cargo}/registry/src

cargo tree --locked --offline --package strongroom --package strongroom-pkcs11 --edges normal --prefix none --format '{p}|{l}' \
    | sed 's/ (\*)$//' | grep --invert-match -e '(proc-macro)' -e ' (/' | sort --unique > "$out/DEPENDENCIES"

while IFS='|' read -r crate _; do
    name=${crate% v*}
    version=${crate##* v}
    for file in "$sources"/*/"$name-$version"/*; do
        case ${file##*/} in
        LICEN[CS]E* | COPYING* | COPYRIGHT* | NOTICE* | UNLICENSE*)
            mkdir -p "$out/$name-$version"
            cp -R "$file" "$out/$name-$version/"
            ;;
        esac
    done
done < "$out/DEPENDENCIES"
