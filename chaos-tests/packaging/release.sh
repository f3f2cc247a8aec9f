#!/bin/bash
# Installs the files of `cargo xtask dist` in a minimal Debian root, and runs the README's tour there.
. "$(dirname "$0")/common.sh"
version=$(strongroom --version | cut -d ' ' -f 2)

cp -R "$STRONGROOM_DIST" dist
(cd dist && sha256sum --check SHA256SUMS)
[ "$(wc -l <dist/SHA256SUMS)" = 6 ] || fail "a release has six files: $(ls dist)"
jq -e '.bomFormat == "CycloneDX" and any(.components[]; .name == "openraft") and all(.components[]; .name != "proptest")' \
    "dist/strongroom-$version.cdx.json"
tar -xOf "dist/strongroom-$version.tgz" strongroom/Chart.yaml | grep "^appVersion: $version$"
python3 -m zipfile --list "dist/strongroom-$version-py3-none-any.whl" | grep strongroom/py.typed

in_root() { chroot "$root" env -i -C /root HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin "$@"; }
for method in deb tarball; do
    root=$PWD/$method
    mkdir "$root"
    tar -xf "$STRONGROOM_DEBIAN_ROOT" -C "$root"
    mount -t proc proc "$root/proc"
    cp dist/* "$root/root"
    if [ $method = deb ]; then
        prefix=/usr
        in_root sh -ec "$(block docs/operating/deploy.md Packages | grep -v '^tar')"
        in_root id strongroom
    else
        prefix=/usr/local
        in_root sh -ec "$(block docs/operating/deploy.md Packages | grep -v '^apt')"
    fi
    for file in share/man/man1/strongroom-k8s-kms.1.gz share/bash-completion/completions/strongroom \
        share/doc/strongroom/{copyright,html/index.html} share/strongroom/kubernetes/encryption-configuration.yaml \
        share/strongroom/monitoring/{alerts.yaml,dashboard.json}; do
        [ -s "$root$prefix/$file" ] || fail "the $method lacks $file"
    done
    library=$(sed -n 's/^module: //p' "$root$prefix/share/p11-kit/modules/strongroom.module")
    in_root ldd "$library" | grep libc.so || fail "the $method lacks the PKCS#11 library"
    start_cluster in_root
    cluster=$!
    check_tour in_root
    # The shell function runs in a subshell, whose child is the cluster.
    kill -INT "$(pgrep --parent "$cluster")"
    wait "$cluster"
done

root=$PWD/deb
# systemd checks that the units' commands exist. The package only suggests rclone.
ln -s true "$root/usr/bin/rclone"
mount --bind "$root/usr/bin" /usr/local/bin
problems=$(systemd-analyze verify --man=no "$root"/usr/lib/systemd/system/strongroom* 2>&1)
[ -z "$problems" ] || fail "$problems"
in_root dpkg --purge strongroom
[ ! -e "$root/usr/bin/strongroom" ] || fail "the package was not removed"
