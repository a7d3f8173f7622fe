# Builds the Swift tests and runs pytest. Sourced after lib.sh and packages.sh.

# shellcheck shell=bash disable=SC2034,SC2154 # shared with the scripts that source this file
set -euo pipefail

# Debian's Python has the modules that TEST_PACKAGES installs.
readonly PYTEST=(/usr/bin/python3 -m pytest "$REPOSITORY/Tests/e2e")
readonly REPORT_OPTIONS=(--verbosity=1 --durations=20)
# pytest's exit code if the selection is empty.
readonly NO_TESTS=5

# swift_tests CONFIGURATION: prints the path of the test program.
swift_tests() { printf '%s' "$REPOSITORY/.build/$1/HSMClusterPackageTests.xctest"; }

# build_tests CONFIGURATION. The variable affects only debug builds; see Package.swift.
build_tests() {
    check_swift
    if [[ $1 == debug ]]; then export HSMCLUSTER_OPTIMIZE_CORE=1; fi
    swift build -c "$1" --build-tests "${BUILD_OPTIONS[@]}"
}

# run_tests OPTION...: an empty selection is no failure here; report_tally fails if no test ran at all.
run_tests() { "${PYTEST[@]}" "${REPORT_OPTIONS[@]}" "$@" || (($? == NO_TESTS)); }

# run_in_two_streams FOREGROUND BACKGROUND OPTION...: runs the tests of two marker expressions at once, and tallies
# both. Most tests mostly wait, so this takes little longer than one. Needs $scratch, and clean_up as the exit trap.
run_in_two_streams() {
    local status=0
    "${PYTEST[@]}" "${REPORT_OPTIONS[@]}" "${@:3}" -m "$2" </dev/null &>"$scratch/log" &
    background=$!
    tally "foreground tests" run_tests "${@:3}" -m "$1"
    tail --pid "$background" --follow --lines +1 -- "$scratch/log"
    wait "$background" || status=$?
    background=''
    tally "background tests" repeat_result "$status"
}

# repeat_result STATUS: the background tests' summary and exit code.
repeat_result() {
    tail -n 60 -- "$scratch/log"
    (($1 == 0 || $1 == NO_TESTS))
}

clean_up() {
    if [[ -n ${background:-} ]] && kill "$background" 2>/dev/null; then wait "$background" || true; fi
    rm -rf -- "$scratch"
}

# list_tests OPTION...: one test per line. Ends the script if an option is invalid or a test file does not load.
list_tests() {
    local output status=0
    output=$("${PYTEST[@]}" --list --verbosity=-2 "$@" 2>&1) || status=$?
    if ((status != 0 && status != NO_TESTS)); then fail "$output"; fi
    sed -n '/\.py::/p' <<<"$output"
}

# unpack PACKAGE FOLDER ASSUME_YES: fills FOLDER/usr/bin with the programs, the provider and the fault module.
unpack() {
    local bin=$2/usr/bin
    dpkg-deb --extract "$1" "$2"
    mv -- "$2"/usr/lib/*/pkcs11/libhsmcluster-pkcs11.so "$bin"
    ln -s -- "$REPOSITORY/.build/release/libFaultyModule.so" "$bin"
    # A package of a debug build does not bring Swift's libraries.
    if [[ $(readelf -d "$bin/hsmclusterd") == *libswiftCore* ]]; then
        install_missing "$3" 'patchelf|patchelf|lets the programs of a debug build find their libraries'
        patchelf --set-rpath "$(dirname -- "$(realpath -- "$(command -v swiftc)")")/../lib/swift/linux" \
            "$bin"/{hsmclusterd,hsmtokend,hsmcluster,hsmcluster-bench,libhsmcluster-pkcs11.so}
    fi
}
