#!/usr/bin/env bash
# Checks that no file in dist/, or inside its packages, names the builder's directories. Run it as the user who ran
# `make dist`, in the same checkout.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/common.sh
trap - ERR # it counts failures itself
[[ -d dist/maven ]] || { echo "There are no packages. Run 'make dist' first." >&2 && exit 1; }
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
printf '%s\n' "$HOME/" "${CARGO_HOME:-$HOME/.cargo}" "$PWD" "$(pwd -P)" "$target" >"$scratch/private"

# is_anonymous DIRECTORY: fails, and lists the files, if any file below DIRECTORY contains one of those paths.
is_anonymous() {
    env --chdir="$1" LC_ALL=C grep --recursive --files-with-matches --fixed-strings --file="$scratch/private" .
    (($? == 1))
}

check "the uncompressed files name none of the builder's directories" is_anonymous dist
while read -r package; do
    contents=$(mktemp -d -p "$scratch")
    case $package in
    *.tar.gz) tar -C "$contents" -xzf "$package" ;;
    *.deb) dpkg-deb --raw-extract "$package" "$contents" ;;
    *.jar) env --chdir="$contents" jar xf "$PWD/$package" ;;
    esac
    check "${package##*/} names none of the builder's directories" is_anonymous "$contents"
done < <(find dist -name '*.tar.gz' -o -name '*.deb' -o -name '*.jar' | sort)
echo "$passed passed, $failed failed"
((failed == 0))
