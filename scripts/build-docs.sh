#!/usr/bin/env bash
# Builds the API reference in target/docs: Doxygen for C and C++, rustdoc and Javadoc, behind one index page.
# The result is self-contained, so it can be moved and opened without a web server.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh
trap - ERR # common.sh's trap reports a failed test, but this script runs no tests
inputs=scripts/api-reference
site=$target/docs

scripts/install-deps.sh python docs
rm -rf "$site"
mkdir -p "$site"

QUEUECORE_VERSION=$version QUEUECORE_SITE=$site quietly doxygen $inputs/Doxyfile
# Remove wrong links: Doxygen mistakes the owning groups' template parameter Store for the raw group's class Store.
sed -i -E 's|<a [^>]*"classqueuecore_1_1Store.html"[^>]*>Store</a>|Store|g' "$site"/cpp/*queuecore_1_1owning*.html

# Use a separate, empty directory: rustdoc never deletes old pages, and `make lint` puts private items in target/doc.
rm -rf "$target/rustdoc/doc"
cargo doc --package queuecore --no-deps --features async --locked --quiet --target-dir "$target/rustdoc"
cp -r "$target/rustdoc/doc" "$site/rust"
rm -f "$site/rust/.lock"
# Add a redirect, because rustdoc's help and settings pages link to an index.html that rustdoc does not generate.
echo '<!DOCTYPE html><meta http-equiv="refresh" content="0; url=queuecore/index.html">' >"$site/rust/index.html"

# The API of the ActiveMQ agent consists of JMX interfaces that do not depend on ActiveMQ, so Maven is not required.
agent=java/queuecore-activemq/src/main/java/org/queuecore/activemq
javac -encoding UTF-8 -d "$target/javadoc-classes" $agent/internal/*.java # a JMX interface imports from this package
title="queuecore $version for Java"
quietly javadoc -quiet -notimestamp -encoding UTF-8 -d "$site/java" -windowtitle "$title" -doctitle "$title" \
    -overview $inputs/java-overview.html -classpath "$target/javadoc-classes" \
    java/queuecore/src/main/java/org/queuecore/*.java $agent/{package-info,*MXBean}.java

sed "s/@VERSION@/$version/" $inputs/index.html >"$site/index.html"
cp LICENSE "$site"
echo "Wrote the API reference: $site/index.html"
