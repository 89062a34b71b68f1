#!/usr/bin/env bash
# Installs each package of dist/ into an empty place with the lines of docs/packages.md, and builds and runs a program with it.
#
# It needs root on Debian for x86-64. It downloads Conan, and a small Debian system in which it installs packages.
set -euo pipefail
cd "$(dirname "$0")/../.."
source tests/packages/common.sh
dist=$PWD/dist
[[ -d $dist/maven ]] || { echo "There are no packages. Run 'make dist' first." >&2 && exit 1; }
[[ $(id -u) == 0 ]] || { echo "This test needs root, for debootstrap and chroot." >&2 && exit 1; }
scratch=$(mktemp -d)
trap 'rm -rf --one-file-system "$scratch"' EXIT

scripts/install-deps.sh cpp java install test-dist aarch64
export PATH=$PATH:$target/tools/bin
if ! command -v conan >/dev/null; then
    python3 -m venv "$target/tools"
    "$target/tools/bin/pip" install --quiet conan
fi

# tests/harness/played_cpus.h would restart the program to set this, which an emulated program cannot do.
on_aarch64=(qemu-aarch64-static -L /usr/aarch64-linux-gnu -E GLIBC_TUNABLES=glibc.pthread.rseq=0)

# check_platform LIBRARY MACHINE
check_platform() {
    local newest
    readelf --file-header "$1" | grep -i "Machine:.*${2/_/-}" >/dev/null
    newest=$(readelf -V "$1" | grep -o 'GLIBC_[0-9.]*' | sort -uV | tail -n 1)
    [[ $(printf '%s\nGLIBC_2.28\n' "$newest" | sort -V | tail -n 1) == GLIBC_2.28 ]]
}

page_script 'Verify the checksums' | quietly sh
diff <(cut -c 67- "$dist/SHA256SUMS" | sort) <(find "$dist" -type f -not -name SHA256SUMS -printf '%P\n' | sort)
pass "SHA256SUMS has the sum of each file"

mkdir "$scratch/reference"
ln -s "$dist" "$scratch/reference/dist"
page_script 'API reference' | quietly env --chdir="$scratch/reference" sh
quietly "$with_timeout" tests/docs/check_api_reference.py "$scratch/reference/queuecore-$version-docs"
pass "the API reference works in any directory"

# --- The libraries for glibc in the archives and the jars
for machine in x86_64 aarch64; do
    archive=queuecore-$version-linux-$machine
    tar -C "$scratch" -xzf "$dist/$archive.tar.gz"
    check_platform "$scratch/$archive/lib/libqueuecore.so" $machine
    [[ $(soname "$scratch/$archive/lib/libqueuecore.so") == "libqueuecore.so.${version%.*}" ]]
    pass "$archive needs no more than glibc 2.28"
    for module in queuecore queuecore-activemq; do
        library=native/linux-$machine/libqueuecore_jni.so
        rm -f "$scratch/$library"
        env --chdir="$scratch" jar xf "$dist/maven/org/queuecore/$module/$version/$module-$version.jar" $library
        check_platform "$scratch/$library" $machine
        [[ $(soname "$scratch/$library") != libqueuecore.so* ]]
        pass "$module.jar has a library for $machine and glibc 2.28"
    done
done
check_installed "$scratch/queuecore-$version-linux-x86_64" "$scratch/with-archive"
pass "archive in any directory: find_package, pkg-config, static library"

# --- aarch64, emulated: the C tests of all parts. They use C23, which Debian's cross compiler predates.
use_zig
arm=$scratch/queuecore-$version-linux-aarch64
for source in tests/c/*.c; do
    quietly cargo-zigbuild zig cc -- -target aarch64-linux-gnu.2.28 -std=gnu23 -O1 -I"$arm/include" "$source" \
        -o "$scratch/arm-test" -L"$arm/lib" -lqueuecore -pthread
    "$with_timeout" "${on_aarch64[@]}" -E LD_LIBRARY_PATH="$arm/lib" "$scratch/arm-test"
    pass "aarch64, $source"
done
CROSS_COMPILE=aarch64-linux-gnu- check_static_library "$arm/lib/libqueuecore.a"
aarch64-linux-gnu-g++ -std=c++23 -I"$arm/include" examples/dedup.cpp "$arm/lib/libqueuecore.a" -o "$scratch/arm-test"
run_broker "${on_aarch64[@]}" "$scratch/arm-test"
pass "aarch64, static library"

# --- Conan
export CONAN_HOME=$scratch/conan
project=$scratch/with-conan
page_script Conan | quietly sh
page_lines find_package cmake | new_project "$project"
page_lines Conan ini >"$project/conanfile.txt"
quietly conan install "$project" --output-folder "$project/build"
build_and_run "$project" -DCMAKE_BUILD_TYPE=Release -DCMAKE_TOOLCHAIN_FILE="$project/build/conan_toolchain.cmake"
pass "Conan"

# --- Debian packages and the archive, in a new root file system without Rust
root=$scratch/debian
quietly debootstrap --variant=minbase --include=g++,cmake,make stable "$root"
cp -r "$dist" "$root/"
page_lines find_package cmake | new_project "$root/project"

# Each installation is an upgrade from the previous series, whose binaries have to keep running with their own library.
read -r release commit < <(releases | grep -v "^$(series_of "$version")\." | tail -n 1)
scripts/has-commit.sh "$commit"
old_library=$(library_of "$commit")
old_sources=$(sources_of "$commit")
old_package=libqueuecore$(series_of "$release")
install_old_files() { BUILT=${old_library%/*} quietly "$old_sources/scripts/install.sh"; }
gcc -I"$old_sources/include" "$old_sources/examples/usage.c" "$old_library" -o "$root/old-program"

# This has the name and the libraries of that release's runtime package. Its own dist.sh would build every platform.
install_old_package() {
    PREFIX=/usr LIBDIR=lib/x86_64-linux-gnu DESTDIR=$scratch/old install_old_files
    find "$scratch/old" -not -type d -not -name 'libqueuecore.so.*' -delete
    printf '%s\n' "Package: $old_package" "Version: $release" 'Architecture: amd64' 'Maintainer: none' 'Description: old' |
        install -Dm 644 /dev/stdin "$scratch/old/DEBIAN/control"
    quietly dpkg-deb --root-owner-group --build "$scratch/old" "$root/old.deb"
    quietly chroot "$root" dpkg --install old.deb
}

install_in_root() {
    local loaded
    page_script "$1" | quietly chroot "$root" sh
    # Without a run path, so that the dynamic linker has to find the library.
    quietly chroot "$root" sh -ec 'rm -rf build; cmake -S project -B build -DCMAKE_SKIP_RPATH=ON; cmake --build build'
    run_broker chroot "$root" build/broker
    pass "$1"
    prints_expected "$old_sources/examples/usage.c" "$with_timeout" chroot "$root" /old-program
    loaded=$(chroot "$root" ldd /old-program | awk '/libqueuecore/ { print $3 }')
    [[ $(chroot "$root" realpath "$loaded") == */libqueuecore.so."$(series_of "$release")".* ]]
    pass "$1: a binary of $release still runs, with a library of its own series"
}
install_old_package
install_in_root 'Debian or Ubuntu'
[[ $(chroot "$root" dpkg-query --control-show "libqueuecore${version%.*}" shlibs) == *"(>= $version)" ]]
pass "the Debian package tells dependent packages which version they require"
quietly chroot "$root" dpkg --purge libqueuecore-dev "libqueuecore${version%.*}" "$old_package"
DESTDIR=$root install_old_files
install_in_root 'Other Linux distributions'

# --- Java: a Maven project that knows only the repository directory, and a broker with the agent
java=$scratch/java
mkdir "$java"
broker='<dependency><groupId>org.apache.activemq</groupId><artifactId>activemq-broker</artifactId><version>5.18.6</version></dependency>'
cat >"$java/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId>
  <artifactId>example</artifactId>
  <version>1</version>
  $(page_lines Maven xml | sed "/<dependencies>/a $broker")
</project>
POM
cat >"$java/Example.java" <<'JAVA'
import java.lang.management.ManagementFactory;
import javax.management.ObjectName;
import org.apache.activemq.broker.BrokerService;
import org.queuecore.UsageTracker;

class Example {
    public static void main(String[] arguments) throws Exception {
        UsageTracker tracker = new UsageTracker(1000);
        tracker.increase(500);
        BrokerService broker = new BrokerService();
        broker.setPersistent(false);
        broker.start();
        Object active = ManagementFactory.getPlatformMBeanServer()
                .getAttribute(new ObjectName("org.queuecore:type=UsageTracker"), "Active");
        broker.stop();
        System.exit(tracker.percent() == 50 && active.equals(true) ? 0 : 1);
    }
}
JAVA
repository=$scratch/m2 # so that nothing comes from a local build
mvn --batch-mode --quiet -f "$java/pom.xml" -Dmaven.repo.local="$repository" dependency:build-classpath -Dmdep.outputFile="$java/classpath"
javac -cp "$(cat "$java/classpath")" -d "$java" "$java/Example.java"
quietly "$with_timeout" java -javaagent:"$dist/maven/org/queuecore/queuecore-activemq/$version/queuecore-activemq-$version.jar" \
    -cp "$java:$(cat "$java/classpath")" Example
pass "Java artifacts, and a broker with the packaged agent"
echo "$passed passed, 0 failed"
