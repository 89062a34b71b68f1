#!/usr/bin/env bash
# Writes the packages to dist/: archives and Debian packages for x86-64 and aarch64 Linux, a Conan recipe, Java artifacts.
#
# The libraries are linked for glibc 2.28, so they run on RHEL 8, Debian 10 and everything later.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
series=${version%.*}
target=${CARGO_TARGET_DIR:-$PWD/target}
stage=$target/dist

cat <<NOTICE
This downloads what is missing of:
  from Debian         a JDK, Maven, python3-venv, and binutils for x86-64 and aarch64
  from PyPI           cargo-zigbuild and ziglang, a linker for old glibc versions (400 MB in $target/tools)
  with rustup         Rust's standard library for x86-64 and aarch64
  from crates.io      the crates in Cargo.lock
  from Maven Central  Maven's plugins, and the dependencies of the jars
NOTICE
scripts/install-deps.sh java dist
rm -rf dist "$stage"
mkdir -p dist "$stage"

# The linker for old glibc versions and other processors.
export PATH=$target/tools/bin:$PATH
if ! command -v cargo-zigbuild >/dev/null; then
    python3 -m venv "$target/tools"
    "$target/tools/bin/pip" install --quiet cargo-zigbuild ziglang
fi
scripts/notices.py queuecore >"$stage/THIRD-PARTY"

# deb NAME ARCHITECTURE DESCRIPTION DEPENDENCIES: builds a Debian package from the folder $stage/NAME.
deb() {
    local name=$1 architecture=$2 root=$stage/$1
    install -Dm 644 LICENSE "$root/usr/share/doc/$name/copyright"
    install -Dm 644 "$stage/THIRD-PARTY" "$root/usr/share/doc/$name/THIRD-PARTY"
    mkdir -p "$root/DEBIAN"
    cat >"$root/DEBIAN/control" <<CONTROL
Package: $name
Version: $version
Architecture: $architecture
Maintainer: The queuecore developers <queuecore@example.invalid>
Section: libs
Priority: optional
Depends: $4
Description: $3
CONTROL
    # Makes the dynamic linker find the library.
    echo "activate-noawait ldconfig" >"$root/DEBIAN/triggers"
    dpkg-deb --root-owner-group --build "$root" "dist/${name}_${version}_$architecture.deb" >/dev/null
    rm -r "$root"
}

for machine in x86_64 aarch64; do
    triple=$machine-unknown-linux-gnu
    echo "Building for $machine"
    [[ -d $(rustc --print target-libdir --target $triple) ]] || rustup target add $triple
    CARGO_PROFILE_RELEASE_STRIP=symbols cargo zigbuild --release --locked --quiet -p queuecore-jni --target $triple.2.28 \
        --target-dir "$target/jni"
    install -D -t "$stage/java/native/linux-$machine" "$target/jni/$triple/release/libqueuecore_jni.so"
    CARGO_PROFILE_RELEASE_STRIP=debuginfo cargo zigbuild --release --locked --quiet -p queuecore --target $triple.2.28
    built=$target/$triple/release
    CROSS_COMPILE=$machine-linux-gnu- scripts/hide-symbols.sh "$built/libqueuecore.a"

    archive=queuecore-$version-linux-$machine
    BUILT=$built PREFIX='' DESTDIR=$stage/$archive scripts/install.sh >/dev/null
    install -Dm 644 -t "$stage/$archive/share/doc/queuecore" LICENSE "$stage/THIRD-PARTY"
    tar -C "$stage" --owner=0 --group=0 -czf "dist/$archive.tar.gz" "$archive"

    architecture=amd64
    [[ $machine == x86_64 ]] || architecture=arm64
    lib=lib/$machine-linux-gnu
    BUILT=$built PREFIX=/usr LIBDIR=$lib DESTDIR=$stage/libqueuecore-dev scripts/install.sh >/dev/null
    mkdir -p "$stage/libqueuecore$series/usr/$lib"
    mv "$stage/libqueuecore-dev/usr/$lib"/libqueuecore.so.* "$stage/libqueuecore$series/usr/$lib/"
    deb "libqueuecore$series" $architecture "Bookkeeping for message brokers that holds up under load" \
        "libc6 (>= 2.28), libgcc-s1"
    deb libqueuecore-dev $architecture "Headers and static library of queuecore" "libqueuecore$series (= $version)"
done

mkdir dist/conan
sed "s/@VERSION@/$version/" scripts/conanfile.py.in >dist/conan/conanfile.py

echo "Building for Java"
NATIVE_DIR=$stage/java/native scripts/build-java.sh deploy -DskipTests -Prelease \
    "-DaltDeploymentRepository=dist::default::file://$PWD/dist/maven"
ls -1 dist
