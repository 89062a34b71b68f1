#!/usr/bin/env bash
# link-soname.sh FOLDER: puts a link with the soname beside the libqueuecore.so there, for programs that run in the build tree.
#
# build.rs does the same. But with Cargo's `build.build-dir`, it cannot find the folder that gets the library.
set -euo pipefail
link=$1/$(readelf --dynamic "$1/libqueuecore.so" | grep -o 'libqueuecore\.so\.[0-9.]*')
[[ -L $link ]] || ln -sf libqueuecore.so "$link"
