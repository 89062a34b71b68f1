#!/usr/bin/env bash
# Copies what `make build` built to $DESTDIR$PREFIX. The result can be moved to another directory.
#   PREFIX   default: /usr/local
#   LIBDIR   relative to PREFIX; default: lib
#   BUILT    the directory with the libraries; default: target/release
set -euo pipefail
umask 022
cd "$(dirname "$0")/.."
libdir=${LIBDIR:-lib}
root=${DESTDIR:-}${PREFIX-/usr/local}
built=${BUILT:-${CARGO_TARGET_DIR:-target}/release}
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
soname=libqueuecore.so.${version%.*}

if [[ $root == \~* ]]; then
    echo "Your shell has not expanded the ~ in $root. Write \$HOME instead." >&2
    exit 1
fi
if [[ ! -e $built/libqueuecore.so ]]; then
    echo "Nothing to install in $built. Run 'make build' first." >&2
    exit 1
fi
install -Dm 755 "$built/libqueuecore.so" "$root/$libdir/libqueuecore.so.$version"
ln -sf "libqueuecore.so.$version" "$root/$libdir/$soname"
ln -sf "$soname" "$root/$libdir/libqueuecore.so"
install -Dm 644 "$built/libqueuecore.a" "$root/$libdir/libqueuecore.a"
scripts/hide-symbols.sh "$root/$libdir/libqueuecore.a"
install -Dm 644 -t "$root/include" include/queuecore.h include/queuecore.hpp
install -Dm 644 -t "$root/include/queuecore" include/queuecore/*.hpp
install -Dm 644 -t "$root/include/queuecore/blazingmq" bindings/blazingmq/*.h
install -Dm 644 -t "$root/include/queuecore/blazingmq/backlog" bindings/blazingmq/backlog/*.h
install -Dm 644 -t "$root/$libdir/cmake/queuecore" cmake/*.cmake
mkdir -p "$root/$libdir/pkgconfig"
sed "s|@VERSION@|$version|; s|@INCLUDE_FROM_LIB@|$(realpath -ms --relative-to="/$libdir" /include)|" \
    cmake/queuecore.pc.in >"$root/$libdir/pkgconfig/queuecore.pc"
# The dynamic linker finds the system's libraries through a cache, which only root can update.
if [[ $(id -u) == 0 && ($root/ -ef / || $root/ -ef /usr || $root/ -ef /usr/local) ]]; then ldconfig; fi
echo "Installed queuecore $version in $root"
