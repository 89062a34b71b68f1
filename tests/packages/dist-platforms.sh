#!/usr/bin/env bash
# Checks the libraries in dist/ for musl, macOS and Windows. The musl libraries run with Debian's musl (under QEMU for
# aarch64). The macOS and Windows libraries are only inspected here; tests/platforms/wine.sh runs the Windows library.
set -euo pipefail
cd "$(dirname "$0")/../.."
source tests/packages/common.sh
dist=$PWD/dist
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
scripts/install-deps.sh java dist test-dist aarch64
use_zig

jar_of() { echo "$dist/maven/org/queuecore/$1/$version/$1-$version.jar"; }
for module in queuecore queuecore-activemq; do
    mkdir "$scratch/$module"
    env --chdir="$scratch/$module" jar xf "$(jar_of $module)" native META-INF
done
javac -cp "$(jar_of queuecore)" -d "$scratch/classes" tests/packages/ChosenLibrary.java
# chosen_library MODULE OS.NAME OS.ARCH JVM_EXECUTABLE: prints which native library MODULE's jar would load, or "none".
chosen_library() { "$with_timeout" java -cp "$(jar_of "$1"):$scratch/classes" org.queuecore.ChosenLibrary "${@:2}"; }

# unpack_musl ARCHITECTURE DIRECTORY: downloads Debian's musl package and extracts it into DIRECTORY. The download uses
# private apt package lists, so that no foreign architecture has to be added to this system.
unpack_musl() {
    local apt=(apt-get -o APT::Architecture="$1" -o APT::Architectures="$1" -o Dir::State::lists="$2/lists" -o Dir::Cache="$2/cache"
        -o Dir::State::status=/dev/null)
    mkdir -p "$2"/{lists/partial,cache}
    quietly "${apt[@]}" update
    quietly env --chdir="$2" "${apt[@]}" download musl
    dpkg-deb --extract "$2"/musl_*.deb "$2"
}
musl_cc() { quietly cargo-zigbuild zig cc -- -target "$machine-linux-musl" -dynamic -std=gnu2x -O1 -I"$prefix/include" "$@" -o "$program"; }
# on_musl: runs $program with musl's loader. Without GLIBC_TUNABLES, tests/harness/played_cpus.h would set that variable and
# re-execute the program, bypassing the loader.
on_musl() { GLIBC_TUNABLES=glibc.pthread.rseq=0 "$with_timeout" "${emulator[@]}" "$loader" --library-path "$prefix/lib" "$program" "$@"; }

program=$scratch/program
for machine in x86_64 aarch64; do
    architecture=amd64 os_arch=amd64 emulator=()
    [[ $machine == x86_64 ]] || architecture=arm64 os_arch=aarch64 emulator=(qemu-aarch64-static)
    unpack_musl $architecture "$scratch/$architecture"
    loader=$(find "$scratch/$architecture" -name libc.so -type f)
    prefix=$scratch/musl-$machine
    mkdir "$prefix"
    page_script Alpine | sed "s|/usr/local|$prefix|; s|\$(uname -m)|$machine|" | quietly sh

    [[ $(soname "$prefix/lib/libqueuecore.so") == "libqueuecore.so.${version%.*}" ]]
    diff <(c_functions) <(exports "$prefix/lib/libqueuecore.so")
    # The libraries must depend only on libc, because a default Alpine installation has no libgcc_s.
    for library in "$prefix/lib/libqueuecore.so" "$scratch"/*/native/linux-musl-"$machine"/*.so; do
        [[ $(readelf --dynamic "$library" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p') == libc.so ]]
    done
    pass "musl on $machine: the libraries need only libc"
    for source in tests/c/*.c; do
        musl_cc "$source" -L"$prefix/lib" -lqueuecore
        on_musl
        pass "musl on $machine, $source"
    done
    musl_cc tests/c/usage_test.c "$prefix/lib/libqueuecore.a" -lunwind
    on_musl
    pass "musl on $machine, static library"

    musl_cc tests/packages/load_jni.c
    for module in queuecore queuecore-activemq; do
        library=$(chosen_library $module Linux $os_arch "$program")
        [[ $library == /native/linux-musl-$machine/* ]]
        on_musl "$scratch/$module$library"
        pass "musl on $machine: $module.jar chooses its library for a program of musl, and musl loads it"
    done
done

# macos_exports LIBRARY: prints the exported symbols, except the C and Rust runtime symbols that Zig's linker cannot
# hide. Those cannot clash with other libraries, because macOS binds each import to a specific library.
macos_exports() {
    llvm-objdump --macho --exports-trie "$1" | awk '/^0x/ { print substr($2, 2) }' |
        grep -vE '^(__dso_handle|_mh_dylib_header|rust_eh_personality|_R.*EMPTY_PANIC|__is.*VersionAtLeast)$' | sort
}
native_methods=$(exports "$scratch/queuecore/native/linux-x86_64/libqueuecore_jni.so")
[[ $native_methods == *Java_org_queuecore_Native_create* ]]
for machine in x86_64 aarch64; do
    library=$scratch/queuecore$(chosen_library queuecore 'Mac OS X' $machine '')
    headers=$(llvm-objdump --macho --private-headers "$library")
    grep -qi "MH_MAGIC_64 *${machine/aarch/arm} .* DYLIB .*TWOLEVEL" <<<"$headers"
    # The aarch64 library must be signed, because Apple silicon does not run unsigned code.
    [[ $machine == x86_64 || $headers == *LC_CODE_SIGNATURE* ]]
    grep -q 'minos 11.0$' <<<"$headers"
    diff <(echo "$native_methods") <(macos_exports "$library")
    llvm-nm -m --undefined-only "$library" | awk '!/\(from libSystem\)$/ { print; exit 1 }'
    llvm-objdump --macho --dylibs-used "$library" | awk 'NR > 1 && $1 !~ /^(\/usr\/lib|@rpath)\// { print; exit 1 }'
    pass "macOS on $machine: the library exports the native methods, and imports only from the system"
    [[ $(chosen_library queuecore-activemq 'Mac OS X' $machine '') == none ]]
    pass "macOS on $machine: the agent has no library"
done

# windows_exports DLL: prints the exported symbols, except the C and Rust runtime symbols that Zig's linker cannot hide.
# Those cannot clash with other libraries, because Windows binds each import to a specific DLL.
windows_exports() {
    llvm-readobj --coff-exports "$1" | awk '$1 == "Name:" { print $2 }' |
        grep -vE '^(_CRT_INIT|__mingw_module_is_dll|atexit|_*unw_getcontext|rust_eh_personality|_R.*EMPTY_PANIC)$' | sort
}
library=$scratch/queuecore$(chosen_library queuecore 'Windows 11' amd64 '')
[[ $library == "$scratch/queuecore$(chosen_library queuecore 'Windows Server 2022' amd64 '')" ]]
[[ $(llvm-readobj --file-headers "$library") == *IMAGE_FILE_MACHINE_AMD64*IMAGE_FILE_DLL* ]]
diff <(echo "$native_methods") <(windows_exports "$library")
llvm-readobj --coff-imports "$library" |
    awk '$1 == "Name:" && tolower($2) !~ /^(api-ms-win-.*|bcryptprimitives|kernel32|ntdll|userenv|ws2_32)\.dll$/ { print; exit 1 }'
pass "Windows on x86_64: the library exports the native methods, and imports only from the system"
grep -q 'Copyright (c) Microsoft' "$scratch/queuecore/META-INF/THIRD-PARTY"
grep -q 'Copyright .* mingw-w64' "$scratch/queuecore/META-INF/MINGW-W64-LICENSE"
pass "Windows on x86_64: the jar has the licences of the crates for Windows, and of the C runtime"
[[ $(chosen_library queuecore-activemq 'Windows 11' amd64 '') == none ]]
pass "Windows on x86_64: the agent has no library"
echo "$passed passed, 0 failed"
