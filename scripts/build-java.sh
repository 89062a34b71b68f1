#!/usr/bin/env bash
# Builds the native library and the jars: java/queuecore/target/queuecore-VERSION.jar and the agent for ActiveMQ,
# java/queuecore-activemq/target/queuecore-activemq-VERSION.jar. Arguments replace those for Maven: package -DskipTests
# The jars run on this CPU architecture, with this glibc or a later one. NATIVE_DIR names a directory of libraries to
# pack instead.
set -euo pipefail
cd "$(dirname "$0")/.."
# Maven would resolve a relative path against each module, and pack no library.
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")

native=$(realpath -m "${NATIVE_DIR:-$target/java/native}")
if [[ -z ${NATIVE_DIR:-} ]]; then
    # Build in a separate directory, because this build of the library lacks the C functions.
    CARGO_PROFILE_RELEASE_DEBUG=false scripts/cargo-with-progress.sh rustc --release --locked -p queuecore-jni \
        --target-dir "$target/jni" -- -C strip=symbols
    install -D "$target/jni/release/libqueuecore_jni.so" "$native/linux-$(uname -m)/libqueuecore_jni.so"
fi
install -D -m 644 LICENSE "$native/../notices/LICENSE"
scripts/notices.py queuecore-jni >"$native/../notices/THIRD-PARTY"
# Maven would keep the libraries of the last build.
rm -rf java/queuecore/target/classes/native

(($#)) || set -- package -DskipTests
started=$(mktemp)
# Reports of earlier runs do not count.
count_tests() {
    find java -path '*/target/*-reports/TEST-*.xml' -newer "$started" -exec java/count_tests.py {} +
    rm "$started"
}
trap count_tests EXIT
mvn --batch-mode --quiet -Dstyle.color=never -f java/pom.xml -Dnative.dir="$native" "$@"
