#!/usr/bin/env bash
# Runs the tests of the Java memory tracker under Wine, with the jar from `make dist` and a JDK for Windows on x86-64.
# WINDOWS_JDK is the directory of that JDK. If the variable is unset, micromamba downloads JDK 17 from conda-forge.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/common.sh
jar=$PWD/dist/maven/org/queuecore/queuecore/$version/queuecore-$version.jar
directory=$target/wine
jdk=${WINDOWS_JDK:-$directory/conda/Library/lib/jvm}
[[ -f $jar ]] || { echo "There are no packages. Run 'make dist' first." >&2 && exit 1; }

if [[ ! -f $jdk/bin/java.exe ]]; then
    [[ -z ${WINDOWS_JDK:-} ]] || { echo "WINDOWS_JDK is \"$jdk\", which has no bin/java.exe" >&2 && exit 2; }
    command -v micromamba >/dev/null || { echo "Set WINDOWS_JDK to a JDK for Windows, or install micromamba." >&2 && exit 1; }
    quietly micromamba create --yes --prefix "$directory/conda" --platform win-64 --override-channels --channel conda-forge openjdk=17
fi
scripts/install-deps.sh java wine
use_zig

# WINEDLLOVERRIDES keeps Wine from offering to download .NET and a browser, and from adding desktop menu entries.
export WINEPREFIX=$directory/prefix WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe='
mkdir -p "$WINEPREFIX"
quietly wine wineboot --init
random_library=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
[[ -f $random_library ]] ||
    quietly python3 -m ziglang cc -target x86_64-windows-gnu -shared tests/platforms/bcryptprimitives.c -ladvapi32 -o "$random_library"

quietly mvn --batch-mode -f java/pom.xml --non-recursive dependency:copy -DoutputDirectory="$directory" -Dmdep.stripVersion \
    -Dartifact=org.junit.platform:junit-platform-console-standalone:6.1.3
junit=$directory/junit-platform-console-standalone.jar
classes=$directory/test-classes
rm -rf "$classes"
quietly javac --release 17 -cp "$jar:$junit" -d "$classes" java/queuecore/src/test/java/org/queuecore/*.java

echo "The tracker's tests under $(wine --version 2>/dev/null), on Java $(grep -oP '^JAVA_VERSION="\K[^"]+' "$jdk/release")"
# The class path entries start with Z:, the drive to which Wine maps the Linux root directory.
"$with_timeout" wine "$jdk/bin/java.exe" -ea -Xcheck:jni -cp "Z:$classes;Z:$jar;Z:$junit" \
    org.junit.platform.console.ConsoleLauncher execute \
    --select-package org.queuecore --fail-if-no-tests --disable-banner --disable-ansi-colors --details-theme ascii
