#!/usr/bin/env bash
# run.sh [PATTERN...]: the long checks of the agent, in both modes of paging. About an hour. PARTS selects among them:
#   published   ActiveMQ's own tests from Maven Central, or only the patterns. java/check-activemq/tests.txt runs in the first
#               mode of PAGING, and cursor-tests.txt in each. Some of them listen on all interfaces, and one needs multicast.
#   checksums   whether the agent knows the classes of all releases that Maven can download, or of VERSIONS.
#               It prints their entries for known-classes.properties
#   versions    our tests of paging, with brokers of other VERSIONS. 6.4.0+6.3.3 is the broker of 6.4.0 with the KahaDB of 6.3.3
#   oldest      the same tests with ActiveMQ 5.18, on the oldest installed JDK or the one in the directory JDK
#   compare     the same scenarios with and without the agent, on 5.x and 6.x, beside idle queues at each of FILLS percent
#   random      long random runs, each with an unchanged broker as a control
# For example:
#   java/check-activemq/run.sh '**/MemoryUsage*Test.class'
#   PARTS=published PAGING=false java/check-activemq/run.sh    the counter alone; AGENT=0: no agent, to compare
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/install-deps.sh java
own_version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
module=$PWD/java/check-activemq
maven=(mvn --batch-mode --quiet -Dstyle.color=never)

published() {
    local mode lists=("$module/tests.txt" "$module/cursor-tests.txt") tests=$module/target/tests.txt
    scripts/build-java.sh
    mkdir -p "$module/target"
    for mode in ${PAGING:-consumers true}; do
        if (($#)); then
            printf '%s\n' "$@" >"$tests"
            published_in_mode "$mode" "-Dtests=$tests"
        else
            cat "${lists[@]}" >"$tests"
            if [[ ${AGENT:-1} == 1 && $mode != false ]]; then
                published_in_mode "$mode" "-Dtests=$tests" "-Dsurefire.excludesFile=$module/cured.txt"
            else
                published_in_mode "$mode" "-Dtests=$tests"
            fi
        fi
        lists=("$module/cursor-tests.txt")
    done
}

# published_in_mode MODE OPTION...
published_in_mode() {
    local mode=$1 options=("-Dpaging=$1" "${@:2}") reports=$module/target/surefire-reports status=0 active paging
    [[ ${AGENT:-1} == 1 ]] || options+=(-Dagent=)
    rm -rf "$reports"
    "${maven[@]}" -f "$module/pom.xml" test "${options[@]}" || status=$?

    active=$(grep -rl --include='*-output.txt' 'counts the memory of this broker' "$reports" | wc -l || true)
    paging=$(grep -rl --include='*-output.txt' "Paging is active in mode $mode" "$reports" | wc -l || true)
    grep -rhoP --include='*.txt' '^Tests run: .*' "$reports" | awk -F'[:,]' '
        { run += $2; failed += $4 + $6; skipped += $8 }
        END { print run - failed - skipped " passed, " failed " failed, " skipped " skipped" }'
    echo "The tracker was active in $active classes, paging=$mode in $paging"
    [[ $mode == false ]] || active=$paging
    [[ $status == 0 && (${AGENT:-1} == 0 || $active -gt 0) ]]
}

# own_tests CLASSES OPTION...
own_tests() {
    scripts/build-java.sh verify -Pslow -Dtest=none -Dsurefire.failIfNoSpecifiedTests=false "-Dit.test=$1" "${@:2}"
}

# with_versions DEFAULT_VERSIONS CLASSES OPTION...
with_versions() {
    local version jars
    for version in ${VERSIONS:-$1}; do
        echo "ActiveMQ $version"
        jars=$module/target/$version
        "${maven[@]}" -f "$module/broker-jars.xml" dependency:copy-dependencies "-DoutputDirectory=$jars" \
            "-Dactivemq.version=${version%+*}" "-Dkahadb.version=${version#*+}"
        own_tests "${@:2}" "-Dbroker.jars=$jars" -DexcludedGroups=jdbc -Dfigures=true
    done
}

# All releases that the agent accepts.
releases=(5.17.{0..7} 5.18.{0..7} 5.19.{0..12} 6.0.{0,1} 6.1.{0..8} 6.2.{0..10} 6.3.{0..3} 6.4.{0,1})

checksums() {
    local artifact version jar jars=() agent=java/queuecore-activemq/target
    scripts/build-java.sh
    for version in ${VERSIONS:-${releases[*]}}; do
        for artifact in activemq-client activemq-broker; do
            jar=$module/target/releases/$artifact-${version%+*}.jar
            if [[ -e $jar ]] || "${maven[@]}" -f "$module/broker-jars.xml" dependency:copy "-DoutputDirectory=${jar%/*}" \
                "-Dartifact=org.apache.activemq:$artifact:${version%+*}" >/dev/null 2>&1; then
                jars+=("$jar")
            else
                echo "SKIPPED: ${jar##*/}, which Maven cannot download"
            fi
        done
    done
    java -cp "$agent/test-classes:$agent/queuecore-activemq-$own_version.jar" org.queuecore.activemq.KnownClasses "${jars[@]}"
    echo "The agent knows the classes in all ${#jars[@]} jars"
    ((${#jars[@]} > 0))
}

(($# == 0)) || PARTS=published
for part in ${PARTS:-published checksums versions oldest compare random}; do
    case $part in
    published) published "$@" ;;
    checksums) checksums ;;
    # Together they have each version of the classes in known-classes.properties.
    versions) with_versions '5.18.3 5.19.2 6.1.6 6.3.3 6.4.0+6.3.3 6.4.1+6.3.3' 'Paging*IT,DeliveryIT' ;;
    oldest)
        source java/oldest-jdk.sh
        echo "Java $oldest_version"
        VERSIONS='' with_versions 5.18.3 'Paging*IT,DeliveryIT' "-Djvm=${oldest:?set JDK to the directory of a JDK}/bin/java"
        ;;
    compare) with_versions '5.18.3 6.3.3' 'ComparisonIT#pagingIsNoWorse' "-Dfills=${FILLS:-75,92,98,98.5,100}" ;;
    random) own_tests DeliveryIT "-Dseeds=${SEEDS:-2}" ;;
    *)
        echo "PARTS has \"$part\"; there are published, checksums, versions, oldest, compare and random" >&2
        exit 2
        ;;
    esac
done
