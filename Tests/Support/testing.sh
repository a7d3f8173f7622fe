# Builds the Swift tests and runs pytest. Sourced after lib.sh and packages.sh.

# shellcheck shell=bash disable=SC2034,SC2154 # shared with the scripts that source this file
set -euo pipefail

# Debian's Python has the modules that TEST_PACKAGES installs.
readonly PYTEST=(/usr/bin/python3 -m pytest "$REPOSITORY/Tests/e2e")
readonly REPORT_OPTIONS=(--verbosity=1 --durations=20)
# pytest's exit code if the selection is empty.
readonly NO_TESTS=5
readonly PYTEST_USAGE_ERROR=4
# Equal to STREAMS in runner.py.
readonly STREAMS=4
# Below the ports of Tests/ClusterTests.
readonly DEFAULT_BASE_PORT=9100
# The process IDs of the streams in the background, by stream number.
running=()

# swift_tests CONFIGURATION: prints the path of the test program.
swift_tests() { printf '%s' "$REPOSITORY/.build/$1/HSMClusterPackageTests.xctest"; }

# build_tests CONFIGURATION. The variable affects only debug builds; see Package.swift.
build_tests() {
    check_swift
    if [[ $1 == debug ]]; then export HSMCLUSTER_OPTIMIZE_CORE=1; fi
    "${SWIFT_BUILD[@]}" -c "$1" --build-tests "${BUILD_OPTIONS[@]}"
}

# run_tests OPTION...: an empty selection is no failure here; report_tally fails if no test ran at all.
run_tests() { "${PYTEST[@]}" "${REPORT_OPTIONS[@]}" "$@" || (($? == NO_TESTS)); }

# run_in_streams BASE_PORT OPTION...: runs all streams at once, so that no core idles while a test waits. The
# first stream prints as it runs, the others after it. Needs $scratch, and clean_up as the exit trap.
run_in_streams() {
    local stream status
    for ((stream = 2; stream <= STREAMS; stream++)); do
        "${PYTEST[@]}" "${REPORT_OPTIONS[@]}" "${@:2}" --stream="$stream" --base-port=$(($1 + 10 * (stream - 1))) \
            </dev/null &>"$scratch/stream-$stream.log" &
        running[stream]=$!
    done
    tally "stream 1" run_tests "${@:2}" --stream=1 --base-port="$1"
    for stream in "${!running[@]}"; do
        tail --pid "${running[stream]}" --follow --lines +1 -- "$scratch/stream-$stream.log"
        status=0
        wait "${running[stream]}" || status=$?
        unset 'running[stream]'
        tally "stream $stream" repeat_result "$scratch/stream-$stream.log" "$status"
    done
}

# repeat_result LOG STATUS: the summary and exit code of a stream that has ended.
repeat_result() {
    tail -n 60 -- "$1"
    (($2 == 0 || $2 == NO_TESTS))
}

clean_up() {
    if ((${#running[@]} > 0)); then
        kill "${running[@]}" 2>/dev/null || true
        wait "${running[@]}" || true
    fi
    rm -rf -- "$scratch"
}

# list_tests OPTION...: one test per line. Ends the script if an option is invalid or a test file does not load.
list_tests() {
    local output status=0
    output=$("${PYTEST[@]}" --list --verbosity=-2 "$@" 2>&1) || status=$?
    if ((status == PYTEST_USAGE_ERROR)); then usage_error "$output"; fi
    if ((status != 0 && status != NO_TESTS)); then fail "$output"; fi
    sed -n '/\.py::/p' <<<"$output"
}

# require_tests OPTION...: like list_tests, and also ends the script if nothing is selected.
require_tests() {
    local tests
    tests=$(list_tests "$@") || exit
    if [[ -z $tests ]]; then usage_error "no test is selected; for the long tests of a part, use Tests/release"; fi
    say "$tests"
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
