#!/bin/bash
# Packages a `strongroom` binary that cargo-auditable built, the PKCS#11 library in the same folder, and the site
# of `cargo xtask book`.
# `cargo xtask dist` runs this with its tools on the path.
set -euo pipefail
binary=$(realpath "$1")
manual=$(realpath "$2")
out=$(realpath "$3")
cd "$(dirname "$0")/.."
umask 022
version=$("$binary" --version | cut -d ' ' -f 2)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export SOURCE_DATE_EPOCH
work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT

# The tarball and the Debian package have the same files, for /usr/local and for /usr.
usr=$work/debian/strongroom/usr
doc=$usr/share/doc/strongroom
install -D --strip "$binary" "$usr/bin/strongroom"
library=lib/pkcs11/libstrongroom_pkcs11.so
install -D --strip -m 644 "$(dirname "$binary")/${library##*/}" "$usr/$library"
install -D -m 644 -t "$usr/lib/systemd/system" packaging/systemd/*
install -D -m 644 -t "$usr/share/strongroom/kubernetes" packaging/kubernetes/*
install -D -m 644 -t "$usr/share/strongroom/monitoring" helm/strongroom/alerts.yaml helm/dashboard.json
install -D -m 644 -t "$doc" README.md CHANGELOG.md
cp -R docs "$doc"
cp -R "$manual" "$doc/html"
install -m 644 LICENSE "$doc/copyright"
mkdir "$doc/licenses"
docker/notices.sh "$doc/licenses"
"$binary" man-pages "$usr/share/man/man1" >/dev/null
gzip -9 --no-name "$usr"/share/man/man1/*
completions() { "$binary" completions "$1" | install -D -m 644 /dev/stdin "$usr/share/$2"; }
completions bash bash-completion/completions/strongroom
completions zsh zsh/vendor-completions/_strongroom
completions fish fish/vendor_completions.d/strongroom.fish
auditable2cdx "$usr/bin/strongroom" >"$out/strongroom-$version.cdx.json"
install -m 644 "$out/strongroom-$version.cdx.json" "$doc/sbom.cdx.json"
register_library() {
    sed "s,@PREFIX@,$1," packaging/strongroom.module | install -D -m 644 /dev/stdin "$usr/share/p11-kit/modules/strongroom.module"
}
register_library /usr/local
chmod -R u=rwX,go=rX "$usr"

name=strongroom-$version-linux-$(uname -m)
tar --create --gzip --file "$out/$name.tar.gz" --directory "$usr" --transform "s,^\.,$name," \
    --sort name --owner 0 --group 0 --numeric-owner --mtime "@$SOURCE_DATE_EPOCH" .
packaging/image.sh "$usr" "$out/$name.oci.tar"

register_library /usr
install -D -t "$work/debian/strongroom/DEBIAN" packaging/debian/{postinst,prerm}
cp packaging/debian/control "$work/debian"
(
    cd "$work"
    # Debian's tools take the version from a changelog.
    printf 'strongroom (%s) stable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- %s  %s\n' "$version" \
        "$(sed -n 's/^Maintainer: //p' debian/control)" "$(date --rfc-email --date "@$SOURCE_DATE_EPOCH")" >debian/changelog
    # A GCC that was installed beside Debian's may put its own libgcc first on the loader's path. No package owns that file.
    multiarch=$(dpkg-architecture --query DEB_HOST_MULTIARCH)
    dpkg-shlibdeps -l"/lib/$multiarch" -l"/usr/lib/$multiarch" "$usr/bin/strongroom" "$usr/$library"
    dpkg-gencontrol -Pdebian/strongroom
    dpkg-deb --root-owner-group --build debian/strongroom "$out"
)

python -c 'import sys, helm_python; helm_python.Chart.load("helm/strongroom").save(sys.argv[1])' "$out"
(cd clients/python && python -m hatchling build --target wheel --directory "$out")

cd "$out"
sha256sum -- * >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" .
cat SHA256SUMS
