# shellcheck shell=bash disable=SC2154 # ../run.sh sources this file, and sets the variables
# The checks of the crate and the jars: api, rust and java.

# Checks that the public APIs of the Rust crate and the jars have had no breaking change since the old release. A new
# field or variant in an exhaustive Rust struct or enum counts as one.
check_api() {
    local module
    quietly cargo semver-checks --manifest-path "$today/Cargo.toml" --package queuecore --baseline-root "$PWD" \
        --release-type minor --default-features --features async
    quietly mvn --batch-mode -f "$today/tests/compat/japicmp.xml" -Dmdep.outputFile="$PWD/japicmp.txt" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath
    quietly mvn --batch-mode -f java/pom.xml package -Dmaven.test.skip
    for module in queuecore queuecore-activemq; do
        quietly java -cp "$(<japicmp.txt)" japicmp.JApiCmp --old "java/$module/target/$module-$release.jar" \
            --new "$today/java/$module/target/$module-$version.jar" --exclude 'org.queuecore.activemq.internal;org.queuecore.activemq.asm' \
            --ignore-missing-classes --only-incompatible --error-on-binary-incompatibility --error-on-source-incompatibility
    done
}

# rust_test_programs: prints the kind, the name and the directory of each Cargo target that has tests.
rust_test_programs() {
    cargo metadata --no-deps --format-version 1 | python3 -c '
import json, os, sys
for target in json.load(sys.stdin)["packages"][0]["targets"]:
    if target["test"]:
        print(target["kind"][0], target["name"], os.path.relpath(os.path.dirname(target["src_path"])))'
}

# Checks that the old release's Rust tests and benchmarks compile with the current crate, by making the old package
# depend on it. If tests/compat/VERSION-skipped.txt exists, the tests also run, except those listed in that file.
check_rust() {
    local skipped=$today/tests/compat/$release-skipped.txt skips kind name directory programs=()
    rm -r src build.rs
    sed -i -e 's/^name = "queuecore"$/name = "old-programs"/' -e '/^members = /d' -e '/^\[lib\]$/,/^$/d' \
        -e "/^\[dependencies\]$/a queuecore = { path = '$today', features = ['async'] }" Cargo.toml
    # Copy the current build profiles, so that Cargo reuses the crates that it has compiled for the current tests.
    sed -i '/^\[profile\./,/^$/d' Cargo.toml
    { echo && sed -n '/^\[profile\./,/^$/p' "$today/Cargo.toml"; } >>Cargo.toml
    cp "$today/Cargo.lock" .
    quietly cargo check --all-targets --all-features --target-dir "$target"
    [[ -e $skipped ]] || return 0
    mapfile -t skips < <(sed -n 's/^\([a-z][^ ]*\).*/--skip=\1/p' "$skipped")
    rust_test_programs >../rust-tests.txt
    [[ -s ../rust-tests.txt ]]
    while read -r kind name directory; do
        is_repeat "$directory" tests/common || programs+=("--$kind" "$name")
    done <../rust-tests.txt
    ((${#programs[@]})) || return 0
    quietly cargo test "${programs[@]}" --features async --target-dir "$target" \
        --config "target.'cfg(all())'.runner=['$with_timeout']" -- --exact "${skips[@]}"
}

# Checks that the old release's Java tests pass with the current jars without recompiling, and also compile with them.
check_java() {
    local module suffix jar classpath options selection=()
    [[ -n ${RELEASES:-} ]] || selection=(--exclude-tag slow)
    # As in Maven, unit tests (*Test) run with ASM and without the agent. Integration tests (*IT) run with the agent and
    # without ASM, because the agent's jar must contain everything that it needs.
    quietly mvn --batch-mode -f java/pom.xml test-compile dependency:build-classpath \
        -Dmdep.outputFile=target/Test.classpath -DexcludeGroupIds=org.queuecore
    quietly mvn --batch-mode -f java/pom.xml test-compile dependency:build-classpath \
        -Dmdep.outputFile=target/IT.classpath -DexcludeGroupIds=org.queuecore,org.ow2.asm
    quietly mvn --batch-mode -f java/pom.xml --non-recursive dependency:copy -DoutputDirectory="$PWD" -Dmdep.stripVersion \
        -Dartifact=org.junit.platform:junit-platform-console-standalone:1.14.4
    for module in queuecore queuecore-activemq; do
        ! is_repeat "java/$module/src/test" || continue
        jar=$today/java/$module/target/$module-$version.jar
        for suffix in Test IT; do
            [[ -n $(find "java/$module/src/test" -name "*$suffix.java") ]] || continue
            classpath=$jar:junit-platform-console-standalone.jar:$(<"java/$module/target/$suffix.classpath")
            options=(-Xcheck:jni)
            [[ $module == queuecore || $suffix == Test ]] || options=("-javaagent:$jar" "-Dagent=$jar")
            # Exclude InstalledBrokerIT, because it follows the old release's manual, which names the old jar.
            quietly "$with_timeout" java -ea "${options[@]}" -cp "$PWD/java/$module/target/test-classes:$classpath" \
                org.junit.platform.console.ConsoleLauncher execute --scan-classpath "java/$module/target/test-classes" \
                --include-classname ".*$suffix" --exclude-classname '.*InstalledBrokerIT' "${selection[@]}" --fail-if-no-tests
        done
        # Compiling also detects a missing dependency, for which JUnit would silently skip the test class.
        classpath=$jar:junit-platform-console-standalone.jar:$(<"java/$module/target/Test.classpath")
        find "java/$module/src/test" -name '*.java' -print0 | quietly xargs -0 javac -proc:none -cp "$classpath" -d recompiled
    done
}
