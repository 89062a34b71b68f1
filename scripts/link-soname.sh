#!/usr/bin/env bash
# link-soname.sh DIRECTORY: creates the soname symlink to DIRECTORY/libqueuecore.so, so that programs run in the build
# tree. build.rs also creates this link, but cannot find the library's directory if Cargo's `build.build-dir` is set.
set -euo pipefail
link=$1/$(readelf --dynamic "$1/libqueuecore.so" | grep -o 'libqueuecore\.so\.[0-9.]*')
[[ -L $link ]] || ln -sf libqueuecore.so "$link"
