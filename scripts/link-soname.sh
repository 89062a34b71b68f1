#!/usr/bin/env bash
# link-soname.sh FOLDER: puts a link with the soname beside the libqueuecore.so there, for programs that run in the build tree.
#
# build.rs does the same. But with Cargo's `build.build-dir`, it cannot find the folder that gets the library.
set -euo pipefail
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$(dirname "$0")/../Cargo.toml")
link=$1/libqueuecore.so.${version%.*}
[[ -L $link ]] || ln -sf libqueuecore.so "$link"
