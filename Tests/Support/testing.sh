# Builds the Swift tests and runs pytest. Sourced after lib.sh and packages.sh.

# shellcheck shell=bash disable=SC2034,SC2154 # shared with the scripts that source this file
set -euo pipefail

# shellcheck source=Tests/Support/packages.sh
source "$REPOSITORY/Tests/Support/packages.sh"

# Debian's Python has the modules that RUNNER_PACKAGES installs. Without -u, a pipe would delay its first lines.
readonly PYTEST=(/usr/bin/python3 -u -m pytest "$REPOSITORY/Tests/e2e")
# pytest's exit code if the selection is empty.
readonly NO_TESTS=5
readonly PYTEST_USAGE_ERROR=4
# Tests wait for much of their time, so this many keep two cores busy. More would delay elections.
readonly WORKERS=4
# Unit tests compute for most of their time.
readonly UNIT_WORKERS=3
# Two unoptimized clusters saturate two cores. Beside a third, nodes miss heartbeats and elect one leader after another.
readonly DEBUG_CLUSTER_WORKERS=2
# The workers' ports lie between those of the README's cluster and those of Tests/ClusterTests.
readonly DEFAULT_BASE_PORT=7600

# swift_tests CONFIGURATION: prints the path of the test program.
swift_tests() { printf '%s' "$REPOSITORY/.build/$1/HSMClusterPackageTests.xctest"; }

# build_tests CONFIGURATION. --build-tests would also compile the dependencies' examples and tools.
build_tests() {
    local product
    local -a options=()
    check_swift
    # The check of the imports is too slow to follow every edit.
    if [[ $1 == release ]]; then options=(--explicit-target-dependency-import-check error); fi
    for product in HSMClusterPackageTests hsmcluster-pkcs11 FaultyModule; do
        swift_build "$1" --product "$product" "${options[@]}" || return
    done
}

# require_build CONFIGURATION: ends the script if there is no build for --skip-build to use.
require_build() {
    if [[ ! -x $(swift_tests "$1") ]]; then fail "the tests are not built in .build/$1; omit --skip-build"; fi
}

# run_tests OPTION...: an empty selection is no failure here; report_tally fails if no test ran at all.
run_tests() { "${PYTEST[@]}" --base-port="$DEFAULT_BASE_PORT" --durations=20 "$@" || (($? == NO_TESTS)); }

# run_in_parallel OPTION...: a replacement for a crashed worker would repeat the test that crashed it.
run_in_parallel() { run_tests --numprocesses="$WORKERS" --dist=loadgroup --max-worker-restart=0 "$@"; }

clean_up() { rm -rf -- "$scratch"; }

# list_tests OPTION...: one test per line, followed by the package lists that it needs. Ends the script if an option is
# invalid or a test file does not load.
list_tests() {
    local output status=0
    output=$("${PYTEST[@]}" --list --verbosity=-2 "$@" 2>&1) || status=$?
    if ((status == PYTEST_USAGE_ERROR)); then usage_error "$(grep . <<<"$output")"; fi
    if ((status != 0 && status != NO_TESTS)); then fail "$output"; fi
    sed -n '/\.py::/p' <<<"$output"
}

# require_tests HINT OPTION...: like list_tests, and also ends the script with this hint if nothing is selected.
require_tests() {
    local tests
    tests=$(list_tests "${@:2}") || exit
    if [[ -z $tests ]]; then usage_error "no test is selected; $1"; fi
    say "$tests"
}

# install_for_tests ASSUME_YES TESTS [LIST...]: installs these lists and those of the tests that list_tests has printed.
install_for_tests() {
    local name list
    local -a lists=("${@:3}")
    while read -r name; do
        list=${name^^}_PACKAGES
        if [[ ! -v $list ]]; then fail "a test needs '$name', but Tests/Support/packages.sh has no list $list"; fi
        lists+=("${!list}")
    done < <(sed -n 's/.* (needs \(.*\))$/\1/p' <<<"$2" | tr ' ' '\n' | sort -u)
    install_missing "$1" "${lists[@]}"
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

check_filters() {
    local filter problem
    for filter; do
        problem=$(grep -P -- "$filter" /dev/null 2>&1) || true
        if [[ -n $problem ]]; then usage_error "--filter is not a regular expression: ${problem#grep: }"; fi
    done
}

# select_swift_tests CONFIGURATION PREFIX FILTER... Adds the filters to the caller's `options`, and sets its `names` to
# the tests with that prefix that match. Each filter must match one.
select_swift_tests() {
    local filter matches=''
    names=$("$(swift_tests "$1")" --testing-library swift-testing --list-tests | grep -- "^$2")
    for filter in "${@:3}"; do
        # A full name ends with argument labels in parentheses, which an expression would take for a group.
        if grep -qxF -- "$filter" <<<"$names"; then filter=${filter/\(/[(]} filter=${filter/%\)/[)]}; fi
        matches+=$(grep -P -- "$filter" <<<"$names")$'\n' ||
            usage_error "no Swift test${2:+ in $2} matches '$filter'; see: swift test list"
        options+=("--swift-filter=$filter")
    done
    names=$(grep -xF -f <(say "$matches") <<<"$names")
}
